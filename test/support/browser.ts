/** A real browser for tests: Debian's chromium, driven by playwright-core. */
import { existsSync } from 'node:fs';
import { chromium, type Browser } from 'playwright-core';
import { findProgram } from './find-program.ts';
import { need, type Need } from './needs.ts';

const CHROMIUM = process.env['CHROMIUM'] ?? findProgram('chromium') ?? '/usr/bin/chromium';

export const BROWSER: Need = need('chromium on the PATH, or its path in CHROMIUM', () => existsSync(CHROMIUM));

export function launchBrowser(args: readonly string[] = []): Promise<Browser> {
  return chromium.launch({
    executablePath: CHROMIUM,
    timeout: 90_000,
    // Containers run tests as root, have a small /dev/shm and no graphics card.
    args: ['--no-sandbox', '--disable-dev-shm-usage', '--disable-gpu', '--hide-scrollbars', ...args],
    chromiumSandbox: false,
  });
}
