import { describe, expect, test } from 'vitest';
import { Durability } from '#core/raft/durability.ts';
import { Inflights } from '#core/raft/inflights.ts';
import { Progress } from '#core/raft/progress.ts';
import { RaftLog } from '#core/raft/raft-log.ts';
import type { Entry } from '#core/raft/types.ts';
import { confState } from './support/member.ts';
import { entry } from './support/small-cluster.ts';
import * as fc from '../../../support/fast-check.ts';

function logOf(terms: readonly number[], snapshot = { index: 0, term: 0 }): RaftLog {
  return new RaftLog({
    hardState: { term: terms.at(-1) ?? 0, vote: 0n, commit: snapshot.index },
    confState: confState([1n]),
    snapshot,
    entries: terms.map((term, i) => entry(snapshot.index + 1 + i, term, `${i}`)),
    applied: snapshot.index,
  });
}

describe('committed entries that are not yet durable locally', () => {
  /** Appends and commits one entry. Returns the indexes that may be applied now. */
  function commit(log: RaftLog, fields: Partial<Entry> = {}): number[] {
    log.append([{ ...entry(log.lastIndex + 1, log.lastTerm), ...fields }]);
    log.takeUnpersisted();
    log.commitTo(log.lastIndex);
    return log.takeCommitted(Infinity, Infinity).map(({ index }) => index);
  }

  test('are applied, but cannot be compacted yet', () => {
    const log = logOf([1]);
    expect(commit(log)).toEqual([1, 2]);
    log.setApplied(2);
    expect(log.compactable).toBe(1);
  });

  test('are applied only once the first entry of their term is durable', () => {
    const log = logOf([1]);
    expect([commit(log, { term: 2 }), commit(log)]).toEqual([[1], []]);
    log.setDurable(2);
    expect(commit(log)).toEqual([2, 3, 4]);
  });

  test('are applied only once the entries that complete a rejoin are durable', () => {
    const log = logOf([1]);
    log.append([entry(2, 1)]);
    log.syncBeforeApply();
    expect(commit(log)).toEqual([1]);
    log.setDurable(2);
    expect(commit(log)).toEqual([2, 3, 4]);
  });

  test('are applied only up to 64 MiB ahead of the disk', () => {
    const log = logOf([1]);
    const data = new Uint8Array(32 * 1024 ** 2);
    expect([commit(log, { data }), commit(log, { data }), commit(log)]).toEqual([[1, 2], [3], []]);
    log.setDurable(2);
    expect(commit(log)).toEqual([4, 5]);
  });
});

