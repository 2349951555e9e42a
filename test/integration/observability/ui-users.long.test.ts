/** The dashboard's users: what one with a single prefix sees, and what a logout leaves for the next. */
import type { Route } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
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

withBundleForFile();
withBrowser();

describe.skipIf(lacks(BROWSER))('the dashboard with users', { timeout: 120_000 }, () => {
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
      expect(await page.locator('.banner').textContent()).toBe('');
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
