import { beforeEach, describe, expect, test } from 'vitest';
import { concatBytes } from '#core/base/bytes.ts';
import { RecordType, SEGMENT_BYTES, segmentName } from '#adapters/storage/wal/format.ts';
import { readWal } from '#adapters/storage/wal/recovery.ts';
import { MemoryFileSystem } from '../../../../support/memory-file-system.ts';
import { METADATA, WalBytes } from './wal-bytes.ts';

const DIR = '/wal';
let fs: MemoryFileSystem;

beforeEach(() => {
  fs = new MemoryFileSystem();
  fs.makeDir(DIR, 0o700);
});

function put(seq: number, index: number, bytes: Uint8Array, lengthBytes = bytes.length): string {
  const path = `${DIR}/${segmentName(seq, index).name}`;
  const file = fs.open(path, 'create');
  file.write(bytes, 0);
  file.truncate(lengthBytes);
  return path;
}

/** One file with a new log: entries 1 to 5 of term 1, commit 4. */
function smallLog(): WalBytes {
  return new WalBytes().head().mark(0, 0).entries(1, 5, 1).state(1, 4);
}

function read(from?: number): { start: unknown; entries: string; commit: number; marks: number[] } {
  const { start, entries, hardState, marks } = readWal(fs, DIR, from);
  return {
    start: start.index,
    entries: entries.map(({ index, term }) => `${index}/${term}`).join(' '),
    commit: hardState.commit,
    marks: marks.map((mark) => mark.index),
  };
}

