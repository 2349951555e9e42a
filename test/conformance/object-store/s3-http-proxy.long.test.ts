/** A bucket behind the proxy that HTTP_PROXY or HTTPS_PROXY names. */
import { once } from 'node:events';
import { createServer, request, type IncomingMessage, type Server } from 'node:http';
import { createServer as createSecureServer } from 'node:https';
import { connect, type AddressInfo, type Socket } from 'node:net';
import { pipeline } from 'node:stream';
import { afterAll, afterEach, beforeAll, expect, test, vi } from 'vitest';
import type { ObjectStore } from '#adapters/backup/object-store.ts';
import { openObjectStore } from '#adapters/backup/open-store.ts';
import { CertificateFolder, type Authority } from '../../support/certificates.ts';
import { S3Proxy } from '../../support/s3-proxy.ts';
import { newS3Url, startS3, type S3Server } from '../../support/s3-server.ts';
import { call, chunksOf, namesOf, textOf } from './objects.ts';

const CREDENTIALS = 'user:p%40ssSECRET';
const AUTHORIZATION = `Basic ${btoa('user:p@ssSECRET')}`;

const folder = new CertificateFolder();
const ends: (() => unknown)[] = [];
let authority: Authority;
let plain: S3Server;
let secure: S3Proxy;

beforeAll(async () => {
  plain = await startS3();
  authority = await folder.authority('private');
  secure = await S3Proxy.start(plain.port, { tls: await authority.issue('store') });
});
afterEach(async () => {
  vi.unstubAllEnvs();
  secure.handler = undefined;
  for (const end of ends.splice(0).reverse()) await end();
});
afterAll(async () => {
  await secure.stop();
  await plain.stop();
  folder.remove();
});

/** A proxy that requires CREDENTIALS and reaches only the two stores of this file. `seen` has its request lines. */
async function startProxy(scheme = 'http'): Promise<{ url: string; seen: string[] }> {
  const server: Server = scheme === 'http' ? createServer() : createSecureServer(await authority.issue('proxy'));
  const seen: string[] = [];
  const admits = ({ method, url, headers }: IncomingMessage): boolean => {
    seen.push(`${method} ${url}`);
    return headers['proxy-authorization'] === AUTHORIZATION;
  };
  server.on('request', (incoming, outgoing) => {
    if (!admits(incoming)) return void outgoing.writeHead(407).end();
    const { method, url = '', headers } = incoming;
    const path = url.replace(/^http:\/\/[^/]*/, '');
    const passed = request({ host: '127.0.0.1', port: plain.port, method, path, headers, agent: false }, (response) =>
      pipeline(response, outgoing.writeHead(response.statusCode ?? 502, response.headers), () => {}),
    );
    pipeline(incoming, passed, () => {});
  });
  server.on('connect', (incoming, socket) => {
    if (!admits(incoming)) return void socket.end('HTTP/1.1 407 Proxy Authentication Required\r\n\r\n');
    socket.write('HTTP/1.1 200 OK\r\n\r\n');
    pipeline(socket, connect(secure.port, '127.0.0.1'), socket, () => {});
  });
  server.on('connection', (socket: Socket) => ends.push(() => socket.on('error', () => {}).destroy()));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  ends.push(() => server.close());
  return { url: `${scheme}://${CREDENTIALS}@127.0.0.1:${(server.address() as AddressInfo).port}`, seen };
}

async function open(scheme: string, caFile = authority.caFile): Promise<ObjectStore> {
  vi.stubEnv('AWS_CA_BUNDLE', caFile);
  const url = newS3Url(scheme === 'http' ? plain.port : secure.port).replace('http:', `${scheme}:`);
  const store = await openObjectStore(url);
  ends.push(() => store.close());
  return store;
}

async function expectUsable(store: ObjectStore): Promise<void> {
  expect(await store.create('x', chunksOf('text'), call)).toBe(true);
  expect(await textOf(store, 'x')).toBe('text');
  expect(await namesOf(store)).toEqual(['x']);
}

test.each(['http', 'https'])('plain requests are forwarded by an %s proxy', async (scheme) => {
  const proxy = await startProxy(scheme);
  vi.stubEnv('HTTP_PROXY', proxy.url);
  await expectUsable(await open('http'));
  expect(proxy.seen).toContainEqual(expect.stringContaining(`PUT http://127.0.0.1:${plain.port}/backups/`));
});

test.each(['http', 'https'])('TLS is tunnelled through an %s proxy, and tunnels are reused', async (scheme) => {
  const proxy = await startProxy(scheme);
  vi.stubEnv('https_proxy', proxy.url);
  const headers: string[] = [];
  secure.handler = (passing) => {
    headers.push(...Object.keys(passing.headers));
    return passing
      .forward()
      .then((response) => ({ ...response, headers: { ...response.headers, connection: 'keep-alive' } }));
  };
  secure.seen.length = 0;
  await expectUsable(await open('https'));
  expect(new Set(proxy.seen)).toEqual(new Set([`CONNECT 127.0.0.1:${secure.port}`]));
  expect(proxy.seen.length).toBeLessThan(secure.seen.length);
  expect(headers).not.toContain('proxy-authorization');
});

test('an S3 server with an untrusted certificate is rejected, also through a proxy tunnel', async () => {
  vi.stubEnv('HTTPS_PROXY', (await startProxy()).url);
  await expect(namesOf(await open('https', ''))).rejects.toThrow('certificate');
});

test.each(['http', 'https'])('NO_PROXY exempts an %s store', async (scheme) => {
  const proxy = await startProxy();
  vi.stubEnv(`${scheme}_proxy`, proxy.url);
  vi.stubEnv('NO_PROXY', '.svc, 127.0.0.0/8');
  await expectUsable(await open(scheme));
  expect(proxy.seen).toEqual([]);
});

test('a proxy authentication error names the proxy without revealing its password', async () => {
  vi.stubEnv('HTTPS_PROXY', (await startProxy()).url.replace('user', 'other'));
  await expect(namesOf(await open('https'))).rejects.toThrow(
    /through the proxy http:\/\/127.0.0.1:\d+: HTTP status 407$/,
  );
});

test.each(['http', 'https'])(
  'a SOCKS URL in %s_proxy fails the request instead of causing a direct connection',
  async (scheme) => {
    vi.stubEnv(`${scheme}_proxy`, `socks5://${CREDENTIALS}@127.0.0.1:${plain.port}`);
    await expect(namesOf(await open(scheme))).rejects.toThrow(/socks5:\/\/\*\*\*@127.0.0.1:\d+ is not an HTTP proxy/);
  },
);

test('the STS request for web identity credentials also goes through HTTP_PROXY', async () => {
  const proxy = await startProxy();
  vi.stubEnv('HTTP_PROXY', proxy.url);
  vi.stubEnv('AWS_ACCESS_KEY_ID', undefined);
  vi.stubEnv('AWS_SECRET_ACCESS_KEY', undefined);
  vi.stubEnv('AWS_ROLE_ARN', 'arn:aws:iam::123456789012:role/backup');
  vi.stubEnv('AWS_WEB_IDENTITY_TOKEN_FILE', folder.write('token', 'token'));
  vi.stubEnv('AWS_ENDPOINT_URL_STS', `http://127.0.0.1:${plain.port}`);
  // The store issues no credentials. Only the route of the request matters.
  await namesOf(await open('http')).catch(() => {});
  expect(proxy.seen[0]).toBe(`POST http://127.0.0.1:${plain.port}/`);
});
