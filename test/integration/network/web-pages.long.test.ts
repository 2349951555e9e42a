/** What a real browser lets a site's page do with a member that has its defaults. */
import { once } from 'node:events';
import { createServer, request, type RequestListener } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo, Server } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { BROWSER, launchBrowser } from '../../support/browser.ts';
import { CertificateFolder } from '../../support/certificates.ts';
import { http } from '../../support/http.ts';
import { lacks } from '../../support/needs.ts';
import { startQuorate } from '../../support/quorate-process.ts';

const SITE = 'site.example';

async function portOf(server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
}

test.skipIf(lacks(BROWSER))(
  "only the member's own pages and those on loopback can write, also behind a proxy",
  { timeout: 180_000 },
  async () => {
    const member = await startQuorate({ flags: ['--enable-ui'] });
    onTestFinished(() => member.stop());
    const { clientUrl } = member;
    const browser = await launchBrowser([`--host-resolver-rules=MAP ${SITE} 127.0.0.1`, '--no-proxy-server']);
    onTestFinished(() => browser.close());
    const page = await browser.newPage({ ignoreHTTPSErrors: true, bypassCSP: true });

    /** Opens `url`, and returns whether its script can write through `target`. */
    const writes = async (url: string, target: string): Promise<boolean> => {
      const body = JSON.stringify({ key: btoa(url) });
      await page.goto(url);
      await page.evaluate(
        async ({ to, put }) => {
          // A page needs no permission for this mode, which hides the response.
          await fetch(to, { method: 'POST', mode: 'no-cors', body: put });
          const socket = new WebSocket(to.replace('http', 'ws'));
          socket.addEventListener('open', () => socket.send(put));
          await new Promise((resolve) => ['message', 'close'].map((name) => socket.addEventListener(name, resolve)));
        },
        { to: `${target}/v3/kv/put`, put: body },
      );
      return (await http(`${clientUrl}/v3/kv/range`, { method: 'POST', body })).body.includes('kvs');
    };

    const sitePort = await portOf(createServer((_, response) => response.end('a page')));
    expect(await writes(`http://localhost:${sitePort}/`, clientUrl)).toBe(true);
    expect(await writes(`http://${SITE}:${sitePort}/`, clientUrl)).toBe(false);
    expect(await writes(`${clientUrl}/version`, clientUrl)).toBe(true);

    const rebound = `http://${SITE}:${new URL(clientUrl).port}`;
    expect(await writes(`${rebound}/version`, rebound)).toBe(false);
    expect(await page.evaluate(async () => (await fetch('/ui/api/cluster')).status)).toBe(403);

    const folder = new CertificateFolder();
    onTestFinished(() => folder.remove());
    const { cert, key } = await (await folder.authority('ca')).issue('proxy', { hosts: [SITE] });
    const forward: RequestListener = (incoming, response) => {
      const { method, headers, url = '' } = incoming;
      const outgoing = request(clientUrl + url, { method, headers: { ...headers, connection: 'close' } }, (result) =>
        result.pipe(response.writeHead(result.statusCode ?? 0, result.headers)),
      );
      incoming.pipe(outgoing.on('error', () => response.destroy()));
    };
    const proxy = `https://${SITE}:${await portOf(createTlsServer({ cert, key }, forward))}`;
    expect(await writes(`${proxy}/version`, proxy)).toBe(true);
    expect((await page.goto(`${proxy}/ui/`))?.status()).toBe(200);
    // The dashboard's own kind of request, under its referrer policy.
    const read = async (): Promise<number> =>
      (await fetch('../v3/kv/range', { method: 'POST', body: '{"key":"aw=="}' })).status;
    expect(await page.evaluate(read)).toBe(200);
  },
);
