/**
 * The pictures of the dashboard, taken in a headless browser: three members under load (docs/ui.md), and one member that a
 * custom resource floods (docs/full-store.md). `--only=cluster` or `--only=flood` takes one set. The flood also prints the report
 * of `quorate usage` that stands above its picture.
 * `node scripts/ui-screenshot.ts [--seconds=150] [--out=docs] [--all]`; with --all in the dark and on a phone too.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import type { Page } from 'playwright-core';
import { launchBrowser } from '../test/support/browser.ts';
import { storedObject } from '../test/support/kubernetes-values.ts';
import { withBundle } from '../test/support/quorate-process.ts';
import type { RawClient } from '../test/support/raw-client.ts';
import { quorateOutput } from '../test/support/run-subcommand.ts';
import { TestCluster } from '../test/support/test-cluster.ts';

const { values } = parseArgs({
  options: { seconds: { type: 'string' }, out: { type: 'string' }, all: { type: 'boolean' }, only: { type: 'string' } },
});
const seconds = Number(values.seconds ?? '150');
const out = values.out ?? join(import.meta.dirname, '..', 'docs');

const startedSeconds = Date.now() / 1000;
let isOver = false;

await withBundle(async () => {
  if (values.only !== 'flood') await shootCluster();
  if (values.only !== 'cluster') await shootFlood();
});

/** `take` resolves to its load, which runs until the pictures are taken. */
async function withDashboard(
  cluster: TestCluster,
  take: (page: Page) => Promise<readonly Promise<void>[]>,
): Promise<void> {
  isOver = false;
  const browser = await launchBrowser();
  try {
    const load = await take(await browser.newPage({ viewport: { width: 1280, height: 800 }, deviceScaleFactor: 1.5 }));
    isOver = true;
    await Promise.all(load);
  } finally {
    isOver = true;
    await browser.close();
    await cluster.stop();
  }
}

async function shootCluster(): Promise<void> {
  const backup = mkdtempSync(join(tmpdir(), 'ui-screenshot-'));
  const cluster = await TestCluster.start(
    ['quorate', 'quorate', 'quorate'],
    ['--enable-ui', `--backup-to=${pathToFileURL(backup).href}`],
  );
  await withDashboard(cluster, async (page) => {
    const leader = await cluster.leader();
    const load = cluster.members.flatMap(({ client }, i) =>
      [1, 2].flatMap(() => [writer(client, i), reader(client, i)]),
    );
    await watcher(leader.client);
    const url = `${leader.server.clientUrl}/ui/`;
    await page.goto(url);
    await sleep(seconds * 1000);
    await shoot(page, 'ui.png', 'light');
    if (values.all === true) {
      await shoot(page, 'ui-dark.png', 'dark');
      await page.setViewportSize({ width: 390, height: 800 });
      await sleep(2500);
      await shoot(page, 'ui-phone.png', 'light');
    }
    await page.setViewportSize({ width: 1280, height: 800 });
    await page.goto(`${url}#/keys?prefix=${encodeURIComponent('/registry/pods/shop-0/')}`);
    await page.getByRole('link', { name: '/web-0' }).first().click();
    await page.locator('.history tr').nth(1).waitFor();
    await shoot(page, 'ui-keys.png', 'dark', false);
    return load;
  }).finally(() => rmSync(backup, { recursive: true, force: true }));
}

async function shootFlood(): Promise<void> {
  const cluster = await TestCluster.start(['quorate'], ['--enable-ui', '--prefix-quota=/registry/events/=256MiB']);
  await withDashboard(cluster, async (page) => {
    const { client, server } = await cluster.leader();
    const load = [0, 1, 2].map((number) => writer(client, number));
    await page.goto(`${server.clientUrl}/ui/#/usage`);
    await sleep(seconds * 500);
    load.push(flooder(client));
    await sleep(seconds * 500);
    await page.getByRole('button', { name: 'Prefixes in /registry/example.com/reports/' }).click();
    await page.mouse.move(0, 0);
    await shoot(page, 'ui-usage.png', 'light');
    console.log(
      await quorateOutput('usage', `--endpoints=${server.endpoint}`, '--prefixes=2', '--children=1', '--keys=0'),
    );
    return load;
  });
}

