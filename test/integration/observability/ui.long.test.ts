/** The dashboard in a real browser: its overview, its content security policy, and what each user sees. */
import type { Route } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { AuthClient } from '../../support/auth-client.ts';
import { BROWSER } from '../../support/browser.ts';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import {
  countWatches,
  expectText,
  expectTexts,
  FAILED_REQUEST,
  follow,
  ignoreErrors,
  logIn,
  open,
  picture,
  press,
  region,
  rows,
  SOON,
  withBrowser,
} from '../../support/dashboard-page.ts';
import { lacks } from '../../support/needs.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { TestCluster } from '../../support/test-cluster.ts';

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

describe.skipIf(lacks(BROWSER))('the dashboard with users', () => {
  let server: ServerProcess;
  let client: RawClient;
  let root: AuthClient;

  beforeAll(async () => {
    server = await startQuorate({ flags: ['--enable-ui'] });
    client = new RawClient(server.endpoint);
    await client.put({ key: '/secret/a', value: 'for nobody' });
    await client.put({ key: '/mine/a', value: 'for ann' });
    const anonymous = new AuthClient(client);
    await anonymous.addUser('ann', 'annpw');
    await anonymous.give('ann', 'mine', { permType: 'READ', key: '/mine/', range_end: '/mine0' });
    await anonymous.enableWithRoot('rootpw');
    root = await anonymous.login('root', 'rootpw');
  });
  afterAll(async () => {
    client?.close();
    await server?.stop();
  });

  test("shows the next user nothing of root's session, not even a stream or a late response", async () => {
    const page = await open(`${server.clientUrl}/ui/`);
    const watches = countWatches(page);
    const goTo = (hash: string): Promise<unknown> => page.evaluate(`location.hash = '${hash}'`);
    const everything = (): Promise<string> =>
      page.evaluate(
        `[location.href, document.body.outerHTML, ...[...document.querySelectorAll('input')].map((input) => input.value)].join()`,
      );
    await logIn(page, 'root');
    await goTo('#/usage?prefix=/secret/');
    await expectText(rows(page, 'Prefixes').first(), '/secret/');
    await goTo('#/keys?prefix=/secret/');
    await page.getByRole('link', { name: '/secret/a' }).click();
    await expectText(page.locator('pre'), 'for nobody');

    // This listing arrives after the logout.
    const held = Promise.withResolvers<Route>();
    await page.route('**/v3/kv/range', held.resolve, { times: 1 });
    await page.getByRole('button', { name: 'Show', exact: true }).click();
    const late = await held.promise;

    await goTo('#/watch?key=/secret/b');
    await expectText(page.getByRole('region', { name: 'Events' }).getByRole('status'), 'Watching');
    await goTo('#/watch?key=/secret/a');
    await expect
      .poll(async () => {
        await client.put({ key: '/secret/a', value: 'for nobody' }, root.options);
        return rows(page, 'Events').count();
      }, SOON)
      .toBeGreaterThan(0);
    expect(await page.getByRole('button', { name: 'Stop' }).count()).toBe(1);
    await expect.poll(watches, SOON).toBe(1);

    await page.getByRole('button', { name: 'Log out' }).click();
    await page.getByLabel('Password').waitFor();
    await expect.poll(watches, SOON).toBe(0);
    expect(await everything()).not.toMatch(/secret|for nobody/);
    await logIn(page, 'ann');
    const kvs = [{ key: btoa('/secret/late'), version: '1' }];
    await late.fulfill({ json: { header: { revision: '3' }, kvs, count: '1' } });
    await client.put({ key: '/secret/a', value: 'for nobody' }, root.options);
    for (const [hash, main] of [
      ['#/watch', 'watch'],
      ['#/keys?rev=invalid', 'keys'],
      ['#/usage', 'usage'],
    ] as const) {
      await goTo(hash);
      await page.locator(`main.${main}`).waitFor();
      expect(await everything(), hash).not.toMatch(/secret|for nobody/);
    }
    ignoreErrors(page, /status of 40[013]/);
  });

  test('begins each tab at the prefix that a user may read, and explains a refusal in plain words', async () => {
    const page = await open(`${server.clientUrl}/ui/#/keys`);
    await logIn(page, 'ann');
    await expectTexts(rows(page, 'Keys').locator('a'), ['/mine/a']);
    await follow(page, 'Usage');
    await expectTexts(rows(page, 'Prefixes').locator('a'), ['/mine/']);
    await follow(page, 'Watch');
    await press(page, 'Start');
    await expectText(region(page, 'Events').getByRole('status'), /^Watching/);
    for (const hash of ['#/keys?prefix=/secret/', '#/usage?prefix=', '#/watch?key=/secret/a']) {
      await page.goto(`${server.clientUrl}/ui/${hash}`);
      await expectText(
        page.locator(`main.${/\w+/.exec(hash)?.[0]}`).getByRole('alert'),
        /^This user has no permission to read these keys\. ?$/,
      );
      expect(await page.locator('.banner').textContent()).not.toContain('permission');
      await page.locator('.readable').getByRole('link', { name: '/mine/' }).click();
      await expect.poll(() => page.getByText('no permission').count(), SOON).toBe(0);
    }
    ignoreErrors(page, /status of 40[013]/);
  });

  test('the login page says that the server cannot be reached only until it is back', async () => {
    const page = await open(`${server.clientUrl}/ui/`);
    await page.getByLabel('User').fill('ann');
    await server.kill();
    await press(page, 'Log in');
    await expectText(page.locator('.login .message'), 'The server cannot be reached.');
    await server.restart();
    await expect.poll(() => page.getByText('cannot be reached').count(), SOON).toBe(0);
    await logIn(page, 'ann');
    ignoreErrors(page, FAILED_REQUEST);
  });
});
