/**
 * An offloaded range is read from only the backend and its RangeTask. It must match the same range read by the store.
 */
import { expect, test } from 'vitest';
import { EtcdError } from '#core/base/etcd-error.ts';
import { must } from '#core/base/assert.ts';
import { SeededRandom } from '#core/base/random.ts';
import { rangeTaskJob } from '#core/mvcc/range-task.ts';
import type { RangeQuery, RangeResult } from '#core/mvcc/range.ts';
import { modelQuery } from '../../model/mvcc-model.ts';
import { KEYS, LEASES, StoreRig, pick, runJob, toQuery } from '../../model/mvcc-rig.ts';
import { fromBinaryString } from '#core/base/bytes.ts';
import { toHex } from '../../support/hex.ts';
import { sampleOf } from '../../support/test-length.ts';

const ROUNDS = 400;

function write({ store }: StoreRig, random: SeededRandom): void {
  const txn = store.begin();
  for (let i = random.below(6); i >= 0; i--) {
    const key = fromBinaryString(pick(random, KEYS));
    if (random.below(4) === 0) txn.deleteRange(key, fromBinaryString(pick(random, ['', '', pick(random, KEYS)])));
    else txn.put(key, new Uint8Array(random.below(20)).fill(random.below(256)), pick(random, LEASES));
  }
  txn.end();
}

function randomQuery(random: SeededRandom, currentRev: number): RangeQuery {
  const filter = (): number => (random.below(8) === 0 ? random.below(currentRev + 1) : 0);
  return toQuery(
    modelQuery(pick(random, KEYS), pick(random, ['', '\0', ...KEYS]), {
      limit: pick(random, [0, 0, 1, 3]),
      revision: pick(random, [0, 0, random.below(currentRev + 3)]),
      sortOrder: random.below(3),
      sortTarget: random.below(5),
      keysOnly: random.below(6) === 0,
      countOnly: random.below(6) === 0,
      minModRevision: filter(),
      maxCreateRevision: filter(),
    }),
  );
}

function shown({ kvs, ...rest }: RangeResult): object {
  return { ...rest, kvs: kvs.map(toHex).join() };
}

function shownOrCode(read: () => RangeResult): object | string {
  try {
    return shown(read());
  } catch (error) {
    if (error instanceof EtcdError) return error.message;
    throw error;
  }
}

test.each(sampleOf([1, 2, 3, 4]))(
  'a range prepared for a worker thread matches a direct read, despite unflushed changes and later writes, seed %i',
  (seed) => {
    const random = new SeededRandom(seed);
    const rig = StoreRig.inMemory();
    const seen = { error: 0, changes: 0, all: 0 };
    for (let round = 0; round < ROUNDS; round++) {
      write(rig, random);
      // Cover none, some or all of the data being in the backend, and a flush in progress.
      if (random.below(5) === 0) rig.beginFlush();
      if (random.below(5) === 0) rig.endFlush();
      if (random.below(20) === 0 && rig.store.compactRev < rig.store.currentRev) {
        rig.store.compact(
          rig.store.currentRev - random.below(Math.min(5, rig.store.currentRev - rig.store.compactRev)),
        );
        rig.scrub(random, () => {});
      }
      const query = randomQuery(random, rig.store.currentRev);
      const wanted = shownOrCode(() => rig.store.range(query));
      const found = shownOrCode(() => {
        const range = must(rig.store.offloadRange(query), 'a small range was offloaded');
        const view = rig.backend.view();
        if (range.changes.length > 0) seen.changes++;
        const between = (): void => {
          if (random.below(3) === 0) write(rig, random);
        };
        try {
          return runJob(rangeTaskJob(range, view, undefined), random, between, pick(random, [1, 3, 1000]));
        } finally {
          view.close();
        }
      });
      expect(found).toEqual(wanted);
      seen.all++;
      if (typeof wanted === 'string') seen.error++;
    }
    expect(seen.changes).toBeGreaterThan(seen.all / 4);
    expect(seen.error).toBeGreaterThan(0);
    rig.flush();
    rig.close();
  },
);
