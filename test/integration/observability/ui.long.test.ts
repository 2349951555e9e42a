/** The dashboard in a real browser, in front of real members. */
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { gzipSync } from 'node:zlib';
import type { BrowserContextOptions, Locator } from 'playwright-core';
import { credentials } from '@grpc/grpc-js';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { AuthClient } from '../../support/auth-client.ts';
import { BROWSER } from '../../support/browser.ts';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { CertificateFolder } from '../../support/certificates.ts';
import {
  expectText,
  ignoreErrors,
  leavePages,
  logIn,
  open,
  rows,
  SOON,
  withBrowser,
} from '../../support/dashboard-page.ts';
import { freePort } from '../../support/free-port.ts';
import { http } from '../../support/http.ts';
import { secretData, storedObject } from '../../support/kubernetes-values.ts';
import { lacks } from '../../support/needs.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { TestCluster } from '../../support/test-cluster.ts';

const readyTimeoutMs = 60_000;

vi.setConfig({ testTimeout: 120_000, hookTimeout: 120_000 });

withBundleForFile();
withBrowser();

describe.skipIf(lacks(BROWSER))('the dashboard of a three-member cluster', () => {
  let cluster: TestCluster;
  let client: RawClient;
  let url = '';

  beforeAll(async () => {
    cluster = await TestCluster.start(['quorate', 'quorate', 'quorate'], ['--enable-ui']);
    const leader = await cluster.leader();
    client = leader.client;
    url = `${leader.server.clientUrl}/ui/`;
  });
  afterAll(async () => cluster?.stop());

  test('shows the members, and charts that change under load', async () => {
    const page = await open(url);
    await expect.poll(() => rows(page, 'Members').count(), SOON).toBe(3);
    const leader = await cluster.leader();
    for (const { name, server } of cluster.members) {
      const row = rows(page, 'Members').filter({ hasText: server.endpoint });
      await expectText(row.locator('[data-label=Role]'), name === leader.name ? 'leader' : 'follower');
      await expectText(row.locator('[data-label="Applied index"]'), /^[\d,]+$/);
      await expectText(row.locator('[data-label=Lag]'), /^\d+$/);
      await expectText(row.locator('[data-label=Database]'), /[kM]B/);
      await expectText(row.locator('[data-label=Release]'), /^quorate \d+\.\d+\.\d+/);
    }
    await expectText(page.locator('[data-tile=Leader] strong'), leader.name);
    await expectText(page.locator('[data-tile=Memory]'), /\d MBof [\d.]+ [MGT]B/);
    await expectText(page.locator('.health'), '3 of 3 members answer');

    const chart = page.getByRole('region', { name: 'Requests', exact: true });
    await chart.locator('canvas').waitFor();
    const before = await picture(chart);
    let isOver = false;
    const load = (async () => {
      for (let n = 0; !isOver; n++) await client.put({ key: `/load/${n % 50}`, value: `${n}` });
    })();
    try {
      await expectText(chart.locator('.entry', { hasText: 'Put' }).locator('.value'), /^[1-9][\d.]*k?$/);
      await expect.poll(() => picture(chart), SOON).not.toBe(before);
    } finally {
      isOver = true;
      await load;
    }
    await expectText(page.getByRole('region', { name: 'Disk latency' }).locator('.value').first(), /[mµ]s$/);
    await expectText(page.getByRole('region', { name: 'Waiting requests' }).locator('.value').first(), /^[\d.]+$/);
  });

  test('lists keys by prefix, in pages, at one revision', async () => {
    const put = (key: string): Promise<unknown> => client.put({ key, value: 'x' });
    await Promise.all(Array.from({ length: 120 }, (_, n) => put(`/page/${String(n).padStart(3, '0')}`)));
    const page = await open(`${url}#/keys?prefix=${encodeURIComponent('/page/')}`);
    const position = page.getByRole('region', { name: 'Keys' }).getByRole('status');
    await expectText(position, /^1–50 of 120 at revision/);
    // A later write must not affect the remaining pages.
    await put('/page/055-new');
    await page.getByRole('button', { name: 'Next' }).click();
    await expectText(position, /^51–100 of 120/);
    expect(await rows(page, 'Keys').first().locator('.key').textContent()).toBe('/page/050');
    await page.getByRole('button', { name: 'Next' }).click();
    await expectText(position, /^101–120 of 120/);
    expect(await page.getByRole('button', { name: 'Next' }).isDisabled()).toBe(true);
    await page.getByRole('button', { name: 'Previous' }).click();
    await expectText(position, /^51–100 of 120/);
    await page.getByLabel('Prefix').fill('/page/055');
    await page.getByRole('button', { name: 'Show', exact: true }).click();
    await expectText(position, /^1–2 of 2/);
  });

  test("shows a key's value and history, including versions from before it was deleted and recreated", async () => {
    const { ID: lease } = await client.leaseGrant({ TTL: 600 });
    const key = '/history/\u0000key';
    for (const value of ['first life', 'of it']) await client.put({ key, value });
    await client.deleteRange({ key });
    for (const value of ['{"n":1}', 'two']) await client.put({ key, value });
    await client.put({ key, value: '{"long":12345678901234567890}', lease });
    const page = await open(`${url}#/keys?prefix=${encodeURIComponent('/history/')}`);
    await page.getByRole('button', { name: '/history/\\x00key' }).click();
    const detail = page.getByRole('region', { name: 'Key', exact: true });
    await expectText(detail.locator('pre'), '{\n  "long": 12345678901234567890\n}');
    await expectText(detail.locator('.facts:not(.object)'), /Version3.*left/);
    const history = detail.locator('.history tr');
    await expect
      .poll(() => history.locator('.preview').allTextContents(), SOON)
      .toEqual(['{"long":12345678901234567890}', 'two', '{"n":1}']);
    await history.nth(1).getByRole('button').click();
    await expectText(detail.locator('pre'), /^two$/);
    await detail.getByRole('button', { name: 'Hex' }).click();
    await expectText(detail.locator('pre'), /^00000000 {2}74 77 6f .*two$/);
    await detail.getByRole('button', { name: 'Show earlier generations' }).click();
    await expect
      .poll(() => history.locator('.badge').allTextContents(), SOON)
      .toEqual(['PUT', 'PUT', 'PUT', 'DELETE', 'PUT', 'PUT']);
    await expectText(history.last().locator('.preview'), /^first life$/);
  });

  test('compares two revisions of a key, shows markup as text, and hides Secrets', async () => {
    const markup = '<img src=x onerror=alert(1)></ins><script>alert(2)</script>';
    for (const [replicas, note] of [
      [1, 'plain'],
      [2, 'plain'],
      [2, markup],
    ]) {
      await client.put({ key: '/compared/app', value: JSON.stringify({ replicas, note }) });
      await client.put({
        key: '/compared/secret',
        value: JSON.stringify({ apiVersion: 'v1', kind: 'Secret', data: note }),
      });
    }
    const page = await open(`${url}#/keys?prefix=${encodeURIComponent('/compared/')}`);
    const changes = page.locator('.changes');
    const expectLines = (tag: string, lines: string[]) =>
      expect.poll(() => changes.locator(tag).allTextContents(), SOON).toEqual(lines);
    await page.getByRole('button', { name: '/compared/app' }).click();
    await changes.getByText('Compare revisions').click();
    await expectLines('ins', [`  "note": "${markup}"`]);
    expect(await changes.locator('img, script').count()).toBe(0);
    await changes.getByLabel('Compare from').selectOption({ index: 2 });
    await expectLines('del', ['  "replicas": 1,', '  "note": "plain"']);
    await page.locator('.history tr').nth(1).getByRole('button').click();
    await expectLines('ins', ['  "replicas": 2,']);
    await changes.getByLabel('Compare to').selectOption({ index: 2 });
    await expectText(changes, /The values are equal/);

    await page.getByRole('button', { name: '/compared/secret' }).click();
    await expectText(page.locator('.history .preview').last(), /^Secret$/);
    await changes.getByText('Compare revisions').click();
    await expectText(changes, /Secret values are not compared\.$/);
  });

  test('shows watch events live, and limits the number of rows', async () => {
    const page = await open(`${url}#/watch`);
    const status = page.getByRole('region', { name: 'Events' }).getByRole('status');
    await page.getByLabel('Key').first().fill('/live/');
    await page.getByRole('button', { name: 'Start' }).click();
    await expectText(status, /^Watching: 0 events/);
    await client.put({ key: '/live/a', value: 'now' });
    await client.put({ key: '/dead/a', value: 'not this' });
    await client.deleteRange({ key: '/live/a' });
    await expect.poll(() => rows(page, 'Events').count(), SOON).toBe(2);
    expect(await rows(page, 'Events').first().locator('.badge').textContent()).toBe('DELETE');
    expect(await rows(page, 'Events').last().textContent()).toContain('/live/a3 Bnow');
    const puts = Array.from({ length: 300 }, (_, n) => client.put({ key: `/live/${n}`, value: 'x' }));
    await Promise.all(puts);
    await expectText(status, /^Watching: 302 events.*latest 200/);
    await expect.poll(() => rows(page, 'Events').count(), SOON).toBe(200);
    await page.getByRole('button', { name: 'Stop' }).click();
    await expectText(status, /^Stopped after 302 events/);
  });

  test('describes Kubernetes objects, and never reveals the contents of a Secret', async () => {
    const object = (kind: string, name: string, rest?: Buffer): Buffer => {
      const labels = { app: '<i>web</i>' };
      const annotations = { applied: 'hunter2' };
      const createdSeconds = Date.now() / 1000 - 7300;
      return storedObject({
        apiVersion: 'v1',
        kind,
        name,
        namespace: 'shop',
        labels,
        annotations,
        createdSeconds,
        rest,
      });
    };
    await client.put({ key: '/registry/pods/shop/web-1', value: object('Pod', 'web-1') });
    const secret = { key: '/registry/secrets/shop/db', value: object('Secret', 'db', secretData({ a: 'hunter2' })) };
    await client.put(secret);
    const page = await open(`${url}#/keys?prefix=${encodeURIComponent('/registry/')}&flat=1`);
    const bodies: Promise<string>[] = [];
    page.on('response', (response) => {
      if (/range|objects/.test(response.url())) bodies.push(response.text());
    });
    await expect
      .poll(() => rows(page, 'Keys').locator('.about').allTextContents(), SOON)
      .toEqual(['Pod, 2 h 1 min old', 'Secret, 2 h 1 min old']);
    const detail = page.getByRole('region', { name: 'Key', exact: true });
    await page.getByRole('button', { name: '/web-1' }).click();
    await expectText(
      detail.locator('.object'),
      /KindPod.*API versionv1.*Nameweb-1.*Namespaceshop.*Age2 h.*Labelsapp=<i>web<\/i>/,
    );
    await expectText(detail.locator('.history .preview'), 'v1 Pod');
    expect(await detail.locator('pre').isVisible()).toBe(false);
    await detail.getByRole('button', { name: 'Show the bytes' }).click();
    await expectText(detail.locator('pre'), /^00000000 {2}6b 38 73 00/);

    bodies.length = 0;
    await page.getByRole('button', { name: '/registry/secrets/shop/db' }).click();
    await expectText(detail.locator('.object'), /KindSecret.*Namedb/);
    await expectText(detail.locator('.history .preview'), /^Secret$/);
    expect(await detail.locator('pre, button:text("Show the bytes")').filter({ visible: true }).count()).toBe(0);
    expect(bodies.length).toBeGreaterThan(1);
    const received = (await Promise.all(bodies)).join();
    expect(received).toContain('Secret');
    for (const text of ['hunter2', secret.value.toString('base64').slice(20, 60)]) expect(received).not.toContain(text);

    await page.goto(`${url}#/watch?key=${encodeURIComponent(secret.key)}`);
    await expectText(page.getByRole('region', { name: 'Events' }).getByRole('status'), /^Watching: 0/);
    await client.put(secret);
    await expectText(rows(page, 'Events').first(), /dbSecret$/);
  });

  test('shows keys and values that contain HTML as plain text', async () => {
    const markup = '<img src=x onerror="alert(1)">';
    const script = '<script>document.title = "owned"</script>';
    await client.put({ key: `/markup/${markup}`, value: `${script}${markup}` });
    await client.put({ key: '/markup/x', value: JSON.stringify({ a: script }) });
    const page = await open(`${url}#/keys?prefix=${encodeURIComponent('/markup/')}`);
    await page.getByRole('button', { name: `/markup/${markup}` }).click();
    const detail = page.getByRole('region', { name: 'Key', exact: true });
    await expectText(detail.locator('pre'), script + markup);
    expect(await detail.locator('h2').textContent()).toBe(`/markup/${markup}`);
    await expectText(detail.locator('.history .preview'), script + markup);
    await page.goto(`${url}#/watch?key=${encodeURIComponent(`/markup/${markup}`)}`);
    await expectText(page.getByRole('region', { name: 'Events' }).getByRole('status'), /^Watching: 0/);
    await client.put({ key: `/markup/${markup}`, value: script });
    await expectText(rows(page, 'Events').first(), markup);
    expect(await page.locator('main img, main script').count()).toBe(0);
    expect(await page.title()).toBe('Watch · quorate');
  });

  test('its content security policy blocks page scripts from calling write endpoints, contacting other origins and setting innerHTML', async () => {
    const page = await open(url);
    await rows(page, 'Members').first().waitFor();
    for (const path of ['/v3/kv/put', '/v3/kv/txn', '/v3/maintenance/defragment', 'http://127.0.0.1:1/']) {
      const attempt = `fetch(${JSON.stringify(path)}, { method: 'POST', body: '{"key":"Zm9v"}' }).then(() => 'sent', String)`;
      expect(await page.evaluate(attempt)).toMatch(/^TypeError/);
    }
    ignoreErrors(page, /Content Security Policy/);
    const inline = `(() => { const s = document.createElement('p'); s.innerHTML = '<b>x</b>'; })()`;
    await expect(page.evaluate(inline)).rejects.toThrow(/TrustedHTML/);
    ignoreErrors(page, /TrustedHTML/);
    expect((await client.range({ key: 'foo' })).kvs).toHaveLength(0);
  });

  test('fits a phone screen, and follows the preferred colour scheme', async () => {
    const page = await open(url, { viewport: { width: 360, height: 740 }, colorScheme: 'dark' });
    await rows(page, 'Members').first().waitFor();
    await page.getByRole('region', { name: 'CPU' }).locator('canvas').waitFor();
    for (const hash of ['#/overview', '#/usage', '#/keys', '#/watch']) {
      await page.goto(url + hash);
      expect(await page.evaluate('document.documentElement.scrollWidth')).toBeLessThanOrEqual(360);
    }
    const background = (): Promise<unknown> => page.evaluate('getComputedStyle(document.body).backgroundColor');
    const dark = await background();
    await page.emulateMedia({ colorScheme: 'light' });
    expect(await background()).not.toBe(dark);
  });

  test('shows a revision above 10^9, as after a restore, on one line', async () => {
    const page = await open('about:blank');
    await page.route('**/ui/api/cluster', async (route) => {
      const view = (await (await route.fetch()).json()) as object;
      await route.fulfill({ json: { ...view, revision: 12_000_000_034 } });
    });
    await page.goto(url);
    const revision = page.locator('[data-tile=Revision] strong');
    await expectText(revision, '12,000,000,034');
    const oneLine = (await page.locator('[data-tile=Watchers] strong').boundingBox())?.height;
    for (const width of [1250, 800, 390]) {
      await page.setViewportSize({ width, height: 900 });
      expect((await revision.boundingBox())?.height).toBe(oneLine);
    }
    await page.unrouteAll({ behavior: 'ignoreErrors' });
  });

  test('shows a stopped member as down, and keeps updating the others', async () => {
    const [follower] = await cluster.followers();
    if (follower === undefined) throw new Error('no follower');
    const page = await open(url);
    await follower.server.kill();
    const row = rows(page, 'Members').filter({ hasText: follower.server.endpoint });
    await row.locator('.dot.bad').waitFor();
    await expectText(row.locator('.trouble'), /ECONNREFUSED|no answer|connection|session/i);
    await expectText(page.locator('.health'), '2 of 3 members answer');
    await expectText(row.locator('[data-label=Role]'), 'unreachable');
    await expectText(row.locator('[data-label="Round trip"]'), /^–$/);
  });
});