describe('RaftLog', () => {
  test('knows the term at the snapshot index, but no earlier one', () => {
    const log = logOf([3, 4], { index: 7, term: 3 });
    expect([6, 7, 8, 9, 10].map((index) => log.termAt(index))).toEqual([undefined, 3, 3, 4, undefined]);
    expect([log.firstIndex, log.lastIndex, log.lastTerm, log.bytes]).toEqual([8, 9, 4, 2]);
  });

  test('takes its last index and term from the snapshot if it has no entries', () => {
    const log = logOf([], { index: 7, term: 3 });
    expect([log.firstIndex, log.lastIndex, log.lastTerm]).toEqual([8, 7, 3]);
    expect(log.isUpToDate(7, 3)).toBe(true);
    expect(log.isUpToDate(6, 3)).toBe(false);
  });

  test('rejects gaps, decreasing terms, and a commit index beyond its end', () => {
    const log = logOf([1, 2]);
    expect(() => log.append([entry(4, 2)])).toThrow('does not follow');
    expect(() => log.append([entry(3, 1)])).toThrow('does not follow');
    expect(() => log.commitTo(3)).toThrow('beyond the end');
    const torn = { hardState: { term: 1, vote: 0n, commit: 5 }, confState: confState([1n]) };
    const initial = { ...torn, snapshot: { index: 0, term: 0 }, entries: [entry(1, 1)], applied: 0 };
    expect(() => new RaftLog(initial)).toThrow('ends before the commit index');
  });

  test('raises the stored commit index to the applied index at startup', () => {
    const log = new RaftLog({
      hardState: { term: 1, vote: 0n, commit: 1 },
      confState: confState([1n]),
      snapshot: { index: 0, term: 0 },
      entries: [entry(1, 1), entry(2, 1), entry(3, 1)],
      applied: 2,
    });
    expect([log.committed, log.applied]).toEqual([2, 2]);
  });

  test('limits a slice by bytes, but returns at least one entry', () => {
    const log = logOf([1, 1, 1]);
    expect(log.slice(1, 3, 0).map(({ index }) => index)).toEqual([1]);
    expect(log.slice(1, 3, 50).map(({ index }) => index)).toEqual([1, 2]);
    expect(log.slice(2, 3, Infinity).map(({ index }) => index)).toEqual([2, 3]);
  });

  test('counts its payload through append, truncation and compaction', () => {
    const log = logOf([1, 1, 1, 1]);
    log.merge({ index: 1, term: 1 }, [entry(2, 2, 'four')]);
    expect(log.bytes).toBe(5);
    log.commitTo(2);
    log.takeUnpersisted();
    log.setDurable(2);
    expect(log.takeCommitted(Infinity, Infinity)).toHaveLength(2);
    log.setApplied(2);
    log.compactTo(1);
    expect(log.bytes).toBe(4);
  });

  test('counts the memory of an empty entry until it is compacted', () => {
    const log = logOf([1]);
    const before = log.memoryBytes;
    log.append([{ type: 0, term: 1, index: 2, data: new Uint8Array(0) }]);
    expect(log.memoryBytes).toBeGreaterThan(before + 100);
    log.commitTo(2);
    log.takeUnpersisted();
    log.setDurable(2);
    log.takeCommitted(Infinity, Infinity);
    log.setApplied(2);
    log.compactTo(2);
    expect(log.memoryBytes).toBe(0);
  });

  test('merge agrees with a reference model: it keeps matching entries and truncates at the first conflict', async () => {
    const terms = fc.array(fc.integer({ min: 1, max: 3 }), { maxLength: 6 }).map((list) => list.sort((a, b) => a - b));
    await fc.assert(
      fc.property(terms, terms, fc.nat(6), (own, leaders, cut) => {
        const at = Math.min(cut, leaders.length);
        const previous = { index: at, term: leaders[at - 1] ?? 0 };
        const entries: Entry[] = leaders.slice(at).map((term, i) => entry(at + 1 + i, term));
        const log = logOf(own);
        const last = log.merge(previous, entries);
        const after = Array.from({ length: log.lastIndex }, (_, i) => log.termAt(i + 1));
        const follows = at <= own.length && (at === 0 || own[at - 1] === leaders[at - 1]);
        const conflict = leaders.findIndex((term, i) => i >= at && own[i] !== term);
        const merged = conflict === -1 ? own : [...own.slice(0, conflict), ...leaders.slice(conflict)];
        expect([last, after]).toEqual(follows ? [leaders.length, merged] : [undefined, own]);
      }),
      { numRuns: 500 },
    );
  });

  test('highestNotAbove agrees with a linear search', () => {
    const log = logOf([1, 1, 3, 3, 5], { index: 10, term: 1 });
    for (let index = 10; index <= 20; index++) {
      for (let term = 1; term <= 6; term++) {
        let expected = Math.min(index, 15);
        while (expected >= 10 && (log.termAt(expected) ?? 0) > term) expected--;
        expect(log.highestNotAbove(index, term).index).toBe(expected);
      }
    }
    expect(log.highestNotAbove(15, 0)).toEqual({ index: 9, term: undefined });
  });
});

