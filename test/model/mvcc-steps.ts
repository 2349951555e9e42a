/** Random operations on a store and the model, each checked. */
import assert from 'node:assert/strict';
import { rangeTaskResponseJob } from '#core/apply/range-response-job.ts';
import { POOL, segmentsOf } from '../support/blocks.ts';
import { concatBytes, fromBinaryString, toBinaryString } from '#core/base/bytes.ts';
import type { SeededRandom } from '#core/base/random.ts';
import { EtcdError, etcdError } from '#core/base/etcd-error.ts';
import { type Operations, type Table, WriteBatch } from '#core/mvcc/backend.ts';
import { compareBytes } from '#core/base/bytes.ts';
import { decodeRangeResponse } from '#core/gen/rpc.ts';
import { IndexBuilder } from '#core/mvcc/index-builder.ts';
import { decodeKeyValue } from '#core/mvcc/key-value.ts';
import { LiveIndexJob } from '#core/mvcc/live-index-job.ts';
import type { RangeChunk, RangeStream } from '#core/mvcc/range-stream.ts';
import { MvccStore } from '#core/mvcc/store.ts';
import { WriteBuffer } from '#core/mvcc/write-buffer.ts';
import { MemoryBackend } from '../support/memory-backend.ts';
import type { MvccEvent } from '#core/mvcc/event.ts';
import { histMain, histSub, histUserKey } from '#core/mvcc/key-index.ts';
import { encodeRevision, revisionIsTombstone, revisionMain, revisionSub } from '#core/mvcc/revision.ts';
import { type ModelResult, bothOrError, encodeModelRow, modelQuery } from './mvcc-model.ts';
import type { StoreRig } from './mvcc-rig.ts';
import { randomStagedTxn } from './mvcc-staged.ts';
import {
  KEYS,
  LEASES,
  expectSameEvents,
  expectSameRange,
  hex,
  pick,
  randomQuery,
  randomTxn,
  runJob,
  toQuery,
} from './mvcc-rig.ts';

/** One random operation on the store and the model. */
export function step(rig: StoreRig, random: SeededRandom): void {
  const { model, store } = rig;
  const choice = random.below(30);
  if (choice < 9) randomTxn(rig, random);
  else if (choice < 13) {
    const query = randomQuery(random, model);
    const both = bothOrError(
      () => store.range(toQuery(query)),
      () => model.query(query),
    );
    expectSameRange(both, query);
  } else if (choice < 15) {
    rangeInSlices(rig, random);
  } else if (choice === 15) {
    rig.compact(random.below(model.revision + 2) - (random.below(10) === 0 ? 1 : 0));
  } else if (choice === 16) {
    const lease = pick(random, LEASES.slice(2));
    assert.deepEqual(store.keysOf(lease).map(toBinaryString), model.keysOf(lease));
  } else if (choice === 17) rig.beginFlush();
  else if (choice === 18) rig.endFlush();
  else if (choice === 19) rig.reopenIfItCan();
  else if (choice === 20) compactInSlices(rig, random);
  else if (choice === 21) catchUp(rig, random);
  else if (choice < 24) hashInSlices(rig, random);
  else if (choice === 24) rebuildIndexes(rig, random);
  else if (choice < 28) randomStagedTxn(rig, random);
  else rangeInChunks(rig, random);
}

/** The writes and flushes that may happen between two slices of a job. */
function meanwhile(rig: StoreRig, random: SeededRandom): void {
  const choice = random.below(4);
  if (choice === 0) randomTxn(rig, random);
  else if (choice === 1) rig.beginFlush();
  else if (choice === 2) rig.endFlush();
}

/** Runs the pending compaction to its end, or leaves it unfinished as a crash would. */
function compactInSlices(rig: StoreRig, random: SeededRandom): void {
  rig.scrub(random, () => meanwhile(rig, random), random.below(3) === 0);
  if (rig.store.finishedCompactRev === rig.store.compactRev) expectExactRows(rig);
}

