/** Random write transactions that run in slices. Until they commit, readers must see the previous state. */
import assert from 'node:assert/strict';
import { EMPTY, fromBinaryString, toBinaryString } from '#core/base/bytes.ts';
import { rangeOf } from '#core/apply/range-of.ts';
import type { SeededRandom } from '#core/base/random.ts';
import type { MvccEvent } from '#core/mvcc/event.ts';
import type { StagedTxn } from '#core/mvcc/staged-txn.ts';
import { type Work, WorkJob } from '#core/ports/job.ts';
import { bothOrError, modelQuery } from './mvcc-model.ts';
import {
  KEYS,
  LEASES,
  type StoreRig,
  expectSameEvents,
  expectSameRange,
  pick,
  randomQuery,
  randomRangeEnd,
  runJob,
  toQuery,
} from './mvcc-rig.ts';

const EVERYTHING = modelQuery('\0', '\0', {});

/** A sliced write transaction, which is sometimes abandoned midway and repeated, as after a crash. */
export function randomStagedTxn(rig: StoreRig, random: SeededRandom): void {
  const { model, store } = rig;
  const before = model.query(EVERYTHING);
  const keys = store.keyCount;
  const meanwhile = (): void => {
    const choice = random.below(6);
    if (choice === 0) rig.beginFlush();
    else if (choice === 1) rig.endFlush();
    else if (choice === 2) expectSameRange({ a: store.range(toQuery(EVERYTHING)), b: before }, EVERYTHING);
    else if (choice === 3) assert.equal(runJob(store.hashKvJob(0), random, () => {}).hash, model.hashKv(0).hash);
    else if (choice === 4) assert.deepEqual([store.keyCount, store.currentRev], [keys, before.revision]);
    else rig.scrub(random, () => {}, true);
  };
  const run = <T>(work: Work<T>): T => runJob(new WorkJob(work), random, meanwhile, 3);

  if (random.below(4) === 0) giveUpHalfway(store.beginStaged(), random, run);
  const first = model.versions.length;
  const txn = store.beginStaged();
  for (let ops = random.below(4); ops >= 0; ops--) {
    oneOperation(rig, random, txn, run);
    meanwhile();
    assert.equal(txn.revision, model.openRevision);
  }
  run(txn.finish());
  txn.publish();
  const changed = model.versions.slice(first).map(({ key }) => key);
  const span = txn.span && [txn.span.first, txn.span.last].map(toBinaryString);
  assert.deepEqual(span ?? [], changed.length === 0 ? [] : [changed.sort()[0], changed.sort().at(-1)]);
  model.commit();
  assert.equal(store.currentRev, model.revision);
  if (model.versions.length === first) return;
  const [history] = store.history(store.currentRev, 1).revisions;
  expectSameEvents(rig, history?.events ?? [], model.versions.slice(first));
  // Events that are read in parts include the location of each key's previous version.
  const { events } = store.historyPart(store.currentRev, 0, Infinity);
  const previousOf = (event: MvccEvent): string | undefined => {
    const kv = store.prevKv(event);
    return kv && toBinaryString(kv);
  };
  assert.deepEqual(events.map(previousOf), history?.events.map(previousOf));
}

function giveUpHalfway(txn: StagedTxn, random: SeededRandom, run: <T>(work: Work<T>) => T): void {
  txn.put(fromBinaryString(pick(random, KEYS)), EMPTY, pick(random, LEASES));
  run(txn.deleteRangeWork(fromBinaryString(pick(random, KEYS)), fromBinaryString(randomRangeEnd(random))));
  txn.giveUp();
}

function oneOperation(rig: StoreRig, random: SeededRandom, txn: StagedTxn, run: <T>(work: Work<T>) => T): void {
  const { model } = rig;
  const key = pick(random, KEYS);
  const choice = random.below(11);
  if (choice < 4) {
    const lease = pick(random, LEASES);
    txn.put(fromBinaryString(key), fromBinaryString(key), lease);
    model.put(key, key, lease);
  } else if (choice < 8) {
    const rangeEnd = randomRangeEnd(random);
    const range = [fromBinaryString(key), fromBinaryString(rangeEnd)] as const;
    const previous = run(txn.rangeWork(rangeOf(...range))).kvs;
    const visited: Uint8Array[] = [];
    const visitor = {
      take: (bytes: Uint8Array, start: number, end: number) => void visited.push(bytes.slice(start, end)),
    };
    const deleted = run(txn.deleteRangeWork(...range, visitor));
    assert.deepEqual(visited.map(toBinaryString), previous.map(toBinaryString));
    assert.equal(deleted, model.delete(key, rangeEnd).length);
  } else if (choice < 10) {
    const query = randomQuery(random, model);
    const both = bothOrError(
      () => run(txn.rangeWork(toQuery(query))),
      () => model.query(query),
    );
    expectSameRange(both, query);
  } else {
    const lease = pick(random, LEASES.slice(2));
    const keys = model.keysOf(lease);
    assert.deepEqual([...txn.leaseKeys(lease)].flat().map(toBinaryString), keys);
    run(txn.deleteLeaseKeys(lease));
    for (const attached of keys) model.delete(attached, '');
  }
}