describe.skipIf(lacks(BROWSER))('the dashboard of two members with TLS, client certificates and users', () => {
  const folder = new CertificateFolder();
  let servers: readonly ServerProcess[] = [];
  let url = '';
  let certificate: BrowserContextOptions = {};
  let client: RawClient;
  let root: AuthClient;

  beforeAll(async () => {
    const authority = await folder.authority('ours');
    const server = await authority.issue('server', { hosts: ['127.0.0.1'] });
    const own = await authority.issue('browser', { hosts: [] });
    const tls = [`--cert-file=${server.certFile}`, `--key-file=${server.keyFile}`, '--client-cert-auth'];
    const flags = [...tls, `--trusted-ca-file=${authority.caFile}`, '--enable-ui', '--bcrypt-cost=4'];
    const peers = [await freePort(), await freePort()].map((port) => `http://127.0.0.1:${port}`);
    const initial = peers.map((peer, i) => `t${i}=${peer}`).join(',');
    servers = await Promise.all(
      peers.map((peer, i) => {
        const place = [`--listen-peer-urls=${peer}`, `--initial-advertise-peer-urls=${peer}`];
        return startQuorate({
          isSecure: true,
          readyTimeoutMs,
          name: `t${i}`,
          flags: [...flags, ...place, `--initial-cluster=${initial}`],
        });
      }),
    );
    const [{ clientUrl, endpoint } = { clientUrl: '', endpoint: '' }] = servers;
    url = `${clientUrl}/ui/`;
    const { certFile: certPath, keyFile: keyPath } = own;
    certificate = { ignoreHTTPSErrors: true, clientCertificates: [{ origin: clientUrl, certPath, keyPath }] };
    const pair = [Buffer.from(own.key), Buffer.from(own.cert)] as const;
    client = new RawClient(endpoint, {}, credentials.createSsl(Buffer.from(authority.cert), ...pair));
    await client.put({ key: '/mine/a', value: 'for ann' });
    await client.put({ key: '/secret/a', value: 'for nobody' });
    const anonymous = new AuthClient(client);
    await anonymous.addUser('root', 'rootpw');
    await anonymous.call('UserGrantRole', { user: 'root', role: 'root' });
    await anonymous.addUser('ann', 'annpw');
    await anonymous.give('ann', 'mine', { permType: 'READ', key: '/mine/', range_end: '/mine0' });
    await anonymous.call('AuthEnable');
    root = await anonymous.login('root', 'rootpw');
  });
  afterAll(async () => {
    client?.close();
    await Promise.all(servers.map((server) => server.stop()));
    folder.remove();
  });

  const unauthorized = /status of 40[013]/;

  test('lets users log in, shows what they may read, and explains what they may not', async () => {
    const page = await open(url, certificate);
    await page.getByLabel('User').fill('ann');
    await page.getByLabel('Password').fill('wrong');
    await page.getByRole('button', { name: 'Log in' }).click();
    await expectText(page.getByRole('alert').last(), 'authentication failed, invalid user ID or password');
    await page.getByLabel('Password').fill('annpw');
    await page.getByRole('button', { name: 'Log in' }).click();
    await expectText(page.locator('.user'), 'ann');
    // The other member requires a client certificate and a user.
    await expect.poll(() => rows(page, 'Members').locator('.dot.good').count(), SOON).toBe(2);

    await page.getByRole('link', { name: 'Keys' }).click();
    await page.getByLabel('Prefix').fill('/mine/');
    await page.getByRole('button', { name: 'Show', exact: true }).click();
    await page.getByRole('button', { name: '/mine/a' }).click();
    await expectText(page.locator('pre'), 'for ann');
    await page.getByLabel('Prefix').fill('/secret/');
    await page.getByRole('button', { name: 'Show', exact: true }).click();
    await expectText(page.getByRole('region', { name: 'Keys' }).getByRole('alert'), 'permission denied');
    expect(await rows(page, 'Keys').count()).toBe(0);

    await page.getByRole('link', { name: 'Usage' }).click();
    await expectText(page.locator('.usage').getByRole('alert'), 'permission denied');
    await page.getByLabel('Prefix', { exact: true }).fill('/mine/');
    await page.getByRole('button', { name: 'Show', exact: true }).click();
    await expect.poll(() => rows(page, 'Prefixes').locator('a').allTextContents(), SOON).toEqual(['/mine/']);
    expect(await page.locator('main').textContent()).not.toContain('/secret/');

    expect(await page.evaluate('JSON.stringify([localStorage, sessionStorage, document.cookie])')).toBe('[{},{},""]');
    await page.getByRole('button', { name: 'Log out' }).click();
    await page.getByLabel('Password').waitFor();
    // The browser itself logs each error response.
    ignoreErrors(page, unauthorized);
  });

  test('returns to the login page when the token is no longer valid', async () => {
    await root.addUser('bob', 'bobpw');
    const page = await open(url, certificate);
    await logIn(page, 'bob');
    await expect.poll(() => rows(page, 'Members').count(), SOON).toBe(2);
    await root.call('UserDelete', { name: 'bob' });
    await page.getByLabel('Password').waitFor();
    ignoreErrors(page, unauthorized);
  });
});

