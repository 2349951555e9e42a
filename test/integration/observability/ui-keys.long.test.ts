/** The dashboard's Keys and Watch pages in a real browser, in front of one member. */
import type { Page, Route } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { BROWSER } from '../../support/browser.ts';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import {
  countWatches,
  expectText,
  expectTexts,
  FAILED_REQUEST,
  follow,
  ignoreErrors,
  open,
  press,
  region,
  rows,
  SOON,
  withBrowser,
} from '../../support/dashboard-page.ts';
import { secretData, storedObject } from '../../support/kubernetes-values.ts';
import { lacks } from '../../support/needs.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import type { ServerProcess } from '../../support/server-process.ts';

withBundleForFile();
withBrowser();

let server: ServerProcess;
let client: RawClient;
let url = '';

beforeAll(async () => {
  if (lacks(BROWSER)) return;
  server = await startQuorate({ flags: ['--enable-ui'] });
  client = new RawClient(server.endpoint);
  url = `${server.clientUrl}/ui/`;
  await Promise.all(Array.from({ length: 120 }, (_, n) => put(`/many/keys/${String(n).padStart(3, '0')}`, 'x')));
});
afterAll(async () => {
  client?.close();
  await server?.stop();
});

/** Returns the revision. */
async function put(key: string, value: string | Buffer): Promise<number> {
  return Number((await client.put({ key, value })).header.revision);
}

const statusOf = (page: Page, name: string) => region(page, name).getByRole('status');
const previews = (page: Page) => page.locator('.preview');
const focused = (page: Page) => page.locator(':focus');

describe.skipIf(lacks(BROWSER))('keys and their events', () => {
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
    await page.getByRole('link', { name: '/history/\\x00key' }).click();
    const detail = page.getByRole('region', { name: 'Key', exact: true });
    await expectText(detail.locator('pre'), '{\n  "long": 12345678901234567890\n}');
    await expectText(detail.locator('.facts:not(.object)'), /Version3.*left/);
    const history = detail.locator('.history tr');
    await expect
      .poll(() => history.locator('.preview').allTextContents(), SOON)
      .toEqual(['{"long":12345678901234567890}', 'two', '{"n":1}']);
    await history.nth(1).getByRole('link').click();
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
    await page.getByRole('link', { name: '/compared/app' }).click();
    await changes.getByText('Compare revisions').click();
    await expectLines('ins', [`  "note": "${markup}"`]);
    expect(await changes.locator('img, script').count()).toBe(0);
    await changes.getByLabel('Compare from').selectOption({ index: 2 });
    await expectLines('del', ['  "replicas": 1,', '  "note": "plain"']);
    await page.locator('.history tr').nth(1).getByRole('link').click();
    await expectLines('ins', ['  "replicas": 2,']);
    await changes.getByLabel('Compare to').selectOption({ index: 2 });
    await expectText(changes, /The values are equal/);

    await page.getByRole('link', { name: '/compared/secret' }).click();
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
    await page.getByRole('link', { name: '/web-1' }).click();
    await expectText(
      detail.locator('.object'),
      /KindPod.*API versionv1.*Nameweb-1.*Namespaceshop.*Age2 h.*Labelsapp=<i>web<\/i>/,
    );
    await expectText(detail.locator('.history .preview'), 'v1 Pod');
    expect(await detail.locator('pre').isVisible()).toBe(false);
    await detail.getByRole('button', { name: 'Show the bytes' }).click();
    await expectText(detail.locator('pre'), /^00000000 {2}6b 38 73 00/);

    bodies.length = 0;
    await page.getByRole('link', { name: '/registry/secrets/shop/db' }).click();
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
    await page.getByRole('link', { name: `/markup/${markup}` }).click();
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
});

