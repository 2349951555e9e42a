import { beforeEach, expect, test } from 'vitest';
import { SegmentFile } from '#adapters/storage/wal/segment-file.ts';
import { ManualLoop } from '../../../../support/manual-loop.ts';
import { MemoryFileSystem } from '../../../../support/memory-file-system.ts';
import { sampleSize } from '../../../../support/test-length.ts';

const PATH = '/file';
const LIMIT = 4 << 20;
const STEP = 256 << 10;

let loop: ManualLoop;
let fs: MemoryFileSystem;
let calls: string[];

beforeEach(() => {
  loop = new ManualLoop();
  fs = new MemoryFileSystem({ defer: loop.defer });
  calls = [];
});

function open(offset = 0, fill = true): SegmentFile {
  const file = fs.open(PATH, 'create');
  file.truncate(LIMIT);
  file.write(new Uint8Array(offset).fill(1), 0);
  return new SegmentFile(file, offset, LIMIT, { clock: loop, fillAhead: fill });
}

function ones(length: number): Uint8Array {
  return new Uint8Array(length).fill(1);
}

/** Bytes other than zero must be exactly the first `length`. */
function expectOnes(length: number): void {
  const bytes = fs.bytesOf(PATH);
  expect(bytes.subarray(0, length).every((byte) => byte === 1)).toBe(true);
  expect(bytes.subarray(length).every((byte) => byte === 0)).toBe(true);
}

test('zero-fills in steps, a limited distance ahead', () => {
  const segment = open(100);
  segment.fillAhead();
  loop.runAll();
  const ahead = fs.syncs;
  expect(ahead).toBe(Math.floor(((2 << 20) + 100 - 4096) / STEP));
  const writes = 32;
  for (let i = 0; i < writes; i++) {
    segment.write(ones(STEP / writes), () => {});
    loop.runAll();
  }
  expect(fs.syncs).toBe(ahead + writes + 1);
  expectOnes(100 + STEP);
});

test('never zero-fills beyond the segment size', () => {
  open(LIMIT - 5000).fillAhead();
  loop.runAll();
  expect(fs.syncs).toBe(1);
  expect(fs.bytesOf(PATH).length).toBe(LIMIT);
  expectOnes(LIMIT - 5000);
});

test.each([
  ['that ends before a running zero-fill starts immediately', 4096 - 100, 2],
  ['that overlaps a running zero-fill waits for it', 4096 - 99, 1],
])('a write %s', (_, length, operations) => {
  const segment = open(100);
  segment.fillAhead();
  segment.write(ones(length), () => calls.push('written'));
  expect(loop.size).toBe(operations);
  loop.runAll();
  expect(calls).toEqual(['written']);
  expect(segment.offset).toBe(100 + length);
  expectOnes(100 + length);
});

test('a second concurrent write throws', () => {
  const segment = open(100);
  segment.write(ones(10), () => {});
  expect(() => segment.write(ones(10), () => {})).toThrow('WAL write beside another');
});

test('any mix of writes and zero-fills leaves exactly the written bytes', () => {
  for (let seed = 1; seed <= sampleSize(8); seed++) {
    loop = new ManualLoop(seed);
    fs = new MemoryFileSystem({ seed, defer: loop.defer });
    const segment = open();
    let written = 0;
    for (let i = 0; i < 40; i++) {
      const bytes = ones(((seed * 7919 + i * 104_729) % 15_000) + 1);
      segment.write(bytes, () => calls.push('written'));
      for (let tasks = 0; calls.length === 0; tasks++) expect(loop.run() && tasks < 1000).toBe(true);
      calls = [];
      written += bytes.length;
    }
    loop.runAll();
    expect(segment.offset).toBe(written);
    expectOnes(written);
  }
});

test('ENOSPC stops the zero-fill, but not the writes before it', () => {
  const segment = open(100);
  fs.faults.write = { code: 'ENOSPC', afterBytes: 0 };
  segment.fillAhead();
  loop.runAll();
  fs.faults.write = undefined;
  segment.write(ones(10), (error) => calls.push(String(error)));
  loop.runAll();
  expect(calls).toEqual(['undefined']);
  expectOnes(110);
});

test('any other zero-fill error fails the next write, because the kernel may have dropped data', () => {
  const segment = open(100);
  fs.faults.sync = 'EIO';
  segment.fillAhead();
  loop.runAll();
  fs.faults.sync = undefined;
  segment.write(ones(10), (error) => calls.push(String(error?.message)));
  loop.runAll();
  expect(calls).toEqual(['EIO: sync']);
  expectOnes(100);
});

test('close waits for a running zero-fill', () => {
  const segment = open(100);
  segment.fillAhead();
  segment.close(() => calls.push('closed'));
  expect(calls).toEqual([]);
  loop.runAll();
  expect(calls).toEqual(['closed']);
  expect(fs.syncs).toBe(1);
});
