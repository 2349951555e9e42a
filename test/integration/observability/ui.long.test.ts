/** The dashboard in a real browser, in front of real members. */
import { gzipSync } from 'node:zlib';
import type { Locator } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { BROWSER } from '../../support/browser.ts';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import {
  expectText,
  press,
  ignoreErrors,
  leavePages,
  open,
  rows,
  SOON,
  withBrowser,
} from '../../support/dashboard-page.ts';
import { freePort } from '../../support/free-port.ts';
import { http } from '../../support/http.ts';
import { storedObject } from '../../support/kubernetes-values.ts';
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
    await expectText(page.locator('.health'), '3 of 3 members up');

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
    const expanded = [widgets, 'shop/', 'test/', '/registry/secrets/', markup];
    await expect.poll(names, SOON).toEqual(expanded);
    await page.reload();
    await expect.poll(names, SOON).toEqual(expanded);
    expect(await tree.locator('[data-label=Keys]').allTextContents()).toEqual(['130', '120', '10', '2', '1']);
    await expectText(rows(page, 'Quotas'), /130 keys130 keysrejects new keys$/);
    await expectText(rows(page, 'Largest keys').first(), `${markup}k`);
    await expectText(rows(page, 'Largest keys').nth(1), /<b>operator<\/b>$/);
    expect(await page.locator('main img, main b').count()).toBe(0);

    const chart = page.getByRole('region', { name: 'Size', exact: true });
    const before = await picture(chart);
    // The refresh moves this row, which must keep the focus.
    await press(page, 'Size');
    await expect.poll(names, SOON).toEqual([widgets, 'shop/', 'test/', markup, '/registry/secrets/']);
    await tree.getByRole('link', { name: markup }).focus();
    await client.put({ key: `${markup}k`, value: 'x'.repeat(1024 ** 2) });
    await expectText(page.locator('.summary'), `Fastest growing: ${markup}`);
    await expectText(chart.locator('.entry', { hasText: markup }).locator('.value'), '1.05 MB');
    await expect.poll(() => picture(chart), SOON).not.toBe(before);
    await expectText(rows(page, 'Most updated keys'), `${markup}k`);
    expect([(await names())[0], await page.locator(':focus').textContent()]).toEqual([markup, markup]);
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
    await page.getByRole('link', { name: '/shop/db' }).click();
    await expectText(page.getByRole('region', { name: 'Key', exact: true }).locator('.object'), encrypted);
    await page.getByRole('navigation', { name: 'Folders' }).getByRole('link', { name: '/registry/' }).click();
    await expect.poll(() => rows(page, 'Keys').count(), SOON).toBe(2);
    await page.getByLabel('Flat list').check();
    await expectText(page.getByRole('region', { name: 'Keys' }).getByRole('status'), /^1–50 of 132 at revision/);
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