describe('reading a WAL', () => {
  test('returns entries, hard state, metadata and snapshot records, up to the trailing zeros', () => {
    put(0, 0, smallLog().bytes, 10_000);
    expect(read()).toEqual({ start: 0, entries: '1/1 2/1 3/1 4/1 5/1', commit: 4, marks: [0] });
    const contents = readWal(fs, DIR, undefined);
    expect(contents.metadata).toEqual({ nodeID: 7n, clusterID: 9n });
    expect(contents.hardState).toEqual({ term: 1, vote: 1n, commit: 4 });
    expect(contents.entries[2]?.data).toEqual(new Uint8Array(10).fill(3));
    expect(contents).toMatchObject({
      torn: false,
      endOffset: smallLog().bytes.length,
      lastIndex: 5,
      crc: smallLog().crc,
    });
  });

  test('an entry overwrites the one at its index and truncates all later ones', () => {
    put(0, 0, smallLog().entry({ index: 5, term: 2 }).entry({ index: 6, term: 2 }).entry({ index: 5, term: 3 }).bytes);
    expect(read().entries).toBe('1/1 2/1 3/1 4/1 5/3');
  });

  test('entries start at the newest snapshot record that the commit index has reached', () => {
    put(0, 0, smallLog().mark(2, 1).mark(3, 1).mark(5, 1).bytes);
    expect(read()).toEqual({ start: 3, entries: '4/1 5/1', commit: 4, marks: [0, 2, 3] });
  });

  test('a snapshot record takes effect once a later hard state commits its index', () => {
    put(0, 0, smallLog().mark(5, 1).entries(6, 7, 1).state(1, 6).bytes);
    expect(read()).toEqual({ start: 5, entries: '6/1 7/1', commit: 6, marks: [0, 5] });
  });

  test('an explicit start index overrides the snapshot records', () => {
    put(0, 0, smallLog().mark(4, 1).bytes);
    expect(read(2)).toEqual({ start: 2, entries: '3/1 4/1 5/1', commit: 4, marks: [0, 4] });
    expect(readWal(fs, DIR, 2).start.term).toBe(1);
    expect(read(5)).toMatchObject({ start: 5, entries: '', commit: 5 });
    expect(() => read(6)).toThrow("WAL in /wal ends at index 5, before the stored state's index 6");
  });

  test('a memory window drops the oldest applied entries and keeps the newest', () => {
    put(0, 0, smallLog().entries(6, 9, 1).state(1, 9).bytes);
    const keep = (through: number, bytesMax: number): unknown => {
      const { start, entries } = readWal(fs, DIR, 1, { through, bytesMax });
      return [start.index, start.term, entries.map(({ index }) => index).join(' ')];
    };
    expect(keep(8, 1000)).toEqual([1, 1, '2 3 4 5 6 7 8 9']);
    expect(keep(8, 30)).toEqual([6, 1, '7 8 9']);
    expect(keep(8, 39)).toEqual([6, 1, '7 8 9']);
    expect(keep(4, 30)).toEqual([4, 1, '5 6 7 8 9']);
    expect(keep(8, 0)).toEqual([8, 1, '9']);
  });

  test('overwriting an entry that the window has dropped also truncates the retained entries', () => {
    put(0, 0, smallLog().entries(6, 9, 1).entries(5, 8, 2).state(2, 8).bytes);
    const { start, entries, lastIndex } = readWal(fs, DIR, 1, { through: 7, bytesMax: 20 });
    expect([start, entries.map(({ index, term }) => [index, term]), lastIndex]).toEqual([
      { index: 7, term: 2 },
      [[8, 2]],
      8,
    ]);
  });

  test('entries that were truncated at the start index are not returned', () => {
    put(0, 0, smallLog().entries(6, 9, 1).entries(5, 6, 2).state(2, 6).bytes);
    expect(read(6)).toMatchObject({ start: 6, entries: '' });
    expect(readWal(fs, DIR, 6).start.term).toBe(2);
  });

  test('a snapshot record ahead of the log replaces it once the commit index reaches it', () => {
    put(0, 0, smallLog().mark(20, 3).bytes);
    expect(read()).toEqual({ start: 0, entries: '1/1 2/1 3/1 4/1 5/1', commit: 4, marks: [0] });
    fs.remove(`${DIR}/${segmentName(0, 0).name}`);
    put(0, 0, smallLog().mark(20, 3).state(3, 20).entries(21, 22, 3).bytes);
    expect(read()).toEqual({ start: 20, entries: '21/3 22/3', commit: 20, marks: [0, 20] });
    expect(read(3)).toMatchObject({ start: 20, entries: '21/3 22/3' });
  });

  test('entries after a snapshot record ahead of the log make it take effect without a hard state', () => {
    put(0, 0, smallLog().mark(20, 3).entries(21, 22, 3).bytes);
    expect(read()).toEqual({ start: 20, entries: '21/3 22/3', commit: 20, marks: [0, 20] });
  });

  test('a snapshot record whose term conflicts with the log replaces the log from its index', () => {
    put(0, 0, smallLog().entries(6, 9, 1).mark(7, 3).entries(8, 8, 3).state(3, 8).bytes);
    expect(read()).toEqual({ start: 7, entries: '8/3', commit: 8, marks: [0, 7] });
    fs.remove(`${DIR}/${segmentName(0, 0).name}`);
    put(0, 0, smallLog().entries(6, 9, 1).mark(7, 3).state(3, 7).bytes);
    expect(read()).toEqual({ start: 7, entries: '', commit: 7, marks: [0, 7] });
  });

  test('records larger than the read buffer are read correctly', () => {
    const log = new WalBytes().head().mark(0, 0);
    for (let index = 1; index <= 5; index++) log.entry({ index, term: 1, data: new Uint8Array(1_500_000).fill(index) });
    log.entries(6, 9, 1, 100);
    put(0, 0, log.bytes, log.bytes.length + 100);
    const { entries } = readWal(fs, DIR, undefined);
    expect(entries.map((entry) => entry.data.length)).toEqual([
      ...Array.from({ length: 5 }, () => 1_500_000),
      100,
      100,
      100,
      100,
    ]);
    for (const { data, index } of entries) expect(data.every((byte) => byte === index)).toBe(true);
  });
});

