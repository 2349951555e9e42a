import { describe, expect, test } from 'vitest';
import type { KeyInterval } from '#core/auth/key-interval.ts';
import { compareBytes, equalBytes } from '#core/base/bytes.ts';
import { etcdError } from '#core/base/etcd-error.ts';
import type { KeyValue } from '#core/gen/mvccpb.ts';
import type { HttpRequest, HttpResponse } from '#adapters/http/http-message.ts';
import { CACHED_MS } from '#adapters/http/ui/cluster-collector.ts';
import type { ClusterSource, OwnView } from '#adapters/http/ui/cluster-source.ts';
import type { FirstKeyRequest } from '#adapters/http/ui/objects.ts';
import { Dashboard, securityHeaders } from '#adapters/http/ui/dashboard.ts';
import type { ClusterView, ObjectView, StatusView } from '../../../../src/ui/cluster-view.ts';
import type { UsageQuery, UsageReport } from '#core/ports/usage-report.ts';
import { storedObject } from '../../../support/kubernetes-values.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const STATUS: StatusView = {
  version: '3.6.12',
  leader: 'a',
  term: 2,
  raftIndex: 10,
  appliedIndex: 9,
  dbSizeBytes: 4096,
  dbInUseBytes: 1024,
  quotaUsedBytes: 512,
  quotaBytes: 0,
  errors: [],
};
const MEMBER = { name: '', isLearner: false, peerURLs: [] };
const OWN: OwnView = {
  clusterId: 'c',
  memberId: 'a',
  version: '3.6.12',
  leader: 'a',
  term: 2,
  revision: 7,
  alarms: [],
  members: [
    { ...MEMBER, id: 'a', clientURLs: ['http://a'] },
    { ...MEMBER, id: 'b', clientURLs: ['http://b'] },
    { ...MEMBER, id: 'c', clientURLs: ['http://c'] },
  ],
  authEnabled: false,
  status: STATUS,
};

class Source implements ClusterSource {
  readonly asked: string[] = [];
  kvs: KeyValue[] = [];
  token: string | undefined;
  parts: KeyInterval[] | undefined;
  view = OWN;

  async permit(token: string | undefined): Promise<void> {
    if (token !== this.token) throw etcdError(token === undefined ? 'UserEmpty' : 'InvalidAuthToken');
  }

  async readable(): Promise<KeyInterval[] | undefined> {
    return this.parts;
  }

  own(): OwnView {
    return this.view;
  }

  backups(): undefined {
    return undefined;
  }

  async usage(token: string | undefined, query: UsageQuery): Promise<UsageReport> {
    await this.permit(token);
    this.asked.push(JSON.stringify(query));
    return { alarms: [], revision: 1, complete: true, prefixes: [], largestKeys: [], busiestKeys: [] };
  }

  async firstKey(token: string | undefined, { key, rangeEnd }: FirstKeyRequest): Promise<KeyValue | undefined> {
    await this.permit(token);
    const isIn = (other: Uint8Array): boolean =>
      rangeEnd.length === 0
        ? equalBytes(other, key)
        : compareBytes(other, key) >= 0 && compareBytes(other, rangeEnd) < 0;
    return this.kvs.find((kv) => isIn(kv.key));
  }

  async status([url = '']: readonly string[], token: string | undefined): Promise<StatusView> {
    this.asked.push(`${url} ${token ?? ''}`);
    if (url === 'http://c') throw new Error('connect ECONNREFUSED');
    return { ...STATUS, appliedIndex: 5 };
  }
}

const ASSETS = { 'index.html': { type: 'text/html; charset=utf-8', body: '<p>page</p>' } };

async function rig() {
  const source = new Source();
  const clock = new ManualClock();
  const dashboard = await Dashboard.load({ source, clock, assets: ASSETS });
  const fetchPath = (
    target: string,
    headers: Record<string, string> = {},
    method = 'GET',
    gateway = true,
  ): Promise<HttpResponse> => {
    const [path = '', search = ''] = target.split('?');
    const request: HttpRequest = {
      method,
      path,
      query: new URLSearchParams(search),
      search,
      isTls: false,
      signal: new AbortController().signal,
      abort: () => {},
      body: (async function* () {})(),
      header: (name) => headers[name],
    };
    return dashboard.handle(request, gateway);
  };
  const cluster = async (token?: string): Promise<ClusterView> => {
    const { status, body } = await fetchPath('/ui/api/cluster', token === undefined ? {} : { authorization: token });
    expect(status).toBe(200);
    return JSON.parse(body as string) as ClusterView;
  };
  return { source, clock, fetchPath, cluster };
}