describe.skipIf(lacks(BROWSER))('the Keys page', () => {
  test('opens a key at the typed revision, written as the page prints it, and says if there is no such key', async () => {
    await Promise.all(Array.from({ length: 1000 }, () => put('/filler', 'x')));
    const revision = await put('/typed', 'then');
    await put('/typed', 'now');
    const page = await open(`${url}#/keys?prefix=/typed&rev=${revision - 1}`);
    await expectText(statusOf(page, 'Keys'), 'No keys');
    await page.getByLabel('At revision').fill(revision.toLocaleString('en-US'));
    await press(page, 'Open key');
    await expectText(page.locator('pre'), /^then$/);
    await page.getByLabel('Prefix').fill('/registry/secrets/mistyped');
    await press(page, 'Open key');
    await expectText(statusOf(page, 'Key'), 'There is no such key at this revision.');
    expect(await region(page, 'Key').innerText()).not.toContain('Secret values');
  });

  test('offers more of a long earlier generation until it has listed all, also after a network cut', async () => {
    await Promise.all(Array.from({ length: 150 }, () => put('/long', 'old')));
    await client.deleteRange({ key: '/long' });
    await Promise.all(Array.from({ length: 12 }, () => put('/long', 'new')));
    const page = await open(`${url}#/keys?prefix=/long&key=/long`);
    const expectVersions = (count: number) => expect.poll(() => previews(page).count(), SOON).toBe(count);
    await expectVersions(11);
    await page.route('**/v3/kv/range', (route) => route.abort(), { times: 1 });
    await press(page, 'Older versions');
    await expectText(region(page, 'Key').getByRole('alert'), 'The server cannot be reached.');
    await press(page, 'Older versions');
    await press(page, 'Show earlier generations');
    await expectVersions(112);
    await press(page, 'Older versions');
    await expectVersions(163);
    await expectText(region(page, 'Key'), 'No older versions');
    ignoreErrors(page, FAILED_REQUEST);
  });

  test('tells a deletion from an empty value', async () => {
    const from = await put('/empty', '');
    await client.deleteRange({ key: '/empty' });
    await put('/empty', '');
    const page = await open(`${url}#/keys?prefix=/empty&key=/empty&from=${from}&to=${from + 1}`);
    await expectText(page.locator('.changes .note'), /^The key was deleted\.$/);
    await press(page, 'Show earlier generations');
    await page.getByLabel('Compare from').selectOption(String(from + 2));
    await page.getByLabel('Compare to').selectOption(String(from));
    await expectText(page.locator('.changes .note'), /^The values are equal\.$/);
  });

  test('restores the page, the open key, its version and the comparison after a reload and after Back', async () => {
    const key = '/many/keys/060';
    for (const value of ['second', 'third']) await put(key, value);
    const page = await open(`${url}#/keys?prefix=/many/keys/`);
    await press(page, 'Next');
    await follow(page, key);
    await page.locator('.history a').nth(1).click();
    await press(page, 'Compare revisions');
    const expectView = async (): Promise<void> => {
      await expectText(statusOf(page, 'Keys'), /^51–100 of 120/);
      await expectTexts(page.locator('pre, del, ins'), ['second', 'x', 'second']);
    };
    await expectView();
    await page.reload();
    await expectView();
    await follow(page, 'Overview');
    await page.goBack();
    await expectView();
  });

  test('shows no old rows while a search loads, and cancels a search that another one replaces', async () => {
    const page = await open(`${url}#/keys?prefix=/many/keys/`);
    await rows(page, 'Keys').first().waitFor();
    const held = Promise.withResolvers<Route>();
    await page.route('**/v3/kv/range', held.resolve, { times: 1 });
    await page.getByLabel('Prefix').fill('/many/keys/00');
    await press(page, 'Show');
    const late = await held.promise;
    await expectText(statusOf(page, 'Keys'), 'Loading');
    expect(await rows(page, 'Keys').count()).toBe(0);
    await page.getByLabel('Prefix').fill('/many/keys/119');
    await press(page, 'Show');
    await expectText(statusOf(page, 'Keys'), /^1–1 of 1 /);
    await expect.poll(() => late.request().failure()?.errorText, SOON).toBe('net::ERR_ABORTED');
  });

  test('pages on after a compaction, but does not replace a revision that the user asked for', async () => {
    const page = await open(`${url}#/keys?prefix=/many/keys/`);
    await press(page, 'Next');
    await expectText(statusOf(page, 'Keys'), /^51–100 of 120/);
    await client.compact({ revision: await put('/filler', 'x') });
    await press(page, 'Next');
    await expectText(statusOf(page, 'Keys'), /^101–120 of 120 .* was compacted/);
    await press(page, 'Previous');
    await expectText(statusOf(page, 'Keys'), /^51–100 of 120 at revision [\d,]+$/);
    await page.getByLabel('At revision').fill('2');
    await press(page, 'Show');
    await expectText(region(page, 'Keys').getByRole('alert'), /^This revision has been compacted\./);
    ignoreErrors(page, FAILED_REQUEST);
  });

  test('keeps the keyboard focus on Next, after a folder and after a refresh, and moves it to an opened key and back', async () => {
    const page = await open(`${url}#/keys?prefix=/many/`);
    await page.getByRole('link', { name: '/many/keys/' }).press('Enter');
    await expectText(statusOf(page, 'Keys'), /^1–50 /);
    expect(await focused(page).getAttribute('aria-label')).toBe('Keys');
    await page.getByRole('button', { name: 'Next' }).focus();
    for (const position of [/^51–100 /, /^101–120 /]) {
      await page.keyboard.press('Enter');
      await expectText(statusOf(page, 'Keys'), position);
      expect(await focused(page).textContent()).toBe('Next');
    }
    await page.keyboard.press('Tab');
    await page.keyboard.press('Enter');
    await expectText(page.locator('pre'), 'x');
    await page.keyboard.press('Tab');
    expect(await focused(page).textContent()).toBe('Watch');
    await page.keyboard.press('Escape');
    await expectText(focused(page), /^\/many\/keys\/100$/);
    await page.getByLabel('Prefix').press('Enter');
    await expectText(statusOf(page, 'Keys'), /^1–50 /);
    expect(await focused(page).getAttribute('name')).toBe('prefix');
  });

  test('cuts a preview between characters, and opens a binary counter as bytes', async () => {
    await put('/forms', `a${'Привет'.repeat(30)}`);
    await put('/forms', `a${'日本語'.repeat(30)}`);
    await put('/forms', Buffer.from([0, 0, 0, 0, 0, 0, 0, 42]));
    const page = await open(`${url}#/keys?prefix=/forms&key=/forms`);
    await expectText(page.locator('pre'), /^00000000 {2}(00 ){7}2a/);
    await expectText(previews(page).nth(1), /^a[日本語]{39}$/);
    await expectText(previews(page).nth(2), /^a[Привет]{59}$/);
  });

  test("at 390 pixels, shows an opened key on the first screen, and an event's value at full width", async () => {
    const page = await open(`${url}#/keys?prefix=/many/keys/`);
    await page.setViewportSize({ width: 390, height: 800 });
    await follow(page, '/many/keys/040');
    const box = await page.locator('pre').boundingBox();
    expect(box?.y).toBeGreaterThan(0);
    expect(box?.y).toBeLessThan(600);
    await region(page, 'Key').getByRole('link', { name: 'Watch' }).click();
    await expectText(statusOf(page, 'Events'), /^Watching/);
    await put('/many/keys/040', 'a value of some length');
    expect((await rows(page, 'Events').locator('.preview').boundingBox())?.width).toBeGreaterThan(300);
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(390);
  });
});

