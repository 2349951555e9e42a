import http2, { type Http2Server, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { EtcdError } from '#core/base/etcd-error.ts';
import { NodeClock } from '#adapters/platform/node-clock.ts';
import { UnaryClient, type UnaryRequest } from '#adapters/rpc/unary-client.ts';
import { CertificateFolder } from '../../../support/certificates.ts';

type Responder = (stream: ServerHttp2Stream, request: Buffer) => void;

const CALL: UnaryRequest = { path: '/test.Test/Echo', request: Uint8Array.of(1, 2, 3), timeoutMs: 5000 };
const OK = { ':status': 200, 'content-type': 'application/grpc' };

let respond: Responder;
let connections = 0;
let server: Http2Server | undefined;
let client = new UnaryClient({ clock: new NodeClock() });

afterEach(async () => {
  client.close();
  await stop();
  client = new UnaryClient({ clock: new NodeClock() });
  connections = 0;
});

async function serve(secure?: { readonly cert: string; readonly key: string }): Promise<string> {
  const created = secure === undefined ? http2.createServer() : http2.createSecureServer(secure);
  server = created;
  created.on('session', () => connections++);
  created.on('stream', (stream: http2.ServerHttp2Stream) => {
    const chunks: Buffer[] = [];
    stream.on('error', () => {});
    stream.on('data', (chunk: Buffer) => chunks.push(chunk));
    stream.on('end', () => respond(stream, Buffer.concat(chunks)));
  });
  await new Promise<void>((resolve) => created.listen(0, '127.0.0.1', resolve));
  const { port } = created.address() as AddressInfo;
  return `${secure === undefined ? 'http' : 'https'}://127.0.0.1:${port}`;
}

async function stop(): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  if (server === undefined) resolve();
  else server.close(() => resolve());
  await promise;
  server = undefined;
}

const echo: Responder = (stream, request) => {
  stream.respond(OK, { waitForTrailers: true });
  stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
  stream.end(request);
};

const refuse =
  (status: string, message: string): Responder =>
  (stream) =>
    stream.respond({ ...OK, 'grpc-status': status, 'grpc-message': message }, { endStream: true });

describe('unary calls', () => {
  test('get their responses, and share one connection', async () => {
    respond = echo;
    const url = await serve();
    const responses = await Promise.all([client.call(url, CALL), client.call(`${url}/`, CALL)]);
    expect(responses.map((bytes) => [...bytes])).toEqual([
      [1, 2, 3],
      [1, 2, 3],
    ]);
    expect([...(await client.call(url, { ...CALL, request: new Uint8Array() }))]).toEqual([]);
    expect(connections).toBe(1);
  });

  test('carry metadata', async () => {
    let token: unknown;
    respond = (stream, request) => echo(stream, request);
    const url = await serve();
    server?.on('stream', (_stream, headers) => (token = headers['token']));
    await client.call(url, { ...CALL, metadata: { token: 'abc.1' } });
    expect(token).toBe('abc.1');
  });

  test("reject with the server's gRPC error", async () => {
    respond = refuse('3', 'etcdserver: user name is empty%21');
    const call = client.call(await serve(), CALL);
    await expect(call).rejects.toBeInstanceOf(EtcdError);
    await expect(call).rejects.toMatchObject({ code: 3, message: 'etcdserver: user name is empty!' });
  });

  test.each<[string, Responder, RegExp]>([
    [
      'an HTTP status other than 200',
      (stream) => stream.respond({ ':status': 502 }, { endStream: true }),
      /status 502/,
    ],
    ['a stream that ends without a gRPC status', (stream) => stream.close(), /no answer/],
    [
      'a truncated message',
      (stream) => {
        stream.respond(OK, { waitForTrailers: true });
        stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
        stream.end(Buffer.from([0, 0, 0, 0, 9, 1]));
      },
      /response is truncated/,
    ],
    [
      'an oversized message',
      (stream) => {
        stream.respond(OK);
        stream.write(Buffer.alloc(2 << 20));
      },
      /response exceeds 1048576 bytes/,
    ],
  ])('reject on %s', async (_what, how, expected) => {
    respond = how;
    await expect(client.call(await serve(), CALL)).rejects.toThrow(expected);
  });

  test('time out if no response arrives', async () => {
    respond = () => {};
    await expect(client.call(await serve(), { ...CALL, timeoutMs: 100 })).rejects.toThrow('no answer after 100 ms');
  });

  test('reject while the server is down, and succeed once it is back', async () => {
    respond = echo;
    const url = await serve();
    await client.call(url, CALL);
    const { port } = new URL(url);
    client.close();
    await stop();
    await expect(client.call(url, CALL)).rejects.toThrow(/ECONNREFUSED/);
    const again = http2.createServer();
    server = again;
    again.on('stream', (stream: http2.ServerHttp2Stream) => echo(stream, Buffer.from([0, 0, 0, 0, 1, 7])));
    await new Promise<void>((resolve) => again.listen(Number(port), '127.0.0.1', resolve));
    expect([...(await client.call(url, CALL))]).toEqual([7]);
  });
});

describe('with TLS', () => {
  const folder = new CertificateFolder();
  let own: { cert: string; key: string };
  let ca = '';

  beforeAll(async () => {
    const issuer = await folder.authority('ours');
    own = await issuer.issue('server', { hosts: ['127.0.0.1'] });
    ca = issuer.cert;
  });
  afterAll(() => folder.remove());

  test('accepts only servers with a certificate from a trusted CA', async () => {
    respond = echo;
    const url = await serve(own);
    await expect(client.call(url, CALL)).rejects.toThrow(/certificate|issuer/);
    client.close();
    client = new UnaryClient({ clock: new NodeClock(), tls: { dialOptions: () => ({ ca }), verifyServer: () => {} } });
    expect([...(await client.call(url, CALL))]).toEqual([1, 2, 3]);
  });
});
