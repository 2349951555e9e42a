import { expect, onTestFinished, test, vi } from 'vitest';
import { EMPTY, fromBinaryString, toBinaryString } from '#core/base/bytes.ts';
import { SeededRandom } from '#core/base/random.ts';
import { scanCompaction } from '#core/mvcc/compaction-scan.ts';
import { encodeRevision } from '#core/mvcc/revision.ts';
import { MvccStore } from '#core/mvcc/store.ts';
import { VersionLinks } from '#core/mvcc/version-links.ts';
import type { WriteTxn } from '#core/mvcc/write-txn.ts';
import { runToEnd } from '#core/ports/job.ts';
import { runJob, StoreRig } from '../../../model/mvcc-rig.ts';
import { sampleOf } from '../../../support/test-length.ts';

function change(txn: WriteTxn, random: SeededRandom): void {
  for (let left = random.below(4) === 0 ? 1 + random.below(4) : 1; left > 0; left--) {
    const key = fromBinaryString(`k\0${random.below(25)}`);
    if (random.below(4) === 0) txn.deleteRange(key, EMPTY);
    else txn.put(key, new Uint8Array(random.below(50)), 0n);
  }
}

function write(store: MvccStore, random: SeededRandom): void {
  if (random.below(10) > 0) {
    const txn = store.begin();
    change(txn, random);
    txn.end();
    return;
  }
  const staged = store.beginStaged();
  change(staged, random);
  if (random.below(8) === 0) return staged.giveUp();
  runToEnd(staged.finish());
  staged.publish();
}

test.each(sampleOf([1, 2, 3, 4]))(
  'a compaction deletes the same versions with links as by the index, seed %i',
  (seed) => {
    const random = new SeededRandom(seed);
    const rig = StoreRig.inMemory();
    const { store } = rig;
    const lookups = vi.spyOn(VersionLinks.prototype, 'of');
    onTestFinished(() => lookups.mockRestore());
    let deleted: string[] = [];
    store.observer = {
      put: () => {},
      delete: () => {},
      reset: () => {},
      compacted: (row, valueBytes) => deleted.push(`${toBinaryString(row)} ${valueBytes}`),
    };
    for (let round = 0; round < 40; round++) {
      rig.flush();
      for (let left = random.below(60); left > 0; left--) write(store, random);
      const newer = store.currentRev - Math.max(store.compactRev, 0);
      if (newer > 0) store.compact(store.currentRev - random.below(newer));
      const [from, to] = [store.finishedCompactRev, store.compactRev];
      const scan = { from, to, position: encodeRevision(Math.max(from, 0), 0) };
      const { dead } = scanCompaction(store.buffer, scan, Infinity);
      const expected = dead.map(({ histKey, valueBytes }) => `${toBinaryString(histKey)} ${valueBytes}`);
      const job = store.compactionJob(false);
      if (job === undefined) continue;
      deleted = [];
      let isDone = false;
      for (let steps = random.below(6) === 0 ? 2 : Infinity; steps > 0 && !isDone; steps--) {
        isDone = job.step(1 + random.below(15));
        write(store, random);
      }
      job.close();
      expect(deleted).toEqual(isDone ? expected : expected.slice(0, deleted.length));
    }
    expect(lookups.mock.results.filter(({ value }) => value !== undefined).length).toBeGreaterThan(200);
  },
);

test('a key that a snapshot has deleted stays deleted after a compaction', () => {
  const rig = StoreRig.inMemory();
  const key = fromBinaryString('k');
  const apply = (store: MvccStore, operation: (txn: WriteTxn) => unknown): void => {
    const txn = store.begin();
    operation(txn);
    txn.end();
    rig.flush();
  };
  const { store } = rig;
  apply(store, (txn) => txn.put(key, EMPTY, 0n));
  // Changes the tables as a snapshot does, without telling the first store.
  const leader = new MvccStore(rig.buffer);
  apply(leader, (txn) => txn.deleteRange(key, EMPTY));
  apply(leader, (txn) => txn.put(fromBinaryString('other'), EMPTY, 0n));
  store.reload();
  store.compact(4);
  runJob(store.compactionJob(false)!, new SeededRandom(1), () => {});
  expect(store.versionAt(key, 4)).toBeUndefined();
});

test('remembers about a million revisions, and forgets the oldest first', () => {
  const links = new VersionLinks();
  const last = 1_100_000;
  for (let main = 5; main <= last; main++) links.add(main, 0, { main: main - 3, sub: 0, valueBytes: main });
  const known = (main: number) => ({ previous: { main: main - 3, sub: 0, valueBytes: main }, nextMain: main + 3 });
  expect(links.of(50_000, 0)).toBeUndefined();
  for (let main = 60_000; main < 70_000; main += 7) expect(links.of(main, 0)).toEqual(known(main));
  expect(links.of(last, 0)?.nextMain).toBe(Infinity);
  links.dropBefore(500_000);
  expect([links.of(495_000, 0), links.of(500_000, 0)]).toEqual([undefined, known(500_000)]);
});

test('does not know a change whose previous version is 2^32 revisions older', () => {
  const links = new VersionLinks();
  links.add(2 ** 33, 0, { main: 7, sub: 0, valueBytes: 1 });
  links.add(2 ** 33 + 1, 0, { main: 2 ** 33, sub: 0, valueBytes: 2 });
  expect(links.of(2 ** 33, 0)).toBeUndefined();
  expect(links.of(2 ** 33 + 1, 0)?.previous).toEqual({ main: 2 ** 33, sub: 0, valueBytes: 2 });
});

test('does not know a revision whose first change came before clear()', () => {
  const links = new VersionLinks();
  links.add(10, 0, { main: 3, sub: 0, valueBytes: 1 });
  links.clear();
  links.add(10, 1, undefined);
  links.add(11, 0, undefined);
  expect([links.of(10, 0), links.of(11, 0)]).toEqual([undefined, { previous: undefined, nextMain: Infinity }]);
});