/** Once no compaction is pending, the tables contain exactly the rows that etcd would, and their history rows. */
function expectExactRows(rig: StoreRig): void {
  const rev = rows(rig.buffer, 'rev').map(({ key, value }) => `${hex(key)} ${hex(value)}`);
  const expected = rig.model.rows.map((row) => {
    return `${hex(encodeRevision(row.main, row.sub, row.isTombstone))} ${hex(encodeModelRow(row))}`;
  });
  assert.deepEqual(rev, expected);
  const hist = rows(rig.buffer, 'hist').map(
    ({ key }) => `${toBinaryString(histUserKey(key))} ${histMain(key)} ${histSub(key)}`,
  );
  assert.deepEqual(hist.sort(), rig.model.rows.map((row) => `${row.key} ${row.main} ${row.sub}`).sort());
}

function rows(buffer: WriteBuffer, table: Table): { key: Uint8Array; value: Uint8Array }[] {
  const out: { key: Uint8Array; value: Uint8Array }[] = [];
  const cursor = buffer.cursor(table);
  for (let found = cursor.seek(new Uint8Array([0])); found; found = cursor.next()) {
    out.push({ key: cursor.key, value: cursor.value });
  }
  return out;
}

function catchUp(rig: StoreRig, random: SeededRandom): void {
  const { store, model } = rig;
  let next = Math.max(0, model.compactRev) + random.below(10);
  const changes = model.rows.filter(({ main }) => main >= next);
  const events: MvccEvent[] = [];
  while (next <= store.currentRev) {
    const slice = store.history(next, 1 + random.below(5));
    for (const { revision, events: ofRevision } of slice.revisions) {
      assert.ok(revision >= next);
      assert.equal(
        ofRevision.every(({ main }) => main === revision),
        true,
      );
      events.push(...ofRevision);
    }
    assert.ok(slice.nextRevision > next);
    next = slice.nextRevision;
  }
  // At the compact revision itself, an unfinished compaction may still have rows that the model has deleted.
  expectSameEvents(
    rig,
    events.filter(({ main }) => main > model.compactRev),
    changes.filter(({ main }) => main > model.compactRev),
  );
}

/** Indexes rebuilt from `rev` alone, in any number of runs, must equal the incrementally maintained ones. */
function rebuildIndexes(rig: StoreRig, random: SeededRandom): void {
  const backend = new MemoryBackend({ later: (run) => run() });
  const index = new IndexBuilder(random.below(2) === 0 ? undefined : 1 + random.below(2000));
  for (const { key, value } of rows(rig.buffer, 'rev')) {
    const fields = decodeKeyValue(value);
    const version = { ...fields, main: revisionMain(key), sub: revisionSub(key), valueBytes: fields.value.length };
    index.add(fields.key, 0, fields.key.length, version, revisionIsTombstone(key));
    if (index.isFull) commitIndex(backend, index, index.rows());
  }
  const isWhole = !index.hasRun && random.below(2) === 0;
  commitIndex(backend, index, isWhole ? index.allRows() : index.rows());
  const buffer = new WriteBuffer(backend);
  const flush = (): void => {
    const flushed = random.below(2) === 0 ? buffer.beginFlush() : undefined;
    if (flushed !== undefined) backend.commit(flushed, () => buffer.endFlush());
  };
  if (!isWhole) runJob(new LiveIndexJob(buffer), random, flush);
  for (const table of ['cur', 'hist', 'leaseKeys'] as const) {
    assert.deepEqual(rows(buffer, table), rows(rig.buffer, table));
  }
  assert.equal(new MvccStore(buffer).keyCount, rig.store.keyCount);
}

/** The first run's rows must be sorted, because the store appends them. */
function commitIndex(backend: MemoryBackend, index: IndexBuilder, made: Operations): void {
  const isInOrder = !index.hasRun;
  const batch = new WriteBatch();
  const last = new Map<Table, Uint8Array>();
  while (made.next()) {
    const { table, key, value } = made;
    const before = last.get(table);
    assert.ok(!isInOrder || table === 'leaseKeys' || before === undefined || compareBytes(before, key) < 0);
    last.set(table, key);
    if (value === undefined) batch.delete(table, key);
    else batch.put(table, key, value);
  }
  backend.commit(batch, () => {});
}

