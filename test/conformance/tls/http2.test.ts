/** One TLS port serves gRPC and HTTP, and uses HTTP/2 for all paths if the client supports it. */
import { once } from 'node:events';
import { connect } from 'node:http2';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type Authority, CertificateFolder, type Issued } from '../../support/certificates.ts';
import { freePort } from '../../support/free-port.ts';
import { chosenProtocol, http2 } from '../../support/http2.ts';
import { describeSecureServers } from '../../support/secure-server.ts';

const folder = new CertificateFolder();
const metricsUrl = `https://127.0.0.1:${await freePort()}`;
let authority: Authority;
let server: Issued;

beforeAll(async () => {
  authority = await folder.authority('ours');
  server = await authority.issue('server', { hosts: ['127.0.0.1'] });
});
afterAll(() => folder.remove());

describeSecureServers(
  'HTTP/2 with TLS',
  () => authority,
  () => [
    `--cert-file=${server.certFile}`,
    `--key-file=${server.keyFile}`,
    `--peer-cert-file=${server.certFile}`,
    `--peer-key-file=${server.keyFile}`,
    `--peer-trusted-ca-file=${authority.caFile}`,
    `--listen-metrics-urls=${metricsUrl}`,
    '--enable-pprof',
  ],
  (rig) => {
    const tls = (): { ca: string } => ({ ca: authority.cert });

    test('ALPN selects HTTP/2 whenever the client offers it', async () => {
      for (const url of [rig().process.clientUrl, metricsUrl]) {
        const choose = (...offered: string[]): Promise<string | undefined> =>
          chosenProtocol(url, authority.cert, offered);
        expect(await choose('http/1.1', 'h2')).toBe('h2');
        expect(await choose('h2', 'http/1.1')).toBe('h2');
        expect(await choose('h2')).toBe('h2');
        expect(await choose('http/1.1')).not.toBe('h2');
      }
    });

    test.each(['/health', '/version', '/livez', '/readyz?verbose', '/metrics', '/debug/vars', '/debug/pprof/cmdline'])(
      'the client port serves %s',
      async (path) => {
        const response = await http2(rig().process.clientUrl + path, { tls: tls() });
        expect(response.status).toBe(200);
        expect(response.body).not.toBe('');
        expect(response.headers).toMatchObject({ 'access-control-allow-origin': '*' });
      },
    );

    test('the client port serves the JSON gateway, and returns 404 for unknown paths', async () => {
      const url = rig().process.clientUrl;
      const put = await http2(`${url}/v3/kv/put`, { tls: tls(), body: '{"key":"Zm9v","value":"YmFy"}' });
      expect(put).toMatchObject({ status: 200, headers: { 'content-type': 'application/json' } });
      const range = await http2(`${url}/v3/kv/range`, { tls: tls(), body: '{"key":"Zm9v"}' });
      expect(JSON.parse(range.body)).toMatchObject({ kvs: [{ key: 'Zm9v', value: 'YmFy' }], count: '1' });
      expect(await http2(`${url}/nothing`, { tls: tls() })).toMatchObject({
        status: 404,
        body: '404 page not found\n',
      });
    });

    test.each(['/health', '/livez', '/readyz', '/metrics'])('the metrics port serves %s', async (path) => {
      expect((await http2(metricsUrl + path, { tls: tls() })).status).toBe(200);
    });

    test('frequent pings do not cause a GOAWAY', async () => {
      const session = connect(rig().process.clientUrl, { servername: '', ca: authority.cert });
      await once(session, 'connect');
      const goaways: number[] = [];
      session.on('goaway', (code) => goaways.push(code));
      const ping = (): Promise<Error | null> => new Promise((resolve) => session.ping((error) => resolve(error)));
      for (let i = 0; i < 20; i++) expect(await ping()).toBeNull();
      expect(goaways).toEqual([]);
      session.destroy();
    });

    test('the client port also serves gRPC', async () => {
      expect(await rig().range(undefined)).toBe(true);
    });
  },
);