describe.skipIf(lacks(BROWSER))('the dashboard of a store that fills up', () => {
  const widgets = '/registry/example.com/widgets/';
  const markup = '/<img src=x onerror=alert(1)>/';
  let server: ServerProcess;
  let client: RawClient;

  beforeAll(async () => {
    server = await startQuorate({ flags: ['--enable-ui', `--prefix-quota=${widgets}=130keys`], readyTimeoutMs });
    client = new RawClient(server.endpoint);
    const managers = [{ manager: '<b>operator</b>', timeSeconds: 1 }];
    const value = storedObject({ apiVersion: 'example.com/v1', kind: 'Widget', name: 'w', managers });
    const keys = Array.from({ length: 130 }, (_, n) => `${widgets}${n < 120 ? 'shop' : 'test'}/w-${n}`);
    await Promise.all(keys.map((key) => client.put({ key, value })));
    await client.put({ key: `${markup}k`, value: 'x'.repeat(5000) });
    await client.put({ key: '/registry/secrets/shop/db', value: 'k8s:enc:aescbc:v1:key1:\x01\x02' });
    await client.put({ key: '/registry/secrets/shop/packed', value: gzipSync('hunter2') });
  });
  afterAll(async () => {
    client?.close();
    await server?.stop();
  });

  test('the usage tree sorts and expands, and its chart follows a growing prefix', async () => {
    const page = await open(`${server.clientUrl}/ui/#/usage`);
    const tree = page.getByRole('region', { name: 'Prefixes' });
    const names = (): Promise<string[]> => tree.locator('a').allTextContents();
    await expect.poll(names, SOON).toEqual([widgets, markup, '/registry/secrets/']);
    await tree.getByRole('button', { name: 'Keys', exact: true }).click();
    await expect.poll(names, SOON).toEqual([widgets, '/registry/secrets/', markup]);
    await tree.getByRole('button', { name: `Prefixes in ${widgets}` }).click();
    expect(await names()).toEqual([widgets, 'shop/', 'test/', '/registry/secrets/', markup]);
    expect(await tree.locator('[data-label=Keys]').allTextContents()).toEqual(['130', '120', '10', '2', '1']);
    await expectText(rows(page, 'Quotas'), /130 keys130 keysrejects new keys$/);
    await expectText(rows(page, 'Largest keys').first(), `${markup}k`);
    await expectText(rows(page, 'Largest keys').nth(1), /<b>operator<\/b>$/);
    expect(await page.locator('main img, main b').count()).toBe(0);

    const chart = page.getByRole('region', { name: 'Size', exact: true });
    const before = await picture(chart);
    await client.put({ key: `${markup}k`, value: 'x'.repeat(1024 ** 2) });
    await expectText(page.locator('.summary'), `Fastest growing: ${markup}`);
    await expectText(chart.locator('.entry', { hasText: markup }).locator('.value'), '1.05 MB');
    await expect.poll(() => picture(chart), SOON).not.toBe(before);
    await expectText(rows(page, 'Most updated keys'), `${markup}k`);
    await tree.getByRole('link', { name: 'test/' }).click();
    await expectText(page.getByRole('region', { name: 'Keys' }).getByRole('status'), /^1–10 of 10 /);
  });

  test('every page shows an alarm and a full quota at the top', async () => {
    const page = await open(`${server.clientUrl}/ui/#/usage?prefix=${widgets}shop/`);
    await expectText(page.getByRole('region', { name: 'Prefixes' }).locator('[data-label=Keys]'), '120');
    await client.alarm({ action: 'ACTIVATE', alarm: 'NOSPACE', memberID: 7n });
    for (const name of ['Overview', 'Usage', 'Keys', 'Watch']) {
      await page.getByRole('link', { name, exact: true }).click();
      await expectText(page.getByRole('alert').first(), /^Alarm: NOSPACE on 7\..* Quota full: .*widgets\/$/);
    }
    await client.alarm({ action: 'DEACTIVATE', alarm: 'NOSPACE', memberID: 7n });
    await expectText(page.getByRole('alert').first(), /^Quota full/);
  });

  test('the key browser descends by prefix, and labels encrypted and compressed values', async () => {
    const page = await open(`${server.clientUrl}/ui/#/keys`);
    const listed = (): Promise<string[]> => rows(page, 'Keys').locator('.key').allTextContents();
    await expect.poll(listed, SOON).toEqual([`${markup}1 key`, '/registry/132 keys']);
    await page.getByRole('link', { name: '/registry/' }).click();
    await expect.poll(listed, SOON).toEqual(['/registry/example.com/130 keys', '/registry/secrets/2 keys']);
    await page.getByRole('link', { name: '/registry/secrets/' }).click();
    await page.getByRole('link', { name: '/registry/secrets/shop/' }).click();
    const encrypted = 'Encrypted by the API server (aescbc v1, key1)';
    await expect
      .poll(() => rows(page, 'Keys').locator('.about').allTextContents(), SOON)
      .toEqual([encrypted, 'Compressed (gzip)']);
    await page.getByRole('button', { name: '/shop/db' }).click();
    await expectText(page.getByRole('region', { name: 'Key', exact: true }).locator('.object'), encrypted);
    await page.getByRole('navigation', { name: 'Folders' }).getByRole('link', { name: '/registry/' }).click();
    await expect.poll(() => rows(page, 'Keys').count(), SOON).toBe(2);
    await page.getByLabel('Flat list').check();
    await expectText(page.getByRole('region', { name: 'Keys' }).getByRole('status'), /^1–50 of 132 at revision/);
  });
});

