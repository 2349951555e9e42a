import { expect, test } from 'vitest';
import type { Generation } from '#adapters/backup/catalog.ts';
import { BackupOverview, type ListBackup } from '#member/wiring/backup-overview.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const SECOND_MS = 1000;

function turn(): Promise<void> {
  return new Promise((resolve) => void setImmediate(resolve));
}

test('a backup that cannot be read is said to be so, and the reason is for the log', async () => {
  const lines: unknown[] = [];
  const logger = { ...silentLogger, warn: (...line: unknown[]) => void lines.push(line) };
  const overview = new BackupOverview(() => Promise.reject(new Error('nowhere')), new ManualClock(), logger);
  expect(overview.view).toEqual({ snapshots: [] });
  await expect.poll(() => overview.view).toEqual({ snapshots: [], isUnreadable: true });
  // Asked again and again, it looks once in a while.
  expect(lines).toEqual([['cannot list the backup for the dashboard', { error: 'Error: nowhere' }]]);
  overview.close();
});

test('one without anything in it has nothing to restore', async () => {
  const overview = new BackupOverview(() => Promise.resolve([]), new ManualClock(), silentLogger);
  for (let i = 0; i < 3; i++) {
    expect(overview.view).toEqual({ snapshots: [] });
    await turn();
  }
  overview.close();
});

test('a place that does not answer is asked once, however long and by how many', async () => {
  const clock = new ManualClock();
  const listings: PromiseWithResolvers<readonly Generation[]>[] = [];
  const list: ListBackup = () => {
    const listing = Promise.withResolvers<readonly Generation[]>();
    listings.push(listing);
    return listing.promise;
  };
  const overview = new BackupOverview(list, clock, silentLogger);
  for (let second = 0; second < 300; second++) {
    for (let page = 0; page < 3; page++) expect(overview.view.isUnreadable).toBe(second >= 20 ? true : undefined);
    clock.advance(SECOND_MS);
    await turn();
  }
  expect(listings).toHaveLength(1);
  // It is asked again when the place answers at last, and then says what it holds.
  listings[0]?.resolve([]);
  await turn();
  expect(overview.view.isUnreadable).toBe(true);
  listings[1]?.resolve([]);
  await turn();
  expect(overview.view).toEqual({ snapshots: [] });
  overview.close();
});