describe('the dashboard', () => {
  test('serves usage only if the gateway is enabled, to a permitted user, and for a valid query', async () => {
    const { fetchPath, source } = await rig();
    expect(await fetchPath('/ui/api/usage?prefix=7&keys=2')).toMatchObject({ status: 200 });
    expect(source.asked.map((query): unknown => JSON.parse(query))).toMatchObject([{ prefix: '7', keys: 2 }]);
    expect(await fetchPath('/ui/api/usage', {}, 'GET', false)).toMatchObject({ status: 404 });
    expect(await fetchPath('/ui/api/usage?keys=many')).toMatchObject({ status: 400 });
    source.token = 'needed';
    expect(await fetchPath('/ui/api/usage')).toMatchObject({ status: 401 });
  });

  test('serves its page with strict security headers, and does not resend it to a client that has it cached', async () => {
    const { fetchPath } = await rig();
    const page = await fetchPath('/ui/', { host: 'etcd.example:2379' });
    expect(page).toMatchObject({ status: 200, body: '<p>page</p>' });
    expect(page.headers).toMatchObject({
      'Content-Type': 'text/html; charset=utf-8',
      'X-Content-Type-Options': 'nosniff',
      'Cache-Control': 'no-cache',
    });
    const etag = page.headers['ETag'] ?? '';
    expect(await fetchPath('/ui/', { 'if-none-match': etag })).toMatchObject({ status: 304, body: '' });
  });

  test('redirects /ui, returns 404 for unknown paths, and rejects write methods', async () => {
    const { fetchPath } = await rig();
    expect(await fetchPath('/ui')).toMatchObject({ status: 307, headers: { Location: 'ui/' } });
    for (const path of ['/ui/nothing', '/ui/../metrics', '/ui/api/', '/ui/__proto__', '/ui/constructor']) {
      expect(await fetchPath(path)).toMatchObject({ status: 404 });
    }
    expect(await fetchPath('/ui/', {}, 'POST')).toMatchObject({ status: 405 });
    expect(await fetchPath('/ui/api/cluster', {}, 'PUT')).toMatchObject({ status: 405 });
  });

  test('reports all members, including unreachable ones', async () => {
    const { cluster } = await rig();
    const view = await cluster();
    expect(view).toMatchObject({ clusterId: 'c', gateway: true, revision: 7 });
    expect(view.members).toMatchObject([
      { id: 'a', status: { appliedIndex: 9 } },
      { id: 'b', status: { appliedIndex: 5 } },
      { id: 'c', error: 'connect ECONNREFUSED' },
    ]);
  });

  test("offers a user's readable prefixes and keys, only where keys are served, and not from the cache", async () => {
    const { source, cluster, fetchPath } = await rig();
    expect((await cluster()).readable).toBeUndefined();
    const part = (begin: string, end: string): KeyInterval => ({ begin: Buffer.from(begin), end: Buffer.from(end) });
    source.parts = [part('/a/', '/a0'), part('/key', '/key\0'), part('/t1', '/t3')];
    const offered = (await cluster()).readable?.map(({ key, isPrefix }) => (isPrefix ? `${key}*` : key));
    expect(offered).toEqual(['/a/*', '/key', '/t1*', '/t2*']);
    expect((await fetchPath('/ui/api/cluster', {}, 'GET', false)).body).not.toContain('readable');
  });

  test('reports a lost quorum, but not an election, and does not count learners', async () => {
    const { source, clock, cluster } = await rig();
    const lostWith = async (second: object) => {
      const members = OWN.members.map((member) => (member.id === 'b' ? { ...member, ...second } : member));
      source.view = { ...OWN, leader: '0', members };
      clock.advance(CACHED_MS);
      return (await cluster()).lostQuorum;
    };
    expect(await lostWith({})).toEqual({ reachable: 1, voters: 3, needed: 2 });
    expect(await lostWith({ connectedMs: 5 })).toBeUndefined();
    expect(await lostWith({ connectedMs: 5, isLearner: true })).toEqual({ reachable: 1, voters: 2, needed: 2 });
  });

  test('queries the members at most once per second, however many clients poll', async () => {
    const { source, clock, cluster } = await rig();
    await Promise.all([cluster(), cluster(), cluster()]);
    clock.advance(CACHED_MS - 1);
    await cluster();
    expect(source.asked).toEqual(['http://b ', 'http://c ']);
    clock.advance(1);
    await cluster();
    expect(source.asked).toHaveLength(4);
  });

  test('lists Kubernetes objects only for permitted users, and only if the gateway is enabled', async () => {
    const { source, fetchPath } = await rig();
    const names = ['a', 'b', 'c'];
    source.kvs = [...names, 'text'].map((name) => ({
      key: Buffer.from(`/registry/pods/${name}`),
      value: name === 'text' ? Buffer.from(name) : storedObject({ apiVersion: 'v1', kind: 'Pod', name }),
      createRevision: 1,
      modRevision: 1,
      version: 1,
      lease: 0n,
    }));
    const base64 = (text: string): string => encodeURIComponent(Buffer.from(text).toString('base64'));
    const all = `/ui/api/objects?key=${base64('/registry/')}&end=${base64('/registry0')}`;
    const namesOf = async (path: string): Promise<string[]> =>
      (JSON.parse((await fetchPath(path)).body as string) as ObjectView[]).map(({ name }) => name);
    expect(await namesOf(`${all}&limit=50`)).toEqual(names);
    expect(await namesOf(`${all}&limit=2`)).toEqual(['a', 'b']);
    expect(await namesOf(`/ui/api/objects?key=${base64('/registry/pods/b')}`)).toEqual(['b']);
    expect(await fetchPath(all, {}, 'GET', false)).toMatchObject({ status: 404 });
    source.token = 'token';
    expect(await fetchPath(all)).toMatchObject({ status: 401 });
  });

  test('returns 401 to an unauthorized client, even if the response is cached', async () => {
    const { source, fetchPath, cluster } = await rig();
    source.token = 'token';
    await cluster('token');
    expect(source.asked).toEqual(['http://b token', 'http://c token']);
    for (const headers of [{}, { authorization: 'other' }]) {
      const { status, body } = await fetchPath('/ui/api/cluster', headers);
      expect(status).toBe(401);
      expect(JSON.parse(body as string)).toEqual({ error: expect.stringMatching(/^etcdserver: /), gateway: true });
    }
  });
});

