/** The dashboard's pages in a real browser. */
import type { Browser, BrowserContextOptions, Locator, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, expect } from 'vitest';
import { BROWSER, launchBrowser } from './browser.ts';
import { lacks } from './needs.ts';

/** Allows for a few of the page's polls on a machine that is busy with other tests. */
export const SOON = { timeout: 30_000 };

let browser: Browser;
let opened: { readonly page: Page; readonly complaints: string[] }[] = [];

/** Runs a browser for the tests of the calling file. */
export function withBrowser(): void {
  beforeAll(async () => {
    if (!lacks(BROWSER)) browser = await launchBrowser();
  });
  afterAll(async () => browser?.close());

  // In every test, no page may log an error, including violations of its content security policy.
  afterEach(async () => {
    const complaints = opened.flatMap((one) => one.complaints);
    await Promise.all(opened.map(({ page }) => page.context().close()));
    opened = [];
    expect(complaints).toEqual([]);
  });
}

export async function open(url: string, options: BrowserContextOptions = {}): Promise<Page> {
  const context = await browser.newContext({ viewport: { width: 1280, height: 900 }, ...options });
  context.setDefaultTimeout(SOON.timeout);
  const page = await context.newPage();
  const complaints: string[] = [];
  page.on('console', (message) => {
    if (['error', 'warning'].includes(message.type())) complaints.push(message.text());
  });
  page.on('pageerror', (error) => complaints.push(String(error)));
  page.on('dialog', (dialog) => {
    complaints.push(`dialog ${dialog.message()}`);
    void dialog.dismiss();
  });
  opened.push({ page, complaints });
  await page.goto(url);
  return page;
}

/** Call before a server stops, or the pages log their failing polls. */
export async function leavePages(): Promise<void> {
  await Promise.all(opened.map(({ page }) => page.goto('about:blank')));
}

/** Ignores the page's errors that match the pattern. */
export function ignoreErrors(page: Page, pattern: RegExp): void {
  const complaints = opened.find((other) => other.page === page)?.complaints ?? [];
  const rest = complaints.filter((complaint) => !pattern.test(complaint));
  expect(rest.length).toBeLessThan(complaints.length);
  complaints.splice(0, complaints.length, ...rest);
}

export function rows(page: Page, place: string): Locator {
  return page.getByRole('region', { name: place, exact: true }).locator('tbody tr');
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
