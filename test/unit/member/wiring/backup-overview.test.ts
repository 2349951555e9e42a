import { expect, test } from 'vitest';
import type { Generation } from '#adapters/backup/catalog.ts';
import { BackupOverview, type ListBackup } from '#member/wiring/backup-overview.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const SECOND_MS = 1000;

function nextIteration(): Promise<void> {
  return new Promise((resolve) => void setImmediate(resolve));
}

test('an unreadable backup is reported as unreadable, and the cause is only logged', async () => {
  const lines: unknown[] = [];
  const logger = { ...silentLogger, warn: (...line: unknown[]) => void lines.push(line) };
  const overview = new BackupOverview(() => Promise.reject(new Error('nowhere')), new ManualClock(), logger);
  expect(overview.view).toEqual({ snapshots: [] });
  await expect.poll(() => overview.view).toEqual({ snapshots: [], isUnreadable: true });
  // Repeated reads of the view do not list the backup again.
  expect(lines).toEqual([['cannot list the backup for the dashboard', { error: 'Error: nowhere' }]]);
  overview.close();
});

test('an empty backup lists no snapshots', async () => {
  const overview = new BackupOverview(() => Promise.resolve([]), new ManualClock(), silentLogger);
  for (let i = 0; i < 3; i++) {
    expect(overview.view).toEqual({ snapshots: [] });
    await nextIteration();
  }
  overview.close();
});

test('an unresponsive destination gets only one listing request, however often the overview is read', async () => {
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
    await nextIteration();
  }
  expect(listings).toHaveLength(1);
  // Once the destination responds, it is listed again and its contents are shown.
  listings[0]?.resolve([]);
  await nextIteration();
  expect(overview.view.isUnreadable).toBe(true);
  listings[1]?.resolve([]);
  await nextIteration();
  expect(overview.view).toEqual({ snapshots: [] });
  overview.close();
});
