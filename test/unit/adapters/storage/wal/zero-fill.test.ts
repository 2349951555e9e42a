import { expect, test, vi } from 'vitest';
import { SegmentFile } from '#adapters/storage/wal/segment-file.ts';
import { ManualLoop } from '../../../../support/manual-loop.ts';
import { MemoryFileSystem } from '../../../../support/memory-file-system.ts';

const LIMIT_BYTES = 16 << 20;
const MEASURED_BYTES = 3_000_000;

/** Returns a function that appends groups of one size, and returns the bytes written per byte of these groups. */
function openSegment(): (groupBytes: number) => number {
  const loop = new ManualLoop();
  const file = new MemoryFileSystem({ defer: loop.defer }).open('/file', 'create');
  file.truncate(LIMIT_BYTES);
  // Only the sizes matter.
  let writtenBytes = 0;
  vi.spyOn(file, 'writeDurableAsync').mockImplementation((bytes, _, done) => {
    writtenBytes += bytes.length;
    loop.defer(() => done(undefined));
  });
  const segment = new SegmentFile(file, 0, LIMIT_BYTES, {});
  segment.fillAhead();
  loop.runAll();
  return (groupBytes) => {
    const group = new Uint8Array(groupBytes);
    writtenBytes = 0;
    for (let bytes = 0; bytes < MEASURED_BYTES; bytes += groupBytes) {
      segment.write(group, () => {});
      loop.runAll();
    }
    return writtenBytes / MEASURED_BYTES;
  };
}

test.each([15_000, 40_000, 500_000])('groups of %i bytes are written once', (groupBytes) => {
  expect(openSegment()(groupBytes)).toBe(1);
});

test.each([500, 5000])('groups of %i bytes go to blocks that were filled with zeros', (groupBytes) => {
  expect(openSegment()(groupBytes)).toBeGreaterThan(1.9);
});

test('the fill follows the size of the groups', () => {
  const append = openSegment();
  append(40_000);
  expect(append(500)).toBeGreaterThan(1.9);
  expect(append(40_000)).toBeLessThan(1.2);
});
