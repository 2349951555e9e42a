import { expect, test, vi } from 'vitest';
import type { File } from '#core/ports/file-system.ts';
import { SegmentFile } from '#adapters/storage/wal/segment-file.ts';
import { ManualLoop } from '../../../../support/manual-loop.ts';
import { MemoryFileSystem } from '../../../../support/memory-file-system.ts';

const LIMIT_BYTES = 16 << 20;
const MEASURED_BYTES = 3_000_000;

/** Returns a function that appends a group per millisecond, and returns the bytes written per byte of these groups. */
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
  const segment = new SegmentFile(file, 0, LIMIT_BYTES, { clock: loop });
  segment.fillAhead();
  loop.runAll();
  return (groupBytes) => {
    const group = new Uint8Array(groupBytes);
    writtenBytes = 0;
    for (let bytes = 0; bytes < MEASURED_BYTES; bytes += groupBytes) {
      loop.nowMs += 1;
      segment.write(group, () => {});
      loop.runAll();
    }
    return writtenBytes / MEASURED_BYTES;
  };
}

test.each([15_000, 40_000, 500_000])('frequent groups of %i bytes are written once', (groupBytes) => {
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

/** Group commit on a disk where a write to a hole takes three requests, because it also commits the journal. */
class JournaledLog {
  readonly clock = new ManualLoop();
  readonly #segment: SegmentFile;
  readonly #inFlight: { endMs: number; end: () => void }[] = [];
  #allocatedTo = 0;
  zeroBytes = 0;

  constructor(requestMs: number) {
    const file: Pick<File, 'writeDurableAsync'> = {
      writeDurableAsync: (bytes, position, done) => {
        const to = position + bytes.length;
        if (bytes[0] === 0) this.zeroBytes += bytes.length;
        const end = (): void => {
          this.#allocatedTo = Math.max(this.#allocatedTo, to);
          done(undefined);
        };
        this.#inFlight.push({ endMs: this.clock.nowMs + (to > this.#allocatedTo ? 3 : 1) * requestMs, end });
        this.#inFlight.sort((a, b) => a.endMs - b.endMs);
      },
    };
    this.#segment = new SegmentFile(file as File, 0, Infinity, { clock: this.clock });
  }

  /** Each group holds what arrived during the previous write. Returns the duration of each write. */
  offer(bytesPerMs: number, groups: number): number[] {
    const durationsMs: number[] = [];
    for (let i = 0; i < groups; i++) {
      const startMs = this.clock.nowMs;
      const group = new Uint8Array(bytesPerMs * (durationsMs.at(-1) ?? 1)).fill(1, 0, 1);
      this.#segment.write(group, () => durationsMs.push(this.clock.nowMs - startMs));
      while (durationsMs.length === i) {
        const { endMs, end } = this.#inFlight.shift()!;
        this.clock.nowMs = endMs;
        end();
      }
    }
    return durationsMs;
  }
}

test.each([
  [2, 2000],
  [10, 100],
  [10, 400],
  [10, 2000],
  [50, 400],
])('at %i ms per request and %i kB/s, a write takes one request again after a burst', (requestMs, bytesPerMs) => {
  const log = new JournaledLog(requestMs);
  expect(log.offer(10_000, 100).at(-1)).toBe(3 * requestMs);
  expect(new Set(log.offer(bytesPerMs, 500).slice(100))).toEqual(new Set([requestMs]));
});

test('on a very slow disk, groups that outrun the fill do not wait for it', () => {
  const log = new JournaledLog(200);
  expect(new Set(log.offer(2000, 100).slice(10))).toEqual(new Set([600]));
});

test('an idle hour does not make the next burst write its bytes twice', () => {
  const log = new JournaledLog(1);
  log.offer(100, 100);
  log.clock.nowMs += 3_600_000;
  log.offer(20_000, 100);
  log.zeroBytes = 0;
  log.offer(20_000, 100);
  expect(log.zeroBytes).toBe(0);
});
