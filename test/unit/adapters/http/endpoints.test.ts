import { gunzipSync } from 'node:zlib';
import { beforeEach, describe, expect, it } from 'vitest';
import { clientEndpoints, metricsEndpoints } from '#adapters/http/endpoints.ts';
import type { AccessOptions } from '#adapters/http/access.ts';
import type { HttpRequest, HttpResponse } from '#adapters/http/http-message.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { NodeClock } from '#adapters/platform/node-clock.ts';
import { config } from '../config/run.ts';

const member = {
  alarms: [] as string[],
  hasLeader: true,
  isLearner: false,
  serializableError: undefined as string | undefined,
  linearizableError: undefined as string | undefined,
  clusterVersion: '3.6.0' as string | undefined,
  isStuck: false,
  health: [] as unknown[],
};
const initial = { ...member };

async function readOrFail(error: string | undefined): Promise<void> {
  if (member.isStuck) await new Promise(() => {});
  if (error !== undefined) throw new Error(error);
}

const options = {
  health: {
    source: {
      alarms: () => member.alarms,
      hasLeader: () => member.hasLeader,
      isLearner: () => member.isLearner,
      serializableRead: () => readOrFail(member.serializableError),
      linearizableRead: () => readOrFail(member.linearizableError),
    },
    metrics: { check: () => {}, health: (isHealthy: boolean) => void member.health.push(isHealthy) },
    logger: silentLogger,
    clock: new NodeClock(),
    requestTimeoutMs: 50,
  },
  metrics: { contentType: 'text/plain; version=0.0.4', expose: () => 'a_metric 1\n' },
  version: {
    serverVersion: '3.6.14',
    clusterVersion: () => member.clusterVersion,
    storageVersion: () => undefined,
  },
};

interface SendOptions {
  readonly method?: string;
  readonly headers?: Record<string, string>;
  readonly access?: AccessOptions;
  readonly isTls?: boolean;
  readonly isMetricsPort?: boolean;
}

async function send(target: string, how: SendOptions = {}): Promise<HttpResponse> {
  const [path = '', query = ''] = target.split('?');
  const request: HttpRequest = {
    method: how.method ?? 'GET',
    path,
    query: new URLSearchParams(query),
    search: query === '' ? '' : `?${query}`,
    header: (name) => how.headers?.[name],
    isTls: how.isTls ?? false,
    body: (async function* () {})(),
    signal: new AbortController().signal,
    abort: () => {},
  };
  const handler = how.isMetricsPort
    ? metricsEndpoints(options)
    : clientEndpoints({ ...options, access: how.access ?? {} }, (routes) =>
        routes.prefix('/v3/', (inner) => ({ status: 200, headers: {}, body: inner.path })),
      );
  return handler(request);
}

async function statusAndBody(target: string, how: SendOptions = {}): Promise<[number, string]> {
  const { status, body } = await send(target, how);
  if (typeof body !== 'string') throw new Error('a text was expected');
  return [status, body];
}

beforeEach(() => {
  Object.assign(member, initial, { alarms: [], health: [] });
});

describe('/version', () => {
  it('returns the versions as compact JSON', async () => {
    const response = await send('/version');
    expect(response.body).toBe('{"etcdserver":"3.6.14","etcdcluster":"3.6.0","storage":"unknown"}');
    expect(response.headers['Content-Type']).toBe('application/json');
    member.clusterVersion = undefined;
    expect((await send('/version')).body).toContain('"etcdcluster":"not_decided"');
  });

  it('returns 405 for other methods', async () => {
    for (const method of ['POST', 'HEAD', 'DELETE']) {
      const response = await send('/version', { method });
      expect([response.status, response.body, response.headers['Allow']]).toEqual([405, 'Method Not Allowed\n', 'GET']);
    }
  });
});

