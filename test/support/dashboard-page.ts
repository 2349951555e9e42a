/** The dashboard's pages in a real browser. */
import type { Browser, BrowserContextOptions, Locator, Page, Request } from 'playwright-core';
import { afterAll, afterEach, beforeAll, expect } from 'vitest';
import { BROWSER, launchBrowser } from './browser.ts';
import { lacks } from './needs.ts';

/** Allows for a few of the page's polls on a machine that is busy with other tests. */
export const SOON = { timeout: 30_000 };

const DESKTOP = { width: 1280, height: 900 };

/** The browser itself logs each request that fails. */
export const FAILED_REQUEST = /^Failed to load resource/;

let browser: Browser;
/** Serves the first plain open() of each test, because a new context costs more than most tests do. */
let shared: Page | undefined;
let opened: { readonly page: Page; readonly complaints: string[]; readonly ignored: RegExp[] }[] = [];

/** Runs a browser for the tests of the calling file. */
export function withBrowser(): void {
  beforeAll(async () => {
    if (!lacks(BROWSER)) browser = await launchBrowser();
  });
  afterAll(async () => browser?.close());

  // In every test, no page may log an error, including violations of its content security policy.
  afterEach(async () => {
    const complaints = opened.flatMap((one) =>
      one.complaints.filter((text) => !one.ignored.some((pattern) => pattern.test(text))),
    );
    await Promise.all(opened.map(({ page }) => (page === shared ? reset(page) : page.context().close())));
    opened = [];
    expect(complaints).toEqual([]);
  });
}

async function reset(page: Page): Promise<void> {
  await page.removeAllListeners(undefined, { behavior: 'ignoreErrors' });
  await page.unrouteAll({ behavior: 'ignoreErrors' });
  await page.goto('about:blank');
  await page.setViewportSize(DESKTOP);
}

/** With `options`, the page gets a context of its own. */
export async function open(url: string, options?: BrowserContextOptions): Promise<Page> {
  const isShared = options === undefined && opened.length === 0;
  const page = (isShared && shared) || (await browser.newPage({ viewport: DESKTOP, ...options }));
  if (isShared) shared = page;
  page.setDefaultTimeout(SOON.timeout);
  const complaints: string[] = [];
  page.on('console', (message) => {
    if (['error', 'warning'].includes(message.type())) complaints.push(message.text());
  });
  page.on('pageerror', (error) => complaints.push(String(error)));
  page.on('dialog', (dialog) => {
    complaints.push(`dialog ${dialog.message()}`);
    void dialog.dismiss();
  });
  opened.push({ page, complaints, ignored: [] });
  await page.goto(url);
  return page;
}

/** Call before a server stops, or the pages log their failing polls. */
export async function leavePages(): Promise<void> {
  await Promise.all(opened.map(({ page }) => page.goto('about:blank')));
}

/** Ignores the page's errors that match the pattern, from now on too. There must have been one. */
export function ignoreErrors(page: Page, pattern: RegExp): void {
  const { complaints, ignored } = opened.find((other) => other.page === page)!;
  expect(complaints).toContainEqual(expect.stringMatching(pattern));
  ignored.push(pattern);
}

export function region(page: Page, name: string): Locator {
  return page.getByRole('region', { name, exact: true });
}

export function rows(page: Page, place: string): Locator {
  return region(page, place).locator('tbody tr');
}

export function press(page: Page, name: string): Promise<void> {
  return page.getByRole('button', { name, exact: true }).click();
}

export function follow(page: Page, name: string): Promise<void> {
  return page.getByRole('link', { name, exact: true }).click();
}

/** Waits for the texts of all elements that `locator` matches. */
export async function expectTexts(locator: Locator, expected: readonly string[]): Promise<void> {
  await expect.poll(() => locator.allTextContents(), SOON).toEqual(expected);
}

/** Records the page's watch streams that are open, and returns a function that counts them. */
export function countWatches(page: Page): () => number {
  const streams = new Set<Request>();
  page.on('request', (request) => request.url().endsWith('/v3/watch') && streams.add(request));
  page.on('requestfailed', (request) => streams.delete(request));
  page.on('requestfinished', (request) => streams.delete(request));
  return () => streams.size;
}

/** Waits for the text that `locator` shows. */
export async function expectText(locator: Locator, expected: string | RegExp): Promise<void> {
  await expect.poll(() => locator.textContent(), SOON).toMatch(expected);
}

export async function logIn(page: Page, user: string): Promise<void> {
  await page.getByLabel('User').fill(user);
  await page.getByLabel('Password').fill(`${user}pw`);
  await page.getByRole('button', { name: 'Log in' }).click();
  await expectText(page.locator('.user'), user);
}

/** What a chart has drawn. */
export function picture(chart: Locator): Promise<string> {
  return chart.locator('canvas').evaluate((canvas: unknown) => (canvas as { toDataURL(): string }).toDataURL());
}
