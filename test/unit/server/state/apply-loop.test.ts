import { describe, expect, test } from 'vitest';
import type { ApplyResult, EntryJob } from '#core/apply/applier.ts';
import type { Command } from '#core/apply/command.ts';
import { etcdError } from '#core/base/etcd-error.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import { EntryType, encodeConfChange, type Entry } from '#core/gen/raftpb.ts';
import { encodeRequest } from '#core/gen/etcdserver.ts';
import { encodeInternalRaftRequest } from '#core/gen/raft-internal.ts';
import { ApplyLoop } from '#server/state/apply-loop.ts';
import { Proposals } from '#server/raft/proposals.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const OK: ApplyResult = { response: { header: { revision: 9 } }, error: undefined, raisesNoSpace: false };

function entry(index: number, data: Uint8Array, type: number = EntryType.EntryNormal, term = 1): Entry {
  return { type, term, index, data };
}

function alarm(index: number, id: bigint): Entry {
  return entry(index, encodeInternalRaftRequest({ header: { ID: id }, alarm: { action: 0, memberID: 0n, alarm: 0 } }));
}

class Rig {
  readonly clock = new ManualClock();
  readonly proposals = new Proposals(7000);
  readonly log: string[] = [];
  result: ApplyResult | EntryJob = OK;
  isBlocked = false;
  applyMs = 0;
  /** Resolving this raises the alarm that the loop waits for. */
  raised = Promise.withResolvers<void>();
  readonly loop: ApplyLoop;

  constructor(applied = 0) {
    this.loop = new ApplyLoop({ clock: this.clock, proposals: this.proposals }, applied, 0);
    this.loop.start({
      apply: (command: Command) => {
        this.log.push(command.kind);
        this.clock.nowMs += this.applyMs;
        return this.result;
      },
      applyConfChange: () => {
        this.log.push('confChange');
        return { id: 7n, error: etcdError('MemberExist') };
      },
      onTermBegun: (term) => this.log.push(`term ${term}`),
      onApplied: (index) => this.log.push(`applied ${index}`),
      isBlocked: () => this.isBlocked,
      raiseNoSpace: () => this.raised.promise,
      applySeconds: () => {},
    });
  }

  settle(): Promise<void> {
    return new Promise((resolve) => setImmediate(resolve));
  }
}

