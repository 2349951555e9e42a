/** When followers learn the commit index: with the next entries, immediately, or after a short delay. */
import { beforeEach, expect, test } from 'vitest';
import { CommitCoalescer } from '#server/raft/commit-coalescer.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

let clock: ManualClock;
let raft: { commitHeld: number; holdsCommits: boolean; sendCommit: () => void };
let sent: number[];
let coalescer: CommitCoalescer;

beforeEach(() => {
  clock = new ManualClock();
  sent = [];
  raft = {
    commitHeld: 0,
    holdsCommits: false,
    sendCommit() {
      sent.push(raft.commitHeld);
      raft.commitHeld = 0;
    },
  };
  coalescer = new CommitCoalescer({ raft, clock, onChange: () => {} });
});

/** Makes sequential writes, each `gapMs` after the commit of the previous one. */
function write(count: number, gapMs: number): void {
  for (let i = 0; i < count; i++) {
    coalescer.note(true, false);
    coalescer.note(false, true);
    clock.advance(gapMs);
  }
  coalescer.note(true, false);
}

test('commit updates are held back for the next append while writes arrive in quick succession', () => {
  write(30, 0.4);
  expect(raft.holdsCommits).toBe(true);
});

test('commit updates are not held back while writes are far apart, even after a burst', () => {
  write(30, 5);
  expect(raft.holdsCommits).toBe(false);
  write(30, 0.4);
  write(30, 5);
  expect(raft.holdsCommits).toBe(false);
});

test('a held commit update is sent after 1 ms if no append follows', () => {
  raft.commitHeld = 7;
  coalescer.note(false, true);
  clock.advance(0.9);
  expect(sent).toEqual([]);
  clock.advance(0.2);
  expect(sent).toEqual([7]);
});

test('a commit update sent with an append is not sent again, and the next one gets its own 1 ms delay', () => {
  raft.commitHeld = 7;
  coalescer.note(false, true);
  clock.advance(0.5);
  raft.commitHeld = 0;
  coalescer.note(true, false);
  raft.commitHeld = 8;
  coalescer.note(false, true);
  clock.advance(0.6);
  expect(sent).toEqual([]);
  clock.advance(1);
  expect(sent).toEqual([8]);
});

test('no commit update is sent after stop()', () => {
  raft.commitHeld = 7;
  coalescer.note(false, true);
  coalescer.stop();
  clock.advance(10);
  expect(sent).toEqual([]);
});
