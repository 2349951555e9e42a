/** A caller's mistake ends the process before it reaches a file, where the next start would take it for damage. */
import { beforeEach, expect, test } from 'vitest';
import { EMPTY } from '#core/base/bytes.ts';
import type { Entry, HardState } from '#core/gen/raftpb.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { segmentName } from '#adapters/storage/wal/format.ts';
import { KeptEntries } from '#adapters/storage/wal/kept-entries.ts';
import { createWal } from '#adapters/storage/wal/open.ts';
import { readWal } from '#adapters/storage/wal/recovery.ts';
import { replaceWal } from '#adapters/storage/wal/replace.ts';
import { SegmentList } from '#adapters/storage/wal/segment-list.ts';
import { SegmentMaker } from '#adapters/storage/wal/segment-maker.ts';
import type { WalOptions } from '#adapters/storage/wal/wal-options.ts';
import type { Wal } from '#adapters/storage/wal/wal.ts';
import type { AppendMode } from '#server/raft/durable-log.ts';
import { ManualLoop } from '../../../../support/manual-loop.ts';
import { MemoryFileSystem } from '../../../../support/memory-file-system.ts';
import { METADATA } from './wal-bytes.ts';

const DIR = '/wal';
const STATE: HardState = { term: 2, vote: 7n, commit: 2 };
const ignore = (): void => {};
const entriesAt = (...indexes: number[]): Entry[] => indexes.map((index) => ({ type: 0, term: 2, index, data: EMPTY }));

let loop: ManualLoop;
let options: WalOptions;
let wal: Wal;

beforeEach(() => {
  loop = new ManualLoop();
  const fs = new MemoryFileSystem({ defer: loop.defer });
  options = { fs, dir: DIR, clock: loop, logger: silentLogger, schedule: loop.defer, segmentBytes: 4096 };
  wal = createWal(options, { nodeID: 7n, clusterID: 9n });
  wal.append(STATE, entriesAt(1, 2, 3, 4), 'sync', ignore);
  loop.runAll();
});

function expectUnchanged(): void {
  wal.close(ignore);
  loop.runAll();
  expect(readWal(options.fs, DIR, 0)).toMatchObject({ hardState: STATE, lastIndex: 4 });
}

test.each<[string, Partial<HardState>, number[], AppendMode, string]>([
  ['a gap before its entries', {}, [6], 'sync', 'entry does not fit'],
  ['a committed entry', {}, [2], 'sync', 'entry does not fit'],
  ['a gap among its entries', {}, [5, 7], 'sync', 'not consecutive'],
  ['a repeated entry', {}, [5, 5], 'sync', 'not consecutive'],
  ['an earlier term', { term: 1 }, [], 'sync', 'goes back'],
  ['an earlier commit index', { commit: 1 }, [], 'sync', 'goes back'],
  ['a commit index beyond the log', { commit: 5 }, [], 'lazy', 'beyond the end'],
  ['a commit index in the tail that it replaces', { commit: 4 }, [3], 'sync', 'beyond the end'],
  ['a lazy term', { term: 3 }, [], 'lazy', 'lazy change'],
  ['a lazy vote', { vote: 8n }, [], 'lazy', 'lazy change'],
])('an append with %s is refused', (_, state, indexes, mode, message) => {
  expect(() => wal.append({ ...STATE, ...state }, entriesAt(...indexes), mode, ignore)).toThrow(message);
  expectUnchanged();
});

test('an append cannot cut the log short of a commit index that is not written yet', () => {
  wal.append({ ...STATE, commit: 4 }, [], 'lazy', ignore);
  expect(() => wal.append(undefined, entriesAt(3), 'sync', ignore)).toThrow('beyond the end');
});

test.each<[string, number[], number, string]>([
  ['a gap after its start', [4], 2, 'not consecutive'],
  ['a commit index before its start', [3], 1, 'outside the new log'],
  ['a commit index after its end', [3], 4, 'outside the new log'],
])('a log with %s does not replace the WAL', (_, indexes, commit, message) => {
  const locked = { files: options.fs, walDir: DIR, lock: { prepare: ignore, advance: ignore } };
  const log = { metadataBytes: METADATA, crc: 0, start: { index: 2, term: 2 }, entries: entriesAt(...indexes) };
  expect(() => replaceWal(locked, { ...log, hardState: { ...STATE, commit } })).toThrow(message);
  expectUnchanged();
});

test('the list of files refuses a gap', () => {
  const list = new SegmentList(options, [segmentName(0, 0)], { isOpen: () => true, onIdle: ignore });
  expect(() => list.add(segmentName(2, 5), 4096)).toThrow('gap between WAL files');
});

test('only one call may wait for a new file', () => {
  const maker = new SegmentMaker(options, 4096);
  maker.prepare(1, ignore);
  maker.make(segmentName(1, 5), EMPTY, ignore);
  expect(() => maker.close(ignore)).toThrow('two calls wait');
});

test('the kept entries refuse a gap, and a start that goes back', () => {
  const kept = new KeptEntries({ index: 5, term: 1 });
  expect(() => kept.put({ type: 0, term: 1, index: 7, data: EMPTY })).toThrow('leaves a gap');
  expect(() => kept.dropThrough({ index: 4, term: 1 })).toThrow('begin later');
});