describe('ApplyLoop', () => {
  test.each([
    [0, 2],
    [8, 10],
    [100, 15],
  ])('with a backlog and %d ms of other work, the next slice takes %d ms', (othersMs, sliceMs) => {
    const rig = new Rig();
    const due: (() => void)[] = [];
    rig.clock.soon = (run) => void due.push(run);
    rig.applyMs = 1;
    rig.loop.push(Array.from({ length: 100 }, (_, at) => alarm(at + 1, 1n)));
    expect(rig.loop.appliedIndex).toBe(2);
    rig.clock.nowMs += othersMs;
    due.shift()?.();
    expect(rig.loop.appliedIndex).toBe(2 + sliceMs);
  });

  test('applies every kind of entry in order, and reports the applied index once per batch', () => {
    const rig = new Rig(4);
    const legacy = encodeRequest({ ID: 1n, method: 'PUT', path: '/0/version', val: '3.5.0' });
    const change = encodeConfChange({ id: 7n, type: 0, nodeId: 2n, context: new Uint8Array(0) });
    rig.loop.push([
      entry(5, new Uint8Array(0), EntryType.EntryNormal, 3),
      alarm(6, 1n),
      entry(7, change, EntryType.EntryConfChange),
      entry(8, legacy),
    ]);
    expect(rig.log).toEqual(['term 3', 'alarm', 'confChange', 'clusterVersionSet', 'applied 8']);
    expect([rig.loop.appliedIndex, rig.loop.appliedTerm]).toEqual([8, 1]);
  });

  test('throws on a gap in the committed log', () => {
    expect(() => new Rig(4).loop.push([alarm(6, 1n)])).toThrow('a gap in the committed log');
  });

  test('settles each proposal with its response or its error', async () => {
    const rig = new Rig();
    const command: Command = { kind: 'none' };
    const succeeded = rig.proposals.add(1n, command, 0, utf8Encode('x'));
    const refused = rig.proposals.add(7n, command, 0, utf8Encode('y'));
    rig.loop.push([alarm(1, 1n), entry(2, new Uint8Array(0), EntryType.EntryConfChange)]);
    expect(await succeeded).toEqual({ header: { revision: 9 } });
    await expect(refused).rejects.toThrow('etcdserver: member ID already exist');
  });

  test('rejects the write that exceeded the quota only after the NOSPACE alarm is raised', async () => {
    const rig = new Rig();
    rig.result = { response: undefined, error: etcdError('NoSpace'), raisesNoSpace: true };
    let outcome = 'waiting';
    const response = rig.proposals.add(1n, { kind: 'none' }, 0, utf8Encode('x'));
    response.catch((error: unknown) => (outcome = String(error)));
    rig.loop.push([alarm(1, 1n)]);
    await rig.settle();
    expect([outcome, rig.loop.appliedIndex]).toEqual(['waiting', 1]);
    rig.raised.resolve();
    await rig.settle();
    expect(outcome).toContain('database space exceeded');
  });

  test('yields to the event loop in the middle of many entries', () => {
    const rig = new Rig();
    rig.clock.costMs = 3;
    rig.loop.push(Array.from({ length: 200 }, (_, at) => alarm(at + 1, 1n)));
    const first = rig.loop.appliedIndex;
    expect(first).toBeLessThan(200);
    expect(rig.loop.backlog).toBe(200 - first);
    rig.loop.push([alarm(201, 1n)]);
    expect(rig.loop.appliedIndex).toBe(first);
    rig.clock.costMs = 0;
    rig.clock.advance(1000);
    expect([rig.loop.appliedIndex, rig.loop.backlog]).toEqual([201, 0]);
  });

  test('waits while the write buffer is full', () => {
    const rig = new Rig();
    rig.isBlocked = true;
    rig.loop.push([alarm(1, 1n)]);
    rig.clock.advance(1000);
    expect(rig.loop.appliedIndex).toBe(0);
    rig.isBlocked = false;
    rig.loop.resume();
    expect(rig.loop.appliedIndex).toBe(1);
  });

  describe('an entry that takes several time slices to apply', () => {
    /** The next entry is such an entry. `left` counts its remaining steps, and `closed` the calls of close(). */
    class LargeEntryRig extends Rig {
      left = 50;
      closed = 0;
      mustWait = false;

      constructor() {
        super();
        this.clock.costMs = 1;
        this.result = {
          isBlocked: () => this.mustWait,
          step: () => --this.left === 0,
          result: () => OK,
          close: () => this.closed++,
        };
        this.loop.push([alarm(1, 1n)]);
        this.result = OK;
        this.loop.push([alarm(2, 2n)]);
      }
    }

    test('counts as applied after its last step, blocks later entries, and yields to the event loop', async () => {
      const rig = new LargeEntryRig();
      const response = rig.proposals.add(1n, { kind: 'none' }, 0, utf8Encode('x'));
      const notified: number[] = [];
      rig.loop.whenApplied(1, () => notified.push(rig.left));
      expect([rig.loop.appliedIndex, rig.loop.backlog, rig.loop.isWithinEntry]).toEqual([0, 2, true]);
      expect(rig.left).toBeGreaterThan(40);
      expect(rig.log).toEqual(['alarm']);
      rig.clock.advance(1000);
      expect(await response).toEqual({ header: { revision: 9 } });
      expect([notified, rig.loop.appliedIndex, rig.loop.backlog, rig.closed]).toEqual([[0], 2, 0, 1]);
    });

    test('continues while the write buffer is full, but pauses while its own job is blocked', () => {
      const rig = new LargeEntryRig();
      rig.isBlocked = true;
      rig.mustWait = true;
      rig.clock.advance(1000);
      const { left } = rig;
      rig.clock.advance(1000);
      expect([rig.left, rig.loop.appliedIndex]).toEqual([left, 0]);
      rig.mustWait = false;
      rig.loop.resume();
      rig.clock.advance(1000);
      expect([rig.left, rig.loop.appliedIndex]).toEqual([0, 1]);
    });

    test('is aborted and closed by stop()', () => {
      const rig = new LargeEntryRig();
      rig.loop.stop();
      rig.clock.advance(1000);
      expect([rig.loop.appliedIndex, rig.closed, rig.loop.isWithinEntry]).toEqual([0, 1, false]);
    });
  });

  test('whenApplied() calls back immediately for an applied index, and otherwise once it is applied, in any order of calls', () => {
    const rig = new Rig(4);
    const notified: number[] = [];
    for (const index of [4, 5, 8, 6, 5]) rig.loop.whenApplied(index, () => notified.push(index));
    expect(notified).toEqual([4]);
    rig.loop.push([alarm(5, 1n), alarm(6, 1n), alarm(7, 1n)]);
    expect(notified).toEqual([4, 5, 5, 6]);
    // Only the last index of the batch is reported.
    expect(rig.log.at(-1)).toBe('applied 7');
  });

  test('a cancelled whenApplied() does not call back, and a repeated cancellation affects no other waiter', () => {
    const rig = new Rig();
    const notified: string[] = [];
    const [, cancel] = ['a', 'b', 'c'].map((name) => rig.loop.whenApplied(1, () => notified.push(name)));
    cancel?.();
    cancel?.();
    rig.loop.push([alarm(1, 1n)]);
    expect(notified).toEqual(['a', 'c']);
  });

  test('applies nothing after stop(), even in the middle of a batch', () => {
    const rig = new Rig();
    rig.clock.costMs = 3;
    rig.loop.push(Array.from({ length: 200 }, (_, at) => alarm(at + 1, 1n)));
    const before = rig.loop.appliedIndex;
    rig.loop.stop();
    rig.loop.push([alarm(201, 1n)]);
    rig.loop.resume();
    rig.clock.advance(1000);
    expect(rig.loop.appliedIndex).toBe(before);
  });
});
