import { beforeEach, expect, test } from 'vitest';
import { silentLogger } from '#core/ports/logger.ts';
import { StallDetector } from '#server/disk/stall-detector.ts';
import { WriteProgress } from '#server/disk/write-progress.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

let clock: ManualClock;
let wal: WriteProgress;
let commits: WriteProgress;
let commitBytes: number;
/** How long a probe takes. */
let probeMs: number;
let probes: number;
/** Added to the monotonic time without running timers, as when the process is paused. */
let pausedMs: number;
let logged: string[];

beforeEach(() => {
  clock = new ManualClock();
  [wal, commits] = [new WriteProgress(), new WriteProgress()];
  [commitBytes, probeMs, probes, pausedMs] = [0, 1, 0, 0];
  logged = [];
});

function start(electionMs = 1000): StallDetector {
  const log = (message: string): void => void logged.push(message.replace(/:.*/, ''));
  const detector = new StallDetector({
    clock: {
      wallMs: () => 0,
      monotonicMs: () => clock.monotonicMs() + pausedMs,
      after: (ms, run) => clock.after(ms, run),
      soon: (run) => clock.soon(run),
    },
    logger: { ...silentLogger, info: log, error: log },
    electionMs,
    wal,
    commits,
    commitBytes: () => commitBytes,
    probe: (done) => {
      probes++;
      clock.after(probeMs, done);
    },
  });
  detector.start();
  return detector;
}

test('a hanging WAL write is reported as slow, then as stalled, and as healthy after it returns', () => {
  const detector = start();
  const changes: string[] = [];
  detector.onChange(() => changes.push(detector.health));
  clock.advance(60_000);
  wal.begin();
  clock.advance(2900);
  expect(changes).toEqual(['slow']);
  clock.advance(400);
  expect([detector.hasStalled('wal'), detector.hasStalled('database'), logged]).toEqual([
    true,
    false,
    ['disk stalled'],
  ]);
  clock.advance(60_000);
  wal.end();
  clock.advance(200);
  expect(logged).toEqual(['disk stalled', 'disk stalled', 'disk recovered from a stall']);
  expect(detector.health).toBe('slow');
  clock.advance(6000);
  expect([changes, detector.total]).toEqual([['slow', 'stalled', 'slow', 'healthy'], 1]);
});

test('a WAL that is always busy but makes progress is healthy', () => {
  const detector = start();
  wal.begin();
  for (let i = 0; i < 100; i++) {
    clock.advance(1000);
    expect(detector.health).toBe('healthy');
    wal.step();
  }
});

test('the stall timeout is twice the election timeout, but at least 3 s', () => {
  expect([start(100).timeoutMs, start(1000).timeoutMs, start(5000).timeoutMs]).toEqual([3000, 3000, 10_000]);
});

test('a pause of the process does not count as a disk stall', () => {
  const detector = start();
  wal.begin();
  clock.advance(200);
  pausedMs = 60_000;
  clock.advance(200);
  expect(detector.health).toBe('healthy');
});

test('a short commit does not trigger a disk probe', () => {
  start();
  commits.begin();
  clock.advance(400);
  commits.end();
  clock.advance(10_000);
  expect(probes).toBe(0);
});

test('a hanging database commit counts as stalled after 3 s if the disk probe hangs too, and only one probe runs at a time', () => {
  const detector = start();
  probeMs = 1e9;
  commits.begin();
  clock.advance(3300);
  expect([detector.hasStalled('wal'), detector.hasStalled('database'), probes]).toEqual([false, true, 1]);
  commits.end();
  clock.advance(200);
  expect(detector.isStalled).toBe(false);
});

test.each([
  [0, 21_000],
  [4_000_000, 101_000],
])('a commit of %d bytes may take %d ms before it counts as stalled, if disk probes succeed', (bytes, limitMs) => {
  const detector = start();
  [commitBytes, probeMs] = [bytes, 500];
  commits.begin();
  clock.advance(limitMs);
  expect([detector.health, detector.total]).toEqual(['healthy', 0]);
  clock.advance(1000);
  expect(detector.hasStalled('database')).toBe(true);
});

test('a defragmentation of any duration counts as stalled only if the disk probe hangs', () => {
  const detector = start();
  commits.isHeld = true;
  clock.advance(600_000);
  expect([detector.health, detector.total]).toEqual(['healthy', 0]);
  probeMs = 1e9;
  clock.advance(3400);
  expect(detector.hasStalled('database')).toBe(true);
  commits.isHeld = false;
  clock.advance(200);
  expect(detector.isStalled).toBe(false);
});