describe.skipIf(lacks(BROWSER))('the dashboard of a member that writes a backup', () => {
  test('lists the backup with its revision, and shows the free space of the quota', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'ui-backup-'));
    const backup = [`--backup-to=${pathToFileURL(folder).href}`, '--backup-interval=100ms'];
    const server = await startQuorate({ flags: ['--enable-ui', ...backup], readyTimeoutMs });
    const client = new RawClient(server.endpoint);
    try {
      await client.put({ key: 'a', value: 'b' });
      const written = (): boolean =>
        readdirSync(folder, { recursive: true }).some((name) => String(name).includes('snapshot-'));
      await expect.poll(written, SOON).toBe(true);
      const page = await open(`${server.clientUrl}/ui/`);
      await expect.poll(() => rows(page, 'Backups').count(), SOON).toBe(1);
      await expectText(page.getByRole('region', { name: 'Backups' }).getByRole('status'), /revision \d/);
      await expectText(page.locator('[data-tile=Space]'), /\d [kM]?B[\d.]+ GB free of 2\.15 GB$/);
    } finally {
      await leavePages();
      client.close();
      await server.stop();
      rmSync(folder, { recursive: true, force: true });
    }
  });
});

describe('the dashboard', () => {
  test('is not served unless it is enabled', async () => {
    const server = await startQuorate({ readyTimeoutMs });
    try {
      for (const path of ['/ui', '/ui/', '/ui/app.js', '/ui/api/cluster']) {
        expect(await http(server.clientUrl + path)).toMatchObject({ status: 404 });
      }
    } finally {
      await server.stop();
    }
  });

  test.skipIf(lacks(BROWSER))(
    'without the gRPC gateway, shows members on client and metrics URLs, and its Keys page asks for --enable-grpc-gateway',
    async () => {
      const metrics = `http://127.0.0.1:${await freePort()}`;
      const flags = ['--enable-ui', '--enable-grpc-gateway=false', `--listen-metrics-urls=${metrics}`];
      const server = await startQuorate({ flags, readyTimeoutMs });
      try {
        for (const base of [metrics, server.clientUrl]) {
          const page = await open(`${base}/ui/`);
          await expect.poll(() => rows(page, 'Members').count(), SOON).toBe(1);
          await page.getByRole('link', { name: 'Keys' }).click();
          await expectText(page.locator('.notice'), '--enable-grpc-gateway');
        }
      } finally {
        await leavePages();
        await server.stop();
      }
    },
  );
});

function picture(chart: Locator): Promise<string> {
  return chart.locator('canvas').evaluate((canvas: unknown) => (canvas as { toDataURL(): string }).toDataURL());
}
