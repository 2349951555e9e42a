/**
 * Damage anywhere in a WAL is distinguished from a torn write, and later entries are recovered exactly or not at all.
 */
import { expect, test } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import { runToEnd } from '#core/ports/job.ts';
import { examineWal, type ExaminedWal } from '#adapters/storage/wal/examine.ts';
import { segmentName } from '#adapters/storage/wal/format.ts';
import { readWal } from '#adapters/storage/wal/recovery.ts';
import { scrubWal } from '#adapters/storage/wal/scrub.ts';
import { MemoryFileSystem } from '../../../../support/memory-file-system.ts';
import { WalBytes } from './wal-bytes.ts';

const DIR = '/wal';
const SEGMENT_BYTES = 16_384;
const GROUPS = 20;

/** Two files. Group N holds entry N and commits the one before. */
function writeLog(): { files: Uint8Array[]; lastGroupAt: number } {
  const addGroups = (log: WalBytes, first: number): WalBytes => {
    for (let index = first; index < first + GROUPS; index++)
      log
        .group()
        .entries(index, index, 2, 300)
        .state(2, index - 1);
    return log;
  };
  const first = addGroups(new WalBytes().head().mark(0, 0), 1);
  const second = addGroups(new WalBytes(first.crc).head(), GROUPS + 1);
  return { files: [first.bytes, second.bytes], lastGroupAt: second.offsets.at(-4) as number };
}

const { files, lastGroupAt } = writeLog();

function examine(
  damage: (bytes: Uint8Array, at: number) => Uint8Array | undefined,
): ExaminedWal & { fs: MemoryFileSystem; isScrubbed: boolean } {
  const fs = new MemoryFileSystem();
  fs.makeDir(DIR, 0o700);
  for (const [at, records] of files.entries()) {
    const bytes = new Uint8Array(SEGMENT_BYTES);
    bytes.set(records);
    const damaged = damage(bytes, at);
    if (damaged !== undefined)
      fs.open(`${DIR}/${segmentName(at, at === 0 ? 0 : GROUPS + 1).name}`, 'create').write(damaged, 0);
  }
  const location = { fs, dir: DIR, segmentBytes: SEGMENT_BYTES };
  return { ...runToEnd(examineWal(location)), fs, isScrubbed: runToEnd(scrubWal(location)) === undefined };
}

test('an intact log has no fault', () => {
  expect(examine((bytes) => bytes)).toMatchObject({
    fault: undefined,
    isScrubbed: true,
    tail: { continuesFrom: 0, lastIndex: 2 * GROUPS },
  });
});

test('zeros before the last write group are reported as damage, and the entries after them are recovered', () => {
  const random = new SeededRandom(1);
  for (let round = 0; round < 300; round++) {
    const file = random.below(2);
    const end = 1 + random.below(file === 0 ? (files[0] as Uint8Array).length : lastGroupAt);
    const start = Math.max(0, end - 16 - random.below(1500));
    if ((files[file] as Uint8Array).subarray(start, end).every((byte) => byte === 0)) continue;
    const { fault, tail, options, fs, isScrubbed } = examine((bytes, at) =>
      at === file ? bytes.fill(0, start, end) : bytes,
    );
    expect([fault === undefined, isScrubbed], `file ${file}, ${start} to ${end}`).toEqual([false, false]);
    expect(tail).toMatchObject({ lastIndex: 2 * GROUPS, hardState: { term: 2, vote: 1n, commit: 2 * GROUPS - 1 } });
    const from = tail?.continuesFrom ?? 0;
    const indexes = readWal(fs, DIR, from, options).entries.map(({ index, data }) =>
      data.every((byte) => byte === index) ? index : 0,
    );
    expect(indexes).toEqual(Array.from({ length: 2 * GROUPS - from }, (_, at) => from + at + 1));
  }
});