/** A chunked range with writes between the chunks. All chunks have one revision, or fail once it is compacted. */
function rangeInChunks(rig: StoreRig, random: SeededRandom): void {
  const { key, rangeEnd, revision, limit, countOnly, keysOnly } = randomQuery(random, rig.model);
  const query = modelQuery(key, rangeEnd, { revision, limit, countOnly, keysOnly });
  const expected = bothOrError(
    () => rig.model.query(query),
    () => undefined,
  );
  const at = revision > 0 ? revision : rig.model.revision;
  const stream = rig.store.rangeStream(toQuery(query), 1 + random.below(200));
  const kvs: Uint8Array[] = [];
  try {
    for (;;) {
      const chunk = nextChunk(rig, random, stream, kvs);
      if (chunk.last) {
        assert(!('errors' in expected), 'a chunk where an error was expected');
        expectSameRange({ a: { ...chunk, kvs }, b: { ...expected.a, last: true } as ModelResult }, query);
        return;
      }
      meanwhile(rig, random);
      if (random.below(10) === 0 && rig.model.revision > rig.model.compactRev) rig.compact(rig.model.revision);
    }
  } catch (error) {
    if (!(error instanceof EtcdError)) throw error;
    if ('errors' in expected) assert.equal(error.message, expected.errors[0]);
    else assert.deepEqual([error.message, at < rig.model.compactRev], [etcdError('Compacted').message, true]);
  }
}

/** Reads the next chunk through the store, or directly from the backend. */
function nextChunk(rig: StoreRig, random: SeededRandom, stream: RangeStream, kvs: Uint8Array[]): RangeChunk {
  const between = (): void => meanwhile(rig, random);
  const range = random.below(2) === 0 ? stream.hand() : undefined;
  if (range === undefined) {
    const take = (bytes: Uint8Array, start: number, end: number): void => void kvs.push(bytes.slice(start, end));
    return runJob(stream.next({ take }), random, between);
  }
  const view = rig.backend.view();
  try {
    const read = runJob(rangeTaskResponseJob(range, view, POOL), random, between);
    kvs.push(...decodeRangeResponse(concatBytes(...segmentsOf(read.builder.finish()))).kvs);
    return stream.took(read);
  } finally {
    view.close();
  }
}

function hashInSlices(rig: StoreRig, random: SeededRandom): void {
  const revision = random.below(3) === 0 ? 0 : random.below(rig.model.revision + 3);
  const expected = bothOrError(
    () => rig.model.hashKv(revision),
    () => rig.model.revision,
  );
  const job = rig.store.hashKvJob(revision);
  const actual = bothOrError(
    () => runJob(job, random, () => meanwhile(rig, random)),
    () => undefined,
  );
  if ('errors' in actual || 'errors' in expected) {
    assert.equal('errors' in actual && actual.errors[0], 'errors' in expected && expected.errors[0]);
    return;
  }
  const { hash, hashRevision, compactRevision, revision: current } = actual.a;
  assert.deepEqual({ hash, compactRev: compactRevision, revision: hashRevision }, expected.a);
  assert.equal(current, expected.b);
}

/** A range with writes and flushes between its slices returns the state at its first slice. */
function rangeInSlices(rig: StoreRig, random: SeededRandom): void {
  const query = randomQuery(random, rig.model);
  const expected = bothOrError(
    () => rig.model.query(query),
    () => undefined,
  );
  const visited: Uint8Array[] = [];
  const take = (bytes: Uint8Array, start: number, end: number): void =>
    void visited.push(Uint8Array.from(bytes.subarray(start, end)));
  const lends = random.below(2) === 0;
  const job = rig.store.rangeJob(toQuery(query), lends ? { take } : undefined);
  const both = bothOrError(
    () => runJob(job, random, () => meanwhile(rig, random)),
    () => undefined,
  );
  if ('errors' in both || 'errors' in expected) {
    assert.equal('errors' in both && both.errors[0], 'errors' in expected && expected.errors[0]);
    return;
  }
  expectSameRange({ a: lends ? { ...both.a, kvs: visited } : both.a, b: expected.a }, query);
}

/** Compares all keys at every readable revision. */
export function expectSameEverywhere(rig: StoreRig): void {
  for (let revision = Math.max(1, rig.model.compactRev); revision <= rig.model.revision; revision++) {
    const query = modelQuery('\0', '\0', { revision });
    expectSameRange({ a: rig.store.range(toQuery(query)), b: rig.model.query(query) }, query);
    for (const key of KEYS) {
      const version = rig.store.versionAt(fromBinaryString(key), revision);
      assert.equal(version?.main, rig.model.at(key, revision)?.main);
    }
  }
}