describe('/health', () => {
  it('returns true for a healthy member', async () => {
    const response = await send('/health');
    expect([response.status, response.body]).toEqual([200, '{"health":"true","reason":""}']);
    expect(response.headers['Content-Type']).toBe('text/plain; charset=utf-8');
    expect(member.health).toEqual([true]);
  });

  it('returns false while an alarm is active, unless it is excluded', async () => {
    member.alarms = ['NOSPACE', 'CORRUPT'];
    expect(await statusAndBody('/health')).toEqual([503, '{"health":"false","reason":"ALARM NOSPACE"}\n']);
    expect(await statusAndBody('/health?exclude=NOSPACE')).toEqual([
      503,
      '{"health":"false","reason":"ALARM CORRUPT"}\n',
    ]);
    expect(await statusAndBody('/health?exclude=NOSPACE&exclude=CORRUPT')).toEqual([
      200,
      '{"health":"true","reason":""}',
    ]);
    member.alarms = ['MYSTERY'];
    expect(await statusAndBody('/health')).toEqual([503, '{"health":"false","reason":"ALARM UNKNOWN"}\n']);
    expect(member.health).toEqual([false, false, true, false]);
  });

  it('needs a leader and a linearizable read, or only a local read when serializable', async () => {
    member.hasLeader = false;
    member.linearizableError = 'etcdserver: no <leader>';
    expect(await statusAndBody('/health')).toEqual([503, '{"health":"false","reason":"RAFT NO LEADER"}\n']);
    expect(await statusAndBody('/health?serializable=true')).toEqual([200, '{"health":"true","reason":""}']);
    expect((await statusAndBody('/health?serializable=1'))[0]).toBe(503);
    member.hasLeader = true;
    expect(await statusAndBody('/health')).toEqual([
      503,
      '{"health":"false","reason":"RANGE ERROR:etcdserver: no \\u003cleader\\u003e"}\n',
    ]);
    member.serializableError = 'broken';
    expect((await statusAndBody('/health?serializable=true'))[1]).toBe(
      '{"health":"false","reason":"RANGE ERROR:broken"}\n',
    );
  });

  it('times out if the read hangs', async () => {
    member.isStuck = true;
    expect((await statusAndBody('/health'))[1]).toBe(
      '{"health":"false","reason":"RANGE ERROR:context deadline exceeded"}\n',
    );
  });

  it('returns 405 for other methods', async () => {
    expect(await statusAndBody('/health', { method: 'POST' })).toEqual([405, 'Method Not Allowed\n']);
  });
});

describe('/livez and /readyz', () => {
  it('return ok, and list the checks with ?verbose', async () => {
    expect(await statusAndBody('/livez')).toEqual([200, 'ok\n']);
    expect(await statusAndBody('/readyz')).toEqual([200, 'ok\n']);
    expect(await statusAndBody('/livez?verbose')).toEqual([200, '[+]serializable_read ok\nok\n']);
    const [status, body] = await statusAndBody('/readyz?verbose');
    const lines = body.split('\n');
    expect(status).toBe(200);
    expect(lines.slice(-2)).toEqual(['ok', '']);
    expect(lines.slice(0, -2).toSorted()).toEqual([
      '[+]data_corruption ok',
      '[+]linearizable_read ok',
      '[+]non_learner ok',
      '[+]serializable_read ok',
    ]);
  });

  it('list every check when one fails', async () => {
    member.alarms = ['CORRUPT'];
    member.linearizableError = 'etcdserver: request timed out';
    const [status, body] = await statusAndBody('/readyz');
    expect(status).toBe(503);
    expect(body.split('\n').toSorted()).toEqual([
      '',
      '',
      '[+]non_learner ok',
      '[+]serializable_read ok',
      '[-]data_corruption failed: alarm activated: CORRUPT',
      '[-]linearizable_read failed: etcdserver: request timed out',
    ]);
    expect(await statusAndBody('/livez')).toEqual([200, 'ok\n']);
    expect(await statusAndBody('/readyz?exclude=data_corruption&exclude=linearizable_read&exclude=unknown')).toEqual([
      200,
      'ok\n',
    ]);
  });

  it('serve individual checks under subpaths', async () => {
    member.isLearner = true;
    expect(await statusAndBody('/readyz/serializable_read')).toEqual([200, 'ok\n']);
    expect(await statusAndBody('/readyz/linearizable_read?verbose')).toEqual([200, '[+]linearizable_read ok\nok\n']);
    expect(await statusAndBody('/readyz/non_learner')).toEqual([
      503,
      '[-]non_learner failed: not supported for learner\n\n',
    ]);
    expect(await statusAndBody('/livez/linearizable_read')).toEqual([404, '404 page not found\n']);
    expect(await statusAndBody('/readyz/nope')).toEqual([404, '404 page not found\n']);
  });

  it('return 405 for other methods', async () => {
    for (const path of ['/livez', '/readyz', '/livez/serializable_read']) {
      expect(await statusAndBody(path, { method: 'PUT' })).toEqual([405, 'Method Not Allowed\n']);
    }
  });
});