describe('several WAL segments', () => {
  function threeSegments(): WalBytes[] {
    const first = smallLog();
    const second = new WalBytes(first.crc).head().state(1, 4).entries(6, 8, 1).state(1, 8).mark(7, 1);
    const third = new WalBytes(second.crc).head().state(1, 8).entries(9, 10, 1);
    return [first, second, third];
  }

  function putAll(files = threeSegments()): void {
    put(0, 0, files[0]!.bytes);
    put(1, 6, files[1]!.bytes);
    put(2, 9, files[2]!.bytes, 5000);
  }

  test('are read as one log', () => {
    putAll();
    expect(read()).toEqual({ start: 7, entries: '8/1 9/1 10/1', commit: 8, marks: [0, 7] });
    expect(read(0).entries.split(' ').length).toBe(10);
  });

  test('are read from the segment that holds the given index', () => {
    putAll();
    const first = `${DIR}/${segmentName(0, 0).name}`;
    fs.remove(first);
    put(0, 0, new Uint8Array(100).fill(0xee));
    expect(read(6)).toEqual({ start: 6, entries: '7/1 8/1 9/1 10/1', commit: 8, marks: [7] });
    expect(() => read()).toThrow(first);
  });

  test('may lack the first segments if a snapshot record gives a start', () => {
    putAll();
    fs.remove(`${DIR}/${segmentName(0, 0).name}`);
    expect(read()).toEqual({ start: 7, entries: '8/1 9/1 10/1', commit: 8, marks: [7] });
    fs.remove(`${DIR}/${segmentName(1, 6).name}`);
    expect(() => read()).toThrow('WAL in /wal begins at index 8 and has no snapshot mark to start from');
    expect(() => read(6)).toThrow('WAL files in /wal begin at index 9, after index 6');
  });

  test('are rejected if one is missing in between', () => {
    putAll();
    fs.remove(`${DIR}/${segmentName(1, 6).name}`);
    expect(() => read()).toThrow(
      'WAL files are missing in /wal: 0000000000000002-0000000000000009.wal comes after 0000000000000000-0000000000000000.wal',
    );
  });

  test('are rejected if the checksum chain breaks', () => {
    const files = threeSegments();
    files[0] = new WalBytes().head().mark(0, 0).entries(1, 4, 1).state(1, 4);
    putAll(files);
    expect(() => read()).toThrow(
      /WAL file \/wal\/0000000000000001-0000000000000006.wal is corrupt at offset 0: crc .* recorded, .* computed/,
    );
  });

  test('are rejected if entries are missing between them', () => {
    const files = threeSegments();
    files[1] = new WalBytes(files[0]!.crc).head().state(1, 4).entries(7, 8, 1).state(1, 8).mark(7, 1);
    files[2] = new WalBytes(files[1].crc).head().entries(9, 10, 1);
    putAll(files);
    expect(() => read()).toThrow('entry 7 follows entry 5');
  });

  test('are rejected if any but the last is truncated', () => {
    const [first, second, third] = threeSegments() as [WalBytes, WalBytes, WalBytes];
    const cut = first.bytes.slice(0, -3);
    put(0, 0, cut);
    put(1, 6, second.bytes);
    put(2, 9, third.bytes);
    expect(() => read()).toThrow(
      /0000000000000000-0000000000000000.wal is corrupt at offset \d+: a record of \d+ bytes passes the end/,
    );
  });

  test('are read without the other files in the directory', () => {
    putAll();
    fs.open(`${DIR}/3.tmp`, 'create');
    fs.open(`${DIR}/0000000000000002-0000000000000009.wal.broken`, 'create');
    expect(read().entries).toBe('8/1 9/1 10/1');
  });
});

describe('a torn write at the end of the WAL', () => {
  /** A large entry after the small log, with zeros in the `lost` sectors of 512 bytes. */
  function tear(...lost: number[]): { bytes: Uint8Array; at: number } {
    const log = smallLog();
    const at = log.bytes.length;
    const { bytes } = log.entries(6, 6, 1, 3000);
    for (const sector of lost) bytes.fill(0, sector * 512, (sector + 1) * 512);
    return { bytes, at };
  }

  test('an unwritten sector ends the log', () => {
    for (const sector of [1, 2, 3, 4, 5, 6]) {
      fs = new MemoryFileSystem();
      fs.makeDir(DIR, 0o700);
      const { bytes, at } = tear(sector);
      put(0, 0, bytes, 8192);
      expect(readWal(fs, DIR, undefined)).toMatchObject({ torn: true, endOffset: at, lastIndex: 5 });
    }
  });

  test('a record that extends past the end of the file ends the log', () => {
    const { bytes, at } = tear();
    for (const length of [at + 1, at + 7, at + 8, at + 2000, bytes.length - 1]) {
      fs = new MemoryFileSystem();
      fs.makeDir(DIR, 0o700);
      put(0, 0, bytes.slice(0, length));
      expect(readWal(fs, DIR, undefined)).toMatchObject({ torn: true, endOffset: at, lastIndex: 5 });
    }
  });

  test('zeros at the start of a record end the log, whatever follows', () => {
    const { bytes, at } = tear(0);
    const { bytes: complete } = tear();
    put(0, 0, concatBytes(complete.slice(0, at), new Uint8Array(8), bytes.slice(at + 8)), 8192);
    expect(readWal(fs, DIR, undefined)).toMatchObject({ torn: false, endOffset: at, lastIndex: 5 });
  });

  test('a changed byte is reported as corruption, not as a torn write', () => {
    const { bytes, at } = tear();
    bytes[at + 2000] = 0xff;
    put(0, 0, bytes, 8192);
    expect(() => read()).toThrow(
      new RegExp(`WAL file /wal/0000000000000000-0000000000000000.wal is corrupt at offset ${at}: crc`),
    );
  });
});

