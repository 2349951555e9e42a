import { expect, test } from 'vitest';
import { silentLogger } from '#core/ports/logger.ts';
import type { Finding } from '#core/ports/verifier.ts';
import { UnreadableWatch } from '#server/integrity/unreadable-watch.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const RETRY_MS = 10_000;
const DATABASE = { file: 'database', fault: 'EIO' } as Finding;

/** A watch that has seen its first failure at time 0. */
async function start(hasSource = true) {
  const clock = new ManualClock();
  const lasting: Finding[] = [];
  const scrubsMs: number[] = [];
  const watch = new UnreadableWatch({
    clock,
    logger: silentLogger,
    retryMs: RETRY_MS,
    scrub: () => void scrubsMs.push(clock.nowMs),
    hasSource: () => Promise.resolve(hasSource),
    onLasting: (finding) => void lasting.push(finding),
  });
  const failAt = (nowMs: number, finding = DATABASE): Promise<void> => {
    clock.nowMs = nowMs;
    return watch.failed(finding);
  };
  await failAt(0);
  return { clock, watch, lasting, scrubsMs, failAt };
}

test('a failure causes a repair once it has lasted', async () => {
  const { lasting, failAt } = await start();
  await failAt(RETRY_MS - 1);
  expect(lasting).toEqual([]);
  await failAt(RETRY_MS);
  expect(lasting).toEqual([DATABASE]);
});

test('a lasting failure causes no repair without a source', async () => {
  const { watch, lasting, failAt } = await start(false);
  await failAt(RETRY_MS);
  expect([watch.isUnreadable, lasting]).toEqual([true, []]);
});

test('a failure of another file starts the wait again', async () => {
  const { lasting, failAt } = await start();
  await failAt(RETRY_MS, { ...DATABASE, file: 'wal' });
  expect(lasting).toEqual([]);
});

test('a scrub that passes during the search for a source cancels the repair and further scrubs', async () => {
  const { watch, lasting, scrubsMs, failAt } = await start();
  const failed = failAt(RETRY_MS);
  watch.passed();
  await failed;
  watch.tick();
  expect([watch.isUnreadable, lasting, scrubsMs]).toEqual([false, [], []]);
});

test('scrubs repeat every second at first, and back off to once a minute', async () => {
  const { clock, watch, scrubsMs } = await start(false);
  for (; clock.nowMs < 600_000; clock.advance(500)) watch.tick();
  const pausesMs = scrubsMs.map((atMs, i) => atMs - (scrubsMs[i - 1] ?? 0));
  expect(pausesMs.slice(0, 11)).toEqual([...Array<number>(10).fill(1000), 2500]);
  expect(pausesMs.at(-1)).toBe(60_000);
});