describe('the client and metrics ports', () => {
  it('both serve /metrics, only the client port serves /version, and other paths get 404', async () => {
    expect(await statusAndBody('/metrics')).toEqual([200, 'a_metric 1\n']);
    expect(await statusAndBody('/metrics', { isMetricsPort: true })).toEqual([200, 'a_metric 1\n']);
    expect(await statusAndBody('/health', { isMetricsPort: true })).toEqual([200, '{"health":"true","reason":""}']);
    expect(await statusAndBody('/version', { isMetricsPort: true })).toEqual([404, '404 page not found\n']);
    for (const path of ['/', '/nope', '/health/', '/version/', '/livez/']) {
      expect([path, ...(await statusAndBody(path))]).toEqual([path, 404, '404 page not found\n']);
    }
  });

  it('send CORS headers only on the client port, to allowed origins', async () => {
    const origin = async (how: SendOptions): Promise<string | undefined> =>
      (await send('/health', how)).headers['Access-Control-Allow-Origin'];
    expect(await origin({})).toBe('*');
    expect(await origin({ isMetricsPort: true })).toBeUndefined();
    const access = { cors: ['http://a'] };
    expect(await origin({ access, headers: { origin: 'http://a' } })).toBe('http://a');
    expect(await origin({ access, headers: { origin: 'http://b' } })).toBeUndefined();
    const preflight = await send('/anything', { method: 'OPTIONS' });
    expect([preflight.status, preflight.body]).toEqual([200, '']);
    expect(preflight.headers['Access-Control-Allow-Methods']).toBe('POST, GET, OPTIONS, PUT, DELETE');
  });

  describe('and web pages', () => {
    const LOCAL = '127.0.0.1:2379';
    const PUBLIC = 'site.example:2379';
    const SITE = 'https://site.example';
    const rebound = { host: PUBLIC, origin: `http://${PUBLIC}` };
    const browsing = { host: PUBLIC, 'accept-language': 'en' };
    type Row = readonly [name: string, path: string, how: SendOptions];

    it.each<Row>([
      ['a program, under any name', '/v3/kv/put', { headers: { host: PUBLIC } }],
      ["Node's fetch", '/v3/kv/put', { headers: { host: PUBLIC, 'accept-language': '*', 'sec-fetch-mode': 'cors' } }],
      ['a health check from a browser', '/health', { headers: browsing }],
      ['the dashboard', '/v3/kv/range', { headers: { host: '10.0.0.1:2379', origin: 'http://10.0.0.1:2379' } }],
      [
        'the dashboard by IPv6',
        '/v3/kv/range',
        { headers: { host: '[fd00::1]:2379', origin: 'http://[fd00::1]:2379' } },
      ],
      ['a container name', '/v3/watch', { headers: { host: 'etcd:2379', origin: 'http://etcd:2379' } }],
      ['a private domain', '/v3/watch', { headers: { host: 'a.cluster.local', origin: 'http://a.cluster.local' } }],
      ["a Service's name", '/v3/watch', { headers: { host: 'q.app.svc:2379', origin: 'http://q.app.svc:2379' } }],
      ['an advertised name', '/v3/watch', { headers: rebound, access: { ownHosts: ['site.example'] } }],
      ['a whitelisted name', '/v3/watch', { headers: rebound, access: { hostWhitelist: ['site.example'] } }],
      ['any name with a login', '/v3/watch', { headers: rebound, access: { isAuthEnabled: () => true } }],
      ['any name with TLS', '/v3/watch', { headers: { host: PUBLIC, origin: `https://${PUBLIC}` }, isTls: true }],
      ['a TLS proxy', '/v3/kv/range', { headers: { host: 'site.example:443', origin: SITE } }],
      [
        'a proxy that replaces Host',
        '/v3/kv/range',
        { headers: { host: LOCAL, origin: SITE, 'sec-fetch-site': 'same-origin' } },
      ],
      ["a TLS proxy's GET", '/ui/api/objects', { headers: { ...browsing, 'sec-fetch-site': 'same-origin' } }],
      ['a page on loopback', '/v3/kv/put', { headers: { host: LOCAL, origin: 'http://localhost:5173' } }],
      ['a page on IPv6 loopback', '/v3/kv/put', { headers: { host: LOCAL, origin: 'http://[::1]:5173' } }],
    ])('serve %s', async (_, path, how) => {
      expect([403, 421]).not.toContain((await send(path, how)).status);
    });

    it.each<Row>([
      ['another site', '/v3/kv/put', { headers: { host: LOCAL, origin: SITE } }],
      ['its preflight', '/v3/kv/put', { headers: { host: LOCAL, origin: SITE }, method: 'OPTIONS' }],
      [
        'it with TLS, as the browser has the certificate',
        '/v3/kv/put',
        { headers: { host: LOCAL, origin: SITE }, isTls: true },
      ],
      [
        'a site that --cors omits',
        '/v3/kv/put',
        { headers: { host: LOCAL, origin: SITE }, access: { cors: ['http://a:80'] } },
      ],
      ['a sandboxed page', '/v3/kv/put', { headers: { host: LOCAL, origin: 'null' } }],
      [
        'a name that begins like loopback',
        '/v3/kv/put',
        { headers: { host: LOCAL, origin: 'http://127.0.0.1.site.example' } },
      ],
      ['another port of the host', '/v3/kv/put', { headers: { host: '10.0.0.1:2379', origin: 'http://10.0.0.1' } }],
      ['a rebound name', '/v3/kv/put', { headers: rebound }],
      ["a rebound name's GET of keys", '/ui/api/objects', { headers: browsing }],
      ["a rebound name's GET of the heap", '/debug/pprof/heap', { headers: browsing }],
    ])('refuse %s, and name the setting that allows it', async (_, path, how) => {
      const [status, body] = await statusAndBody(path, how);
      expect(status).toBe(403);
      const { httpAccess: access } = config(/--cors=\S+/.exec(body)?.[0] ?? '');
      expect((await send(path, { ...how, access })).status).not.toBe(403);
    });

    it('give a browser no response that its cache could pass to another site', async () => {
      expect((await send('/health', { headers: browsing })).headers).not.toHaveProperty('Access-Control-Allow-Origin');
    });
  });

  it('a Host outside the whitelist gets 421 on the client port, unless the connection uses TLS', async () => {
    const access = { hostWhitelist: ['good'] };
    const status = async (host: string, isTls = false): Promise<number> =>
      (await send('/health', { access, headers: { host }, isTls })).status;
    expect(await status('good:2379')).toBe(200);
    expect(await status('bad:2379')).toBe(421);
    expect(await status('[::1]:2379')).toBe(421);
    expect(await status('bad', true)).toBe(200);
  });

  it('accept the /v3beta prefix of older gateways, but not /v3alpha', async () => {
    expect(await statusAndBody('/v3beta/kv/put', { method: 'POST' })).toEqual([200, '/v3/kv/put']);
    expect(await statusAndBody('/v3alpha/kv/put', { method: 'POST' })).toEqual([404, '404 page not found\n']);
  });
});

it.each([
  ['gzip', true],
  ['identity;q=0.1, GZIP;q=0.5, zstd', true],
  ['gzip;q=0', false],
  ['zstd, x-gzip', false],
  ['', false],
])('/metrics with Accept-Encoding "%s" is compressed: %s', async (accepted, isCompressed) => {
  const { headers, body } = await send('/metrics', { headers: { 'accept-encoding': accepted } });
  expect(headers['Content-Encoding']).toBe(isCompressed ? 'gzip' : undefined);
  expect(isCompressed ? gunzipSync(body as Uint8Array).toString() : body).toBe('a_metric 1\n');
});