describe('the Content-Security-Policy', () => {
  const directives = (host: string | undefined, prefix?: string): Map<string, string> =>
    new Map(
      (securityHeaders(host, prefix)['Content-Security-Policy'] ?? '').split('; ').map((directive) => {
        const [name = '', ...values] = directive.split(' ');
        return [name, values.join(' ')];
      }),
    );

  test("allows only the dashboard's own files and read-only API paths", () => {
    const policy = directives('etcd.example:2379');
    expect(policy.get('default-src')).toBe("'none'");
    expect(policy.get('script-src')).toBe("'self'");
    expect(policy.get('frame-ancestors')).toBe("'none'");
    expect(policy.get('connect-src')?.split(' ')).toEqual([
      'etcd.example:2379/metrics',
      'etcd.example:2379/ui/api/',
      'etcd.example:2379/v3/kv/range',
      'etcd.example:2379/v3/watch',
      'etcd.example:2379/v3/lease/timetolive',
      'etcd.example:2379/v3/auth/authenticate',
    ]);
  });

  test.each([
    ['/a/b/', 'h/a/b/metrics'],
    ['/', 'h/metrics'],
    ['/a; script-src *', 'h/metrics'],
    ['.example', 'h/metrics'],
  ])("follows a proxy's path prefix %s only if it is a plain path", (prefix, first) => {
    expect(directives('h', prefix).get('connect-src')?.split(' ')[0]).toBe(first);
  });

  test.each([[undefined], ['[::1]:2379'], ["x; script-src 'unsafe-inline'"], ['a b'], ['']])(
    'does not echo the missing or unsafe Host header %s',
    (host) => {
      expect(directives(host).get('connect-src')).toBe("'self'");
      expect(directives(host).get('script-src')).toBe("'self'");
    },
  );
});
