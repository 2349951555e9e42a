import { once } from 'node:events';
import { createServer } from 'node:http';
import { createServer as createHttp2Server } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { chooseChannel } from '#tools/cli/client/choose-channel.ts';
import { connectionSettings } from '#tools/cli/client/options.ts';
import { routesOf, type Route } from '#tools/cli/client/routes.ts';
import type { NameService } from '#adapters/discovery/name-service.ts';

const names: NameService = {
  srv: (service, domain) =>
    domain === 'a.test'
      ? Promise.resolve([{ target: `${service}.a.test.`, port: 1 }])
      : Promise.reject(new Error('no such host')),
  address: (host) => Promise.resolve(host),
};

function routes(args: Record<string, unknown>, env: NodeJS.ProcessEnv = {}): Promise<Route[]> {
  return routesOf(connectionSettings(args, {}), env, names, () => {});
}

test.each([
  [':2379', [{ target: 'dns:localhost:2379', isTls: false }]],
  ['https://a:1, b:2', [{ isTls: true }, { target: 'dns:b:2', isTls: true }]],
  ['http://[fe80::1%25eth0]:1', [{ target: 'dns:[fe80::1%eth0]:1' }]],
  ['a:99999,dns:///b:2', [{ target: 'dns:b:2' }]],
])('--endpoints %s is resolved to a route', async (endpoints, expected) => {
  expect(await routes({ endpoints })).toMatchObject(expected);
});

test('--discovery-srv replaces the endpoints', async () => {
  expect(await routes({ 'discovery-srv': 'a.test', 'discovery-srv-name': 'x' })).toMatchObject([
    { endpoint: 'https://etcd-client-ssl-x.a.test:1', isTls: true },
    { endpoint: 'http://etcd-client-x.a.test:1', isTls: false },
  ]);
  expect(await routes({ 'discovery-srv': 'a.test', 'insecure-discovery': false })).toMatchObject([
    { serverName: 'a.test' },
  ]);
  await expect(routes({ 'discovery-srv': 'b.test' })).rejects.toThrow('found no endpoint: no such host');
});

test.each([
  [{ grpc_proxy: 'http://g', HTTPS_PROXY: 'http://s', http_proxy: 'http://h' }, 'g', undefined],
  [{ grpc_proxy: 'http://g', no_grpc_proxy: 'a' }, undefined, undefined],
  [{ http_proxy: 'http://h' }, undefined, 'h'],
  [{ http_proxy: 'http://h', no_proxy: 'a' }, undefined, undefined],
  [{ http_proxy: 'socks5://h' }, undefined, undefined],
])('the proxy and the fallback proxy are chosen from the environment %j', async (env, first, fallback) => {
  const [route] = await routes({ endpoints: 'a:1' }, env);
  expect([route!.proxy?.host, route!.fallbackProxy?.host]).toEqual([first, fallback]);
});

test('http_proxy is used once the direct connection has failed', async () => {
  // This port speaks HTTP/2 only inside a tunnel.
  const proxy = createServer().listen(0, '127.0.0.1');
  onTestFinished(() => void proxy.close());
  proxy.on('connect', (_, socket) => {
    socket.write('HTTP/1.1 200 OK\r\n\r\n', () => createHttp2Server().emit('connection', socket));
  });
  await once(proxy, 'listening');
  const args = { endpoints: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}` };
  const channel = await chooseChannel(await routes(args, { http_proxy: args.endpoints }), connectionSettings(args, {}));
  channel.client.close();
  expect(channel.route.proxy?.origin).toBe(args.endpoints);
});