/** A controller that creates a report on each reconciliation, and deletes none. */
async function flooder(client: RawClient): Promise<void> {
  const metadata = { managedFields: [{ manager: 'report-operator' }] };
  for (let n = 0; !isOver; n++) {
    const value = JSON.stringify({
      apiVersion: 'example.com/v1',
      kind: 'Report',
      metadata,
      spec: 'x'.repeat(16_000 + (n % 997)),
    });
    await client.put({ key: `/registry/example.com/reports/${n % 9 === 0 ? 'staging' : 'scanner'}/r${n}`, value });
    await sleep(2);
  }
}

async function shoot(page: Page, file: string, colorScheme: 'light' | 'dark', fullPage = true): Promise<void> {
  await page.emulateMedia({ colorScheme });
  await sleep(300);
  await page.screenshot({ path: join(out, file), fullPage });
}

/** Varies the load over time. */
function pauseMs(number: number): number {
  const wave = Math.sin(Date.now() / 1000 / (9 + 4 * number)) + Math.sin(Date.now() / 1000 / 31);
  return 4 + 5 * (1 + wave / 2) * Math.random();
}

async function writer(client: RawClient, number: number): Promise<void> {
  const { ID } = await client.leaseGrant({ TTL: 3600 });
  for (let n = 0; !isOver; n++) {
    const [name, namespace] = [`web-${n % 400}`, `shop-${number}`];
    const labels = { app: 'web', 'pod-template-hash': '6d4cf56db6', 'topology.kubernetes.io/zone': `zone-${n % 3}` };
    const createdSeconds = Math.floor(startedSeconds - 977 * (1 + (n % 400)));
    // Vary the length, as a pod's status does.
    const rest = Buffer.from([0x1a, 100 + (n % 20), ...new Uint8Array(100 + (n % 20))]);
    const managers = [{ manager: 'kubelet', timeSeconds: createdSeconds }];
    const value = storedObject({
      apiVersion: 'v1',
      kind: 'Pod',
      name,
      namespace,
      labels,
      createdSeconds,
      managers,
      rest,
    });
    const key = `/registry/pods/${namespace}/${name}`;
    const puts = Array.from({ length: 1 + (n % 4) }, () => client.put({ key, value }));
    if (n % 5 === 0) puts.push(client.put({ key: `/registry/leases/node-${n % 40}`, value: String(n), lease: ID }));
    await Promise.all(puts);
    if (n % 7 === 0) {
      const success = [{ request_put: { key: `/registry/events/${number}/${n % 900}`, value } }];
      await client.txn({ compare: [], success, failure: [] });
    }
    await sleep(pauseMs(number));
  }
}

async function reader(client: RawClient, number: number): Promise<void> {
  for (let n = 0; !isOver; n++) {
    const keys = Array.from({ length: 6 }, (_, i) => `/registry/pods/shop-${number}/web-${(n * 7 + i) % 400}`);
    await Promise.all(keys.map((key) => client.range({ key })));
    if (n % 100 === 0) await client.range({ key: '/registry/pods/', range_end: '/registry/pods0', limit: 100 });
    await sleep(pauseMs(number));
  }
}

/** Opens as many watches as three controllers would. */
async function watcher(client: RawClient): Promise<void> {
  for (const prefix of ['/registry/pods/', '/registry/events/', '/registry/leases/']) {
    const stream = client.watch();
    stream.send({ create_request: { key: prefix, range_end: `${prefix.slice(0, -1)}0` } });
    void drain(stream);
  }
}

async function drain(stream: ReturnType<RawClient['watch']>): Promise<void> {
  while (!isOver) await stream.next(60_000).catch(() => {});
}
