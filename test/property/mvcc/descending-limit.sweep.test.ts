/** A descending range with a limit starts its scan near the end. It must match the entire range read forwards. */
import { expect, test } from 'vitest';
import { EMPTY, fromBinaryString } from '#core/base/bytes.ts';
import { SeededRandom } from '#core/base/random.ts';
import { PinnedSource } from '#core/mvcc/pinned-source.ts';
import type { RangeResult } from '#core/mvcc/range.ts';
import { RangeJob } from '#core/mvcc/range-job.ts';
import { modelQuery } from '../../model/mvcc-model.ts';
import { StoreRig, pick, runJob, toQuery } from '../../model/mvcc-rig.ts';
import { toHex } from '../../support/hex.ts';
import { sampleOf } from '../../support/test-length.ts';

const KEYS = 1500;
const ROUNDS = 60;
const LIMITS = [1, 1, 2, 10, 128, 129, 300, 5000];

function keyName(i: number): string {
  return `/${i % 3}/${String(i).padStart(4, '0')}`;
}

interface Asked {
  readonly start: string;
  readonly end: string;
  readonly revision: number;
  readonly limit: number;
  readonly keysOnly: boolean;
}

function ask(random: SeededRandom, currentRev: number): Asked {
  return {
    start: random.below(3) === 0 ? '\0' : keyName(random.below(KEYS)),
    end: random.below(3) === 0 ? '\0' : keyName(random.below(KEYS)),
    revision: random.below(2) === 0 ? 0 : 1 + random.below(currentRev),
    limit: pick(random, LIMITS),
    keysOnly: random.below(4) === 0,
  };
}

function descending({ start, end, ...rest }: Asked): ReturnType<typeof toQuery> {
  return toQuery(modelQuery(start, end, { ...rest, sortOrder: 2 }));
}

function shown({ kvs, ...rest }: RangeResult): object {
  return { ...rest, kvs: kvs.map(toHex).join() };
}

/** The reference result: all keys in ascending order, reversed and truncated. */
function expected(rig: StoreRig, { start, end, limit, ...rest }: Asked): object {
  const all = rig.store.range(toQuery(modelQuery(start, end, rest)));
  const kvs = all.kvs.toReversed().slice(0, limit);
  return shown({ ...all, kvs, more: all.kvs.length > limit });
}

/** Makes some puts and deletes, and occasionally deletes an interval. */
function write(rig: StoreRig, random: SeededRandom, growing: boolean): void {
  const txn = rig.store.begin();
  for (let i = 0; i < 40; i++) {
    const key = fromBinaryString(keyName(random.below(KEYS)));
    if (random.below(10) < (growing ? 9 : 3)) txn.put(key, fromBinaryString(String(i)), 0n);
    else txn.deleteRange(key, EMPTY);
  }
  if (random.below(20) === 0) {
    const from = random.below(KEYS);
    txn.deleteRange(fromBinaryString(keyName(from)), fromBinaryString(keyName(from + random.below(300))));
  }
  const asked = ask(random, rig.store.currentRev);
  const inside = txn.range(descending({ ...asked, revision: 0 }));
  const all = txn.range(toQuery(modelQuery(asked.start, asked.end, { keysOnly: asked.keysOnly })));
  expect(shown(inside)).toEqual(
    shown({ ...all, kvs: all.kvs.toReversed().slice(0, asked.limit), more: all.kvs.length > asked.limit }),
  );
  txn.end();
}

test.each(sampleOf([1, 2, 3]))(
  'a descending range with a limit returns the last keys, also in a txn or in slices between concurrent writes, seed %i',
  (seed) => {
    const random = new SeededRandom(seed);
    const rig = StoreRig.inMemory();
    for (let round = 0; round < ROUNDS; round++) {
      const growing = round < ROUNDS / 2;
      write(rig, random, growing);
      const asked = ask(random, rig.store.currentRev);
      const wanted = expected(rig, asked);
      expect(shown(rig.store.range(descending(asked))), JSON.stringify(asked)).toEqual(wanted);

      // Also in slices during concurrent writes, and from a state that was pinned before those writes.
      const pinned = new PinnedSource(rig.store);
      const between = (): void => {
        if (random.below(20) === 0) write(rig, random, growing);
      };
      expect(shown(runJob(rig.store.rangeJob(descending(asked)), random, between, 100))).toEqual(wanted);
      const late = new RangeJob(pinned, descending(asked));
      expect(shown(runJob(late, random, between, 100))).toEqual(wanted);
      pinned.close();
      if (random.below(10) === 0) rig.flush();
      if (random.below(40) === 0) rig.reopenIfItCan();
    }
    rig.close();
  },
);
