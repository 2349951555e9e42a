/** Write latency during a long flush, such as one after a large write on a slow or busy disk. */
import { describe, expect, test } from 'vitest';
import { utf8Encode } from '#core/base/utf8.ts';
import { EntryType, type Entry } from '#core/gen/raftpb.ts';
import { encodeInternalRaftRequest } from '#core/gen/raft-internal.ts';
import { ApplyLoop } from '#server/state/apply-loop.ts';
import { ApplyThrottle } from '#server/state/apply-throttle.ts';
import { Proposals } from '#server/raft/proposals.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const MB = 1024 ** 2;
const OPTIONS = { freeBytes: 24 * MB, bytesMax: 96 * MB };
/** The shortest proposal timeout: 5 s plus two election timeouts. */
const TIMEOUT_MS = 7000;

describe('ApplyThrottle', () => {
  test('does not pause while few bytes are pending', () => {
    let bytes = 0;
    const throttle = new ApplyThrottle(OPTIONS, () => bytes);
    for (; bytes < 24 * MB; bytes += MB) expect(throttle.takePauseMs()).toBe(0);
  });

  test('pauses longer as the buffer fills, and only once for the same bytes', () => {
    let bytes = 24 * MB;
    const throttle = new ApplyThrottle(OPTIONS, () => bytes);
    const pauses: number[] = [];
    for (; bytes < 90 * MB; bytes += MB) pauses.push(throttle.takePauseMs(), throttle.takePauseMs());
    expect(pauses[2]).toBeCloseTo(5000 / 71, 0);
    expect(pauses.at(-2)).toBeCloseTo(5000 / 7, 0);
    expect(pauses.filter((_, i) => i % 2 === 1).every((ms) => ms === 0)).toBe(true);
    bytes = 0;
    expect(throttle.takePauseMs()).toBe(0);
  });

  test('accumulates short pauses into longer ones', () => {
    let bytes = 24 * MB;
    const throttle = new ApplyThrottle(OPTIONS, () => bytes);
    let pauseMs = 0;
    for (let i = 0; i < 10_000; i++, bytes += 100) pauseMs += throttle.takePauseMs();
    expect(pauseMs).toBeGreaterThan(60);
    expect(pauseMs).toBeLessThan(75);
  });
});

/** Closed-loop writers that run while the flush of a large write takes `flushMs`. */
class Writers {
  readonly clock = new ManualClock();
  readonly #proposals = new Proposals(TIMEOUT_MS);
  readonly loop: ApplyLoop;
  bytes = 0;
  written = 0;
  timeouts = 0;
  worstMs = 0;
  #index = 0;

  constructor(entryBytes: number, throttle: boolean) {
    const pauses = new ApplyThrottle(OPTIONS, () => this.bytes);
    this.loop = new ApplyLoop({ clock: this.clock, proposals: this.#proposals }, 0, 0);
    this.loop.start({
      apply: () => {
        this.bytes += entryBytes;
        return { response: undefined, error: undefined, raisesNoSpace: false };
      },
      applyConfChange: () => ({ id: 0n, error: undefined }),
      onTermBegun: () => {},
      onApplied: () => {},
      isBlocked: () => this.bytes >= (throttle ? OPTIONS.bytesMax : OPTIONS.freeBytes),
      takePauseMs: throttle ? () => pauses.takePauseMs() : undefined,
      raiseNoSpace: () => Promise.resolve(),
      applySeconds: () => {},
    });
  }

  async run(writers: number, flushMs: number): Promise<void> {
    const endMs = this.clock.nowMs + flushMs;
    const all = Promise.all(Array.from({ length: writers }, () => this.#write(endMs)));
    while (this.clock.nowMs < endMs) {
      this.clock.advance(5);
      this.#proposals.expire(this.clock.nowMs);
      // Writers that got a response write again.
      await new Promise((resolve) => setImmediate(resolve));
    }
    this.bytes = 0;
    this.loop.resume();
    this.clock.advance(1000);
    await all;
  }

  async #write(endMs: number): Promise<void> {
    while (this.clock.nowMs < endMs) {
      const startMs = this.clock.nowMs;
      const id = BigInt(++this.#index);
      const entry = { type: EntryType.EntryNormal, term: 1, index: this.#index, data: dataOf(id) } as Entry;
      const response = this.#proposals.add(id, { kind: 'none' }, startMs, utf8Encode('x'));
      this.loop.push([entry]);
      await response.then(
        () => this.written++,
        () => this.timeouts++,
      );
      this.worstMs = Math.max(this.worstMs, this.clock.nowMs - startMs);
    }
  }
}

function dataOf(ID: bigint): Uint8Array {
  return encodeInternalRaftRequest({ header: { ID }, alarm: { action: 0, memberID: 0n, alarm: 0 } });
}

describe('writers during a flush of 20 seconds', () => {
  test('time out without the throttle, because applying blocks until the flush ends', async () => {
    const writers = new Writers(5000, false);
    await writers.run(50, 20_000);
    expect(writers.timeouts).toBeGreaterThan(0);
  });

  test.each([
    [50, 5000],
    [500, 1000],
  ])('%i writers of %i bytes do not time out with the throttle', async (count, bytes) => {
    const writers = new Writers(bytes, true);
    await writers.run(count, 20_000);
    expect(writers.timeouts).toBe(0);
    expect(writers.worstMs).toBeLessThan(4000);
    expect(writers.written).toBeGreaterThan(10_000);
  });
});