describe.skipIf(lacks(BROWSER))('the Watch page', () => {
  async function watching(query: string): Promise<Page> {
    const page = await open(`${url}#/watch?${query}`);
    await expectText(statusOf(page, 'Events'), /^Watching/);
    return page;
  }

  test('runs one watch, that of its address, which Enter in the key field changes', async () => {
    const page = await open(`${url}#/watch`);
    const watches = countWatches(page);
    const expectOnly = async (key: string): Promise<void> => {
      await expectText(statusOf(page, 'Events'), /^Watching: 0 events/);
      for (const each of ['/one/a', '/one/b', '/one/c']) await put(each, each);
      await expectTexts(previews(page), [key]);
      await expectText(statusOf(page, 'Events'), /^Watching: 1 event,/);
      await expect.poll(watches, SOON).toBe(1);
      expect(page.url()).toContain(`key=${key}`);
    };
    for (const key of ['/one/a', '/one/b']) {
      await page.getByLabel('Key', { exact: true }).fill(key);
      await page.keyboard.press('Enter');
      await expectOnly(key);
    }
    await page.goto(`${url}#/watch?key=/one/c`);
    await expectOnly('/one/c');
    await follow(page, 'Overview');
    await expect.poll(watches, SOON).toBe(0);
  });

  test('misses no event over a visit to the Overview, a stop and a reload, and reports a compaction', async () => {
    const page = await watching('key=/resumed/&prefix=1');
    await put('/resumed/a', '1');
    await expectTexts(previews(page), ['1']);
    await follow(page, 'Overview');
    await put('/resumed/a', '2');
    await follow(page, 'Watch');
    await expectTexts(previews(page), ['2', '1']);
    await press(page, 'Stop');
    await put('/resumed/a', '3');
    await press(page, 'Start');
    await expectTexts(previews(page), ['3', '2', '1']);
    await page.reload();
    await expectTexts(previews(page), ['3', '2', '1']);

    await press(page, 'Stop');
    const lost = await put('/resumed/a', 'lost');
    await client.compact({ revision: await put('/resumed/a', '4') });
    await press(page, 'Resume');
    await expectTexts(previews(page), ['4', '3', '2', '1']);
    await expectText(
      region(page, 'Events').getByRole('alert'),
      `History was compacted: events up to revision ${lost.toLocaleString('en-US')}`,
    );
    await press(page, 'Clear');
    await put('/resumed/a', '5');
    await expectTexts(previews(page), ['5']);
  });

  test("starts now from a key's Watch button, whatever revision an earlier watch began at", async () => {
    const page = await watching(`key=/button&from=${await put('/button', 'past')}`);
    await expectTexts(previews(page), ['past']);
    await page.goto(`${url}#/keys?prefix=/button&key=/button`);
    await region(page, 'Key').getByRole('link', { name: 'Watch' }).click();
    await expectText(statusOf(page, 'Events'), /^Watching/);
    await put('/button', 'next');
    await expectTexts(previews(page), ['next']);
    expect(await page.getByLabel('From revision').inputValue()).toBe('');
  });

  test('resumes after its member restarts, with the events that it missed', async () => {
    const page = await watching('key=/restart');
    await put('/restart', 'before');
    await expectTexts(previews(page), ['before']);
    await page.route('**/v3/watch', (route) => route.abort());
    await server.kill();
    await expectText(statusOf(page, 'Events'), /^Reconnecting, to resume at revision/);
    await server.restart();
    await client.ready();
    await put('/restart', 'missed');
    await page.unrouteAll();
    await expectTexts(previews(page), ['missed', 'before']);
    await expectText(statusOf(page, 'Events'), /^Watching: 2 events/);
    ignoreErrors(page, FAILED_REQUEST);
  });
});
