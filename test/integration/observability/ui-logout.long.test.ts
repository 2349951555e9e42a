/** Two users of the dashboard, one after the other in the same browser tab. */
import type { Page, Request, Route } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { AuthClient } from '../../support/auth-client.ts';
import { BROWSER } from '../../support/browser.ts';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { expectText, ignoreErrors, logIn, open, rows, SOON, withBrowser } from '../../support/dashboard-page.ts';
import { lacks } from '../../support/needs.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import type { ServerProcess } from '../../support/server-process.ts';

withBundleForFile();
withBrowser();

describe.skipIf(lacks(BROWSER))('a logout from the dashboard', { timeout: 120_000 }, () => {
  let server: ServerProcess;
  let client: RawClient;
  let root: AuthClient;

  beforeAll(async () => {
    server = await startQuorate({ flags: ['--enable-ui'] });
    client = new RawClient(server.endpoint);
    await client.put({ key: '/secret/a', value: 'for nobody' });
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

  /** Records the page's streams that are open, and returns a function that counts them. */
  function countWatches(page: Page): () => number {
    const streams = new Set<Request>();
    page.on('request', (request) => request.url().endsWith('/v3/watch') && streams.add(request));
    page.on('requestfailed', (request) => streams.delete(request));
    page.on('requestfinished', (request) => streams.delete(request));
    return () => streams.size;
  }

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
    await page.getByRole('button', { name: '/secret/a' }).click();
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
    expect(watches()).toBe(1);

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
});