test('a new leader may replace the first entries after the damage, and earlier ones too', () => {
  const log = new WalBytes(1).head();
  log.group().entries(21, 23, 2, 300).state(2, 20);
  const damagedAt = log.offsets.at(-3) as number;
  log.group().entries(24, 25, 2, 300).state(2, 21);
  log.group().entries(23, 24, 3, 300).state(3, 22);
  const { fs, tail, options } = examine((bytes, at) => {
    bytes.fill(0).set(log.bytes);
    return at === 0 ? undefined : bytes.fill(0, damagedAt + 50, damagedAt + 100);
  });
  expect([options.resume?.firstIndex, tail?.continuesFrom, tail?.lastIndex]).toEqual([24, 22, 24]);
  const read = (from: number): string[] => readWal(fs, DIR, from, options).entries.map((e) => `${e.index}@${e.term}`);
  expect([read(22), read(23), read(24)]).toEqual([['23@3', '24@3'], ['24@3'], []]);
  expect(() => read(21)).toThrow('lacks entries 22 to 22');
});

test('zeros in the last write group count as a torn write', () => {
  const examined = examine((bytes, at) => (at === 1 ? bytes.fill(0, lastGroupAt, lastGroupAt + 100) : bytes));
  expect(examined).toMatchObject({ fault: undefined, isScrubbed: true, tail: { lastIndex: 2 * GROUPS - 1 } });
});

test.each([lastGroupAt, lastGroupAt + 3, lastGroupAt + 100])(
  'a last file that ends at offset %i is reported as truncated, with an unknown end of the log',
  (length) => {
    const examined = examine((bytes, at) => (at === 1 ? bytes.subarray(0, length) : bytes));
    expect(examined).toMatchObject({
      fault: expect.stringContaining('truncated') as unknown,
      tail: undefined,
      isScrubbed: false,
    });
  },
);

test('after a lost first file, the log continues from the second', () => {
  const { tail } = examine((bytes, at) => (at === 0 ? undefined : bytes));
  expect(tail).toMatchObject({ continuesFrom: GROUPS, lastIndex: 2 * GROUPS });
});

test('a log whose first file was purged has no fault if its snapshot record follows the commits of later entries', () => {
  const log = new WalBytes(1).head();
  for (let index = 21; index <= 30; index++)
    log
      .group()
      .entries(index, index, 2, 300)
      .state(2, index - 1);
  log.group().mark(25, 2);
  const { fault, tail } = examine((bytes, at) => {
    bytes.fill(0).set(log.bytes);
    return at === 0 ? undefined : bytes;
  });
  expect([fault, tail?.continuesFrom, tail?.lastIndex]).toEqual([undefined, 21, 30]);
});

test('read errors at any point make a damaged log count as unreadable, never as shorter', () => {
  const { fs, tail } = examine((bytes, at) => (at === 1 ? bytes.fill(0, 1024, 2048) : bytes));
  const open = fs.open.bind(fs);
  let readsLeft = 0;
  fs.open = (path, how) => {
    const file = open(path, how);
    const read = file.read.bind(file);
    file.read = (into, position) => {
      if (--readsLeft < 0) throw Object.assign(new Error('EIO'), { code: 'EIO', syscall: 'read' });
      return read(into, position);
    };
    return file;
  };
  for (let reads = 0; ; reads++) {
    readsLeft = reads;
    const examined = runToEnd(examineWal({ fs, dir: DIR, segmentBytes: SEGMENT_BYTES }));
    const hasFailed = readsLeft < 0;
    expect(examined, `after ${reads} reads`).toMatchObject({
      isUnreadable: hasFailed,
      tail: hasFailed ? undefined : tail,
    });
    if (!hasFailed) break;
  }
});

// etcd writes the entries after a leader's snapshot before the hard state that commits its mark.
test('a read from before the damage keeps the entry that proves a snapshot mark', () => {
  const log = new WalBytes(1).head();
  log.group().entries(21, 23, 2, 300).state(2, 20);
  const damagedAt = log.offsets.at(-3) as number;
  log.group().entries(24, 25, 2, 300).state(2, 21);
  log.group().mark(40, 3).entries(41, 41, 3, 300).state(3, 40);
  const { fs, options } = examine((bytes, at) => {
    bytes.fill(0).set(log.bytes);
    return at === 0 ? undefined : bytes.fill(0, damagedAt + 50, damagedAt + 100);
  });
  for (const from of [21, 23, 40])
    expect(readWal(fs, DIR, from, options), `from ${from}`).toMatchObject({
      start: { index: 40, term: 3 },
      entries: [{ index: 41 }],
      lastIndex: 41,
    });
});
