/**
 * The health checks of HAProxy and Envoy use plaintext HTTP/2 with prior knowledge. etcd refuses them on the client
 * port, so the load balancer marks every member as down.
 */
import { afterEach, describe, expect, test } from 'vitest';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { freePort } from '../../support/free-port.ts';
import { http } from '../../support/http.ts';
import { http2 } from '../../support/http2.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import type { ServerProcess } from '../../support/server-process.ts';

let running: ServerProcess | undefined;
withBundleForFile();
afterEach(async () => running?.stop());

describe.each(['h2', 'grpc-js'])('plaintext HTTP/2 over transport %s', (transport) => {
  const start = async (...flags: string[]): Promise<ServerProcess> => {
    running = await startQuorate({ env: { QUORATE_TRANSPORT: transport }, flags });
    return running;
  };

  test('every path responds as over HTTP/1.1, on client and metrics URLs', async () => {
    const metricsUrl = `http://127.0.0.1:${await freePort()}`;
    const { clientUrl } = await start(`--listen-metrics-urls=${metricsUrl}`, '--enable-ui', '--enable-pprof');
    const monitoring = ['/health', '/livez', '/readyz?verbose', '/nothing', '/ui/'];
    const client = [...monitoring, '/version', '/debug/vars', '/v3/kv/range', '/debug/pprof/cmdline'];
    const urls = [...monitoring.map((path) => metricsUrl + path), ...client.map((path) => clientUrl + path)];
    for (const url of urls) {
      const [old, now] = [await http(url), await http2(url)];
      expect(now.status, url).toBe(old.status);
      if (!url.endsWith('vars')) expect(now.body, url).toBe(old.body);
      const { date: _date, connection: _connection, 'keep-alive': _keepAlive, ...headers } = old.headers;
      if (!url.endsWith('vars')) expect(now.headers, url).toMatchObject(headers);
    }
    for (const url of [metricsUrl, clientUrl]) {
      expect((await http2(`${url}/metrics`)).body).toMatch(/^etcd_server_has_leader 1$/m);
    }
    expect(JSON.parse((await http2(`${clientUrl}/v3/kv/range`, { body: '{"key":"YQ=="}' })).body)).toHaveProperty(
      'header',
    );
  });

  test('with separate HTTP-only URLs, those serve HTTP/2 requests and the client URLs serve only gRPC', async () => {
    const httpUrl = `http://127.0.0.1:${await freePort()}`;
    const { clientUrl, endpoint } = await start(`--listen-client-http-urls=${httpUrl}`);
    expect((await http2(`${httpUrl}/health`)).status).toBe(200);
    expect((await http2(`${clientUrl}/health`)).status).toBe(415);
    const [grpc, none] = [new RawClient(endpoint), new RawClient(httpUrl.replace('http://', ''))];
    await grpc.range({ key: 'x' });
    await expect(none.range({ key: 'x' })).rejects.toMatchObject({ code: 12 });
    grpc.close();
    none.close();
  });
});
