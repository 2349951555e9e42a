/** A real browser for tests: Debian's chromium, driven by playwright-core. */
import { existsSync } from 'node:fs';
import { chromium, type Browser } from 'playwright-core';

const CHROMIUM = process.env['CHROMIUM'] ?? '/usr/bin/chromium';

export const NO_BROWSER = `there is no ${CHROMIUM} (apt-get install chromium)`;

/** Always true on CI, where a missing browser must fail the tests instead of skipping them. */
export function hasBrowser(): boolean {
  return process.env['CI'] === 'true' || existsSync(CHROMIUM);
}

export function launchBrowser(): Promise<Browser> {
  return chromium.launch({
    executablePath: CHROMIUM,
    timeout: 90_000,
    // Containers run tests as root, have a small /dev/shm and no graphics card.
    args: ['--no-sandbox', '--disable-dev-shm-usage', '--disable-gpu', '--hide-scrollbars'],
    chromiumSandbox: false,
  });
}