describe('Durability', () => {
  /** Starts write number `sequence` with the unpersisted entries of `log`. */
  function write(log: RaftLog, durability: Durability, sequence: number): void {
    durability.started(sequence, log.takeUnpersisted()[0]?.index ?? 0, { term: 1, commit: 0 });
  }

  test('a completed write is durable only up to the first index that was overwritten since', () => {
    const log = logOf([1]);
    const durability = new Durability(log, 1, 0);
    log.append([entry(2, 1), entry(3, 1)]);
    write(log, durability, 1);
    log.merge({ index: 1, term: 1 }, [entry(2, 2)]);
    durability.acknowledged(1);
    expect(log.durable).toBe(1); // Overwritten, although the new entry is not being written yet.
    write(log, durability, 2);
    log.merge({ index: 1, term: 1 }, [entry(2, 3), entry(3, 3)]);
    write(log, durability, 3);
    durability.acknowledged(2);
    expect(log.durable).toBe(1);
    durability.acknowledged(3);
    expect(log.durable).toBe(3);
  });

  test('a write of only the hard state does not delay entries, and its term is durable once it completes', () => {
    const log = logOf([1]);
    const durability = new Durability(log, 1, 0);
    durability.started(1, 0, { term: 2, commit: 4 });
    durability.started(2, 0, { term: 3, commit: 5 });
    durability.acknowledged(1);
    expect([durability.term, durability.commitStarted, log.durable]).toEqual([2, 5, 1]);
    durability.acknowledged(2);
    expect(durability.term).toBe(3);
  });
});

describe('Inflights', () => {
  test('agrees with a plain list under random operations', async () => {
    await fc.assert(
      fc.property(fc.array(fc.tuple(fc.nat(3), fc.nat(20)), { maxLength: 200 }), (steps) => {
        const window = new Inflights(20, 100);
        let list: [number, number][] = [];
        let next = 1;
        for (const [kind, amount] of steps) {
          if (kind > 0) {
            if (window.full) continue;
            window.add(next, amount);
            list.push([next, amount]);
            next += 1 + (amount % 3);
          } else {
            const to = next - amount;
            window.freeTo(to);
            list = list.filter(([last]) => last > to);
          }
          const bytes = list.reduce((sum, [, size]) => sum + size, 0);
          expect([window.count, window.bytes]).toEqual([list.length, bytes]);
          expect(window.full).toBe(list.length >= 20 || bytes >= 100);
        }
      }),
    );
  });

  test('throws if a message is added to a full window', () => {
    const window = new Inflights(1, 0);
    window.add(1, 10);
    expect(() => window.add(2, 10)).toThrow('full');
    window.clear();
    window.add(2, 10);
    expect(window.bytes).toBe(10);
  });
});

describe('Progress', () => {
  const fresh = (): Progress => new Progress(10, new Inflights(2, 0));

  test('probing pauses after one message, until a response arrives', () => {
    const progress = fresh();
    progress.sent(3, 30, 0);
    expect([progress.paused, progress.next]).toEqual([true, 10]);
    expect(progress.update(12)).toBe(true);
    expect([progress.paused, progress.match, progress.next]).toEqual([false, 12, 13]);
    expect(progress.update(12)).toBe(false);
  });

  test('replicating moves next ahead and pauses when the window is full', () => {
    const progress = fresh();
    progress.becomeReplicate();
    progress.sent(3, 30, 0);
    progress.sent(1, 10, 0);
    expect([progress.next, progress.paused, progress.inflights.count]).toEqual([5, true, 2]);
  });

  test('a rejection moves next back to the hint but not below match, and stale rejections are ignored', () => {
    const progress = fresh();
    expect(progress.stepBack(8, 3)).toBe(false);
    expect(progress.stepBack(9, 3)).toBe(true);
    expect(progress.next).toBe(4);
    progress.update(3);
    // The same probe would only be rejected again.
    expect(progress.stepBack(3, 0)).toBe(false);
    progress.next = 7;
    expect(progress.stepBack(6, 0)).toBe(true);
    expect(progress.next).toBe(4);
    progress.becomeReplicate();
    expect(progress.stepBack(3, 0)).toBe(false);
    progress.sent(4, 4, 0);
    expect(progress.stepBack(7, 0)).toBe(true);
    expect(progress.next).toBe(4);
  });

  test('a hint above the rejected index does not move next forward', () => {
    const progress = fresh();
    expect(progress.stepBack(9, 50)).toBe(true);
    expect(progress.next).toBe(9);
  });

  test('a pending snapshot pauses replication, and probing resumes after the snapshot index', () => {
    const progress = fresh();
    progress.becomeSnapshot(20);
    expect([progress.paused, progress.next]).toEqual([true, 21]);
    progress.becomeProbe();
    expect([progress.paused, progress.next, progress.pendingSnapshot]).toEqual([false, 21, 0]);
  });
});
