/** What writers wait for while a flush takes long, as it does after a large write on a slow or busy disk. */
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
/** Of the least time after which a proposal is given up: 5 s and two elections. */
const TIMEOUT_MS = 7000;

describe('ApplyThrottle', () => {
  test('slows nothing down while little is pending', () => {
    let bytes = 0;
    const pace = new ApplyThrottle(OPTIONS, () => bytes);
    for (; bytes < 24 * MB; bytes += MB) expect(pace.takePauseMs()).toBe(0);
  });

  test('asks for more rest the less room there is, and for none twice', () => {
    let bytes = 24 * MB;
    const pace = new ApplyThrottle(OPTIONS, () => bytes);
    const rests: number[] = [];
    for (; bytes < 90 * MB; bytes += MB) rests.push(pace.takePauseMs(), pace.takePauseMs());
    expect(rests[2]).toBeCloseTo(5000 / 71, 0);
    expect(rests.at(-2)).toBeCloseTo(5000 / 7, 0);
    expect(rests.filter((_, i) => i % 2 === 1).every((ms) => ms === 0)).toBe(true);
    bytes = 0;
    expect(pace.takePauseMs()).toBe(0);
  });

  test('puts short rests together', () => {
    let bytes = 24 * MB;
    const pace = new ApplyThrottle(OPTIONS, () => bytes);
    let restMs = 0;
    for (let i = 0; i < 10_000; i++, bytes += 100) restMs += pace.takePauseMs();
    expect(restMs).toBeGreaterThan(60);
    expect(restMs).toBeLessThan(75);
  });
});

/** Writers that write again as soon as they are answered, while a flush of a large write takes `flushMs`. */
class Writers {
  readonly clock = new ManualClock();
  readonly #proposals = new Proposals(TIMEOUT_MS);
  readonly loop: ApplyLoop;
  bytes = 0;
  written = 0;
  timeouts = 0;
  worstMs = 0;
  #index = 0;

  constructor(entryBytes: number, pace: boolean) {
    const rests = new ApplyThrottle(OPTIONS, () => this.bytes);
    this.loop = new ApplyLoop({ clock: this.clock, proposals: this.#proposals }, 0, 0);
    this.loop.start({
      apply: () => {
        this.bytes += entryBytes;
        return { response: undefined, error: undefined, raisesNoSpace: false };
      },
      applyConfChange: () => ({ id: 0n, error: undefined }),
      onTermBegun: () => {},
      onApplied: () => {},
      isBlocked: () => this.bytes >= (pace ? OPTIONS.bytesMax : OPTIONS.freeBytes),
      takePauseMs: pace ? () => rests.takePauseMs() : undefined,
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
      // Those that were answered write again.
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
      const answer = this.#proposals.add(id, { kind: 'none' }, startMs, utf8Encode('x'));
      this.loop.push([entry]);
      await answer.then(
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
  test('time out where applying waits for its end', async () => {
    const writers = new Writers(5000, false);
    await writers.run(50, 20_000);
    expect(writers.timeouts).toBeGreaterThan(0);
  });

  test.each([
    [50, 5000],
    [500, 1000],
  ])('%i writers of %i bytes are answered in time where it slows down', async (count, bytes) => {
    const writers = new Writers(bytes, true);
    await writers.run(count, 20_000);
    expect(writers.timeouts).toBe(0);
    expect(writers.worstMs).toBeLessThan(4000);
    expect(writers.written).toBeGreaterThan(10_000);
  });
});