describe('reading a WAL rejects, with its location in the error,', () => {
  const at = (offset: number | undefined, why: string): string =>
    `WAL file /wal/0000000000000000-0000000000000000.wal is corrupt at offset ${offset}: ${why}`;

  test('a file without its crc record', () => {
    put(0, 0, new WalBytes().record(RecordType.metadata, METADATA).bytes);
    expect(() => read()).toThrow(at(0, "record of type 1 where the file's crc record has to be"));
  });

  test('a file without metadata, or an empty one', () => {
    put(0, 0, new WalBytes().record(RecordType.crc, new Uint8Array(0)).bytes);
    expect(() => read()).toThrow('the file has no metadata record');
    fs.remove(`${DIR}/${segmentName(0, 0).name}`);
    put(0, 0, new Uint8Array(0), 4096);
    expect(() => read()).toThrow(at(0, 'the file has no metadata record'));
  });

  test('metadata of another member', () => {
    const log = smallLog().record(RecordType.metadata, new Uint8Array([8, 1, 16, 2]));
    put(0, 0, log.bytes);
    expect(() => read()).toThrow(at(log.offsets.at(-2), 'metadata differs from what came before'));
  });

  test('an unknown record type', () => {
    const log = smallLog().record(6, new Uint8Array(3));
    put(0, 0, log.bytes);
    expect(() => read()).toThrow(at(log.offsets.at(-2), 'unknown record type 6'));
  });

  test('data that does not decode', () => {
    const log = smallLog().record(RecordType.entry, new Uint8Array([0xff, 0xff]));
    put(0, 0, log.bytes);
    expect(() => read()).toThrow(at(log.offsets.at(-2), 'undecodable data in a record of type 2'));
  });

  test('a gap in the entries', () => {
    const log = smallLog().entries(7, 7, 1);
    put(0, 0, log.bytes);
    expect(() => read()).toThrow(at(log.offsets.at(-2), 'entry 7 follows entry 5'));
  });

  test('a padding byte that does not fit the size', () => {
    const log = smallLog();
    const { bytes } = log;
    const start = log.offsets[3] as number;
    bytes[start + 7] = 0x81;
    put(0, 0, bytes, 4096);
    expect(() => read()).toThrow(at(start, `frame header with size ${bytes[start]} and padding byte 0x81`));
  });

  test('a commit index beyond the last entry', () => {
    put(0, 0, smallLog().state(1, 9).bytes);
    expect(() => read()).toThrow('WAL in /wal ends at index 5, before its commit index 9');
  });

  test('a directory without a log', () => {
    expect(() => read()).toThrow('no WAL files in /wal');
    expect(() => readWal(fs, '/none', undefined)).toThrow('no WAL files in /none');
  });
});

test('reading stops after 8 MB of zeros, without scanning the rest of the file', () => {
  put(0, 0, smallLog().bytes, SEGMENT_BYTES);
  let readBytes = 0;
  const open = fs.open.bind(fs);
  fs.open = (path, how) => {
    const file = open(path, how);
    const readFile = file.read.bind(file);
    file.read = (into, position) => {
      readBytes += into.length;
      return readFile(into, position);
    };
    return file;
  };
  expect(read().entries.length).toBeGreaterThan(0);
  expect(readBytes).toBeLessThanOrEqual(9 << 20);
});

test('a later file named with index 0 replaces the earlier ones, also when no start is given', () => {
  const old = smallLog();
  put(0, 0, old.bytes);
  // An interrupted `quorate to-etcd` leaves this: the new file repeats entries that the old one has committed.
  put(1, 0, new WalBytes(old.crc).head().mark(2, 1).state(1, 2).entries(3, 5, 1).state(1, 4).bytes);
  expect(read(2)).toEqual({ start: 2, entries: '3/1 4/1 5/1', commit: 4, marks: [2] });
  expect(read()).toEqual(read(2));
});
