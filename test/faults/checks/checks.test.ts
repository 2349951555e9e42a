/** Tests the checkers: a valid history passes, and each kind of corruption violates the expected rule. */
import { describe, expect, test } from 'vitest';
import {
  type OperationResult,
  type Entry,
  History,
  type Operation,
  type Request,
  type WatchedEvent,
} from '../history.ts';
import { check } from '../round.ts';
import { Ledger } from './ledger.ts';
import { checkSingleKeys } from './single-keys.ts';
import { Violation } from './violation.ts';

function entry(key: string, value: string, mod: number, create = mod, version = 1, lease = 0n): Entry {
  return { key, value, create, mod, version, lease };
}

const A1 = entry('r/0', 'v1', 2);
const A2 = entry('r/0', 'v2', 3, 2, 2);
const B1 = entry('l/x', 'v3', 5, 5, 1, 77n);
const GONE_A: Entry = { key: 'r/0', value: '', create: 0, mod: 4, version: 0, lease: 0n };
const GONE_B: Entry = { ...GONE_A, key: 'l/x', mod: 6 };

const EVENTS: readonly WatchedEvent[] = [
  { type: 'PUT', entry: A1, prev: undefined },
  { type: 'PUT', entry: A2, prev: A1 },
  { type: 'DELETE', entry: GONE_A, prev: A2 },
  { type: 'PUT', entry: B1, prev: undefined },
  { type: 'DELETE', entry: GONE_B, prev: B1 },
];

const put = (key: string, value: string, lease?: bigint): Request => {
  return {
    kind: 'change',
    change: lease === undefined ? { kind: 'put', key, value } : { kind: 'put', key, value, lease },
  };
};
const swap = (key: string, equals: number, value: string): Request => {
  return { kind: 'guarded', guard: { key, target: 'mod', equals }, change: { kind: 'put', key, value } };
};
const read = (key: string): Request => ({ kind: 'range', key });
const remove = (key: string): Request => ({ kind: 'change', change: { kind: 'delete', key } });

class HistoryBuilder {
  readonly history = new History();

  add(callMs: number, returnMs: number, request: Request, result?: OperationResult): this {
    const operation = this.history.begin('c', 'm1', request);
    this.history.operations.splice(-1, 1, { ...operation, callMs, returnMs: result ? returnMs : Infinity, result });
    return this;
  }
}

/** The events above, as two clients and a watch observe them. */
function good(): History {
  const one = { count: 1, more: false };
  const { history } = new HistoryBuilder()
    .add(0, 1, put('r/0', 'v1'), { revision: 2 })
    .add(2, 3, read('r/0'), { revision: 2, entries: [A1], ...one })
    .add(4, 9, swap('r/0', 2, 'v2'))
    .add(10, 11, read('r/0'), { revision: 3, entries: [A2], ...one })
    .add(12, 13, swap('r/0', 2, 'v9'), { revision: 3, succeeded: false, entries: [A2] })
    .add(14, 15, remove('r/0'), { revision: 4, deleted: 1 })
    .add(16, 17, read('r/0'), { revision: 4, entries: [], count: 0, more: false })
    .add(100, 101, put('l/x', 'v3', 77n), { revision: 5 });
  history.leases.push({
    id: 77n,
    ttlMs: 2000,
    keys: new Set(['l/x']),
    protectedFromMs: 99,
    renewals: [],
    revokedMs: Infinity,
  });
  history.seen.push({ atMs: 1, revision: 2 }, { atMs: 11, revision: 3 }, { atMs: 101, revision: 5 });
  history.seen.push({ atMs: 2200, revision: 6 });
  history.watches.push({
    name: 'w',
    key: 'r/',
    end: 'r0',
    prevKv: true,
    fromRevision: 1,
    deliveries: [
      { kind: 'resumed', revision: 1, member: 'm1' },
      { kind: 'events', events: EVENTS.slice(0, 2), revision: 3, member: 'm1' },
      { kind: 'resumed', revision: 4, member: 'm2' },
      { kind: 'events', events: EVENTS.slice(2, 3), revision: 4, member: 'm2' },
      { kind: 'progress', revision: 6, member: 'm2' },
    ],
  });
  history.holdings.push(
    { lock: 'plain', holder: 'one', token: 10, fromMs: 0, untilMs: 50 },
    { lock: 'plain', holder: 'two', token: 12, fromMs: 60, untilMs: 70 },
  );
  return history;
}

function verdict(corrupt: (history: History) => void, events = EVENTS, revision = 6): string {
  const history = good();
  corrupt(history);
  try {
    check(history, new Ledger(events, revision));
    return 'good';
  } catch (error) {
    if (error instanceof Violation) return error.rule;
    throw error;
  }
}

function alter(at: number, result: Partial<OperationResult>, times: { callMs?: number; returnMs?: number } = {}) {
  return (history: History): void => {
    const operation = history.operations[at];
    if (operation?.result === undefined) throw new Error(`operation ${at} has no response`);
    history.operations[at] = { ...operation, ...times, result: { ...operation.result, ...result } };
  };
}

function deliver(at: number, count: number, ...instead: History['watches'][number]['deliveries']) {
  return (history: History): void => {
    history.watches[0]?.deliveries.splice(at, count, ...instead);
  };
}

describe('the history checker', () => {
  test('accepts a valid history that includes an operation with an unknown outcome', () => {
    expect(verdict(() => {})).toBe('good');
  });

  test('detects a lost acknowledged write', () => {
    const lost = (history: History): void => {
      const operation = history.begin('c', 'm1', put('r/1', 'v4'));
      history.end(operation, { revision: 4 });
    };
    expect(verdict(lost)).toBe('acknowledged write lost');
  });

  test('detects a write that no client sent, or that was applied twice', () => {
    expect(verdict((history) => history.operations.splice(2, 1))).toBe('unrequested or duplicate put');
    const twice = entry('r/0', 'v1', 7);
    const events = [...EVENTS, { type: 'PUT', entry: twice, prev: undefined } as const];
    expect(verdict(() => {}, events, 7)).toBe('unrequested or duplicate put');
  });

  test('detects a delete that no client sent', () => {
    expect(verdict((history) => history.operations.splice(5, 1))).toBe('unrequested or duplicate delete');
  });

  test('detects a response older than a revision that a client had already observed', () => {
    expect(verdict(alter(3, { revision: 2, entries: [A1] }, { callMs: 18, returnMs: 19 }))).toBe('stale response');
  });

  test('detects a response that does not match the store at its revision', () => {
    expect(verdict(alter(3, { entries: [A1] }))).toBe('wrong response');
    expect(verdict(alter(3, { entries: [] }))).toBe('wrong response');
    expect(verdict(alter(3, { count: 2 }))).toBe('wrong count or more flag');
    const nothingDeleted = (history: History): void => {
      history.end(history.begin('c', 'm1', remove('l/x')), { revision: 5, deleted: 0 });
      alter(8, {}, { callMs: 102, returnMs: 103 })(history);
    };
    expect(verdict(nothingDeleted)).toBe('wrong delete count');
    expect(verdict(alter(4, { succeeded: true, revision: 3 }))).toBe('acknowledged write lost');
    expect(verdict(alter(6, { revision: 9 }))).toBe('a revision that does not exist');
  });

  test('detects a txn that succeeded although its compare was false', () => {
    const heedless = (history: History): void => {
      history.operations.splice(2, 1);
      history.end(history.begin('c', 'm1', swap('r/0', 1, 'v2')), { revision: 3, succeeded: true });
    };
    expect(verdict(heedless)).toBe('wrong compare result');
  });

  test('detects a write that took effect before it was sent', () => {
    const operationsLater = (history: History): void => {
      const [first] = history.operations.splice(2, 1);
      if (first !== undefined) history.operations.push({ ...first, callMs: 12 });
    };
    expect(verdict(operationsLater)).toBe('write applied before it was sent');
  });

  test('detects a non-linearizable key from values and times alone, ignoring revisions', () => {
    expect(checkSingleKeys(good())).toBe(7);
    const late = good();
    alter(6, {}, { callMs: 7, returnMs: 8 })(late);
    expect(() => checkSingleKeys(late)).toThrow('linearizability: r/0');
  });
});

describe('the compaction checker', () => {
  const past = (revision: number, callMs: number): Operation => {
    const { history } = new HistoryBuilder().add(
      callMs,
      callMs + 1,
      { kind: 'range', key: 'r/0', revision },
      { revision: 5, entries: [A1], count: 1, more: false },
    );
    return history.operations[0] as Operation;
  };
  const compacted = (revision: number, returnMs: number) => ({ revision, callMs: 102, returnMs });

  test('detects a successful read of a compacted revision', () => {
    const late = (history: History): void => {
      history.compactions.push(compacted(3, 103));
      history.operations.push(past(2, 104));
    };
    expect(verdict(late)).toBe('compacted revision was served');
  });

  test('accepts reads at the compaction revision, before a compaction, and during an unacknowledged one', () => {
    const inTime = (history: History): void => {
      history.compactions.push(compacted(2, 103), compacted(3, 110), compacted(4, Infinity));
      history.operations.push(past(2, 104), past(2, 109));
    };
    expect(verdict(inTime)).toBe('good');
  });

  test('detects a Compacted error for a revision that no client compacted', () => {
    const refused = (asked: number) => (history: History) => {
      history.compactions.push(compacted(asked, 103));
      const error = '11 etcdserver: mvcc: required revision has been compacted';
      history.operations.push({ ...past(2, 104), result: undefined, returnMs: Infinity, error });
    };
    expect(verdict(refused(2))).toBe('unrequested compaction');
    expect(verdict(refused(3))).toBe('good');
  });
});

describe('the watch checker', () => {
  test('detects a missed event', () => {
    expect(verdict(deliver(3, 1))).toBe('progress notification follows all events');
    expect(verdict(deliver(3, 2))).toBe('a watch receives every event');
    expect(verdict(deliver(1, 1))).toBe('a watch has no gap');
  });

  test('detects duplicate and reordered events', () => {
    const again = { kind: 'events', events: EVENTS.slice(2, 3), revision: 4, member: 'm2' } as const;
    expect(verdict(deliver(4, 0, again))).toBe('events in order, once each');
    const reversed = { kind: 'events', events: EVENTS.slice(0, 2).toReversed(), revision: 3, member: 'm1' } as const;
    expect(verdict(deliver(1, 1, reversed))).toBe('events in order, once each');
  });

  test('detects a wrong prev_kv', () => {
    const [first, second] = EVENTS as [WatchedEvent, WatchedEvent];
    const without = {
      kind: 'events',
      events: [first, { ...second, prev: undefined }],
      revision: 3,
      member: 'm1',
    } as const;
    expect(verdict(deliver(1, 1, without))).toBe('prev_kv');
  });
});

describe('the lease checker', () => {
  test('detects a lease that expires before its TTL', () => {
    const early = (history: History): void => {
      history.seen.splice(-1, 1, { atMs: 2000, revision: 6 });
    };
    expect(verdict(early)).toBe('a lease ended early');
  });

  test('reports an early lease expiry if the keys are deleted just after a successful renewal', () => {
    const late = (history: History): void => {
      const [lease] = history.leases;
      if (lease !== undefined) lease.protectedFromMs = 2190;
    };
    expect(verdict(late)).toBe('a lease ended early');
  });

  test('accepts that a revoked lease ends before its TTL', () => {
    const revoked = (history: History): void => {
      history.seen.splice(-1, 1, { atMs: 150, revision: 6 });
      const [lease] = history.leases;
      if (lease !== undefined) lease.revokedMs = 140;
    };
    expect(verdict(revoked)).toBe('good');
  });
});

describe('the lock checker', () => {
  test('detects two simultaneous holders, and fencing tokens that do not increase', () => {
    const overlap = { lock: 'plain', holder: 'three', token: 13, fromMs: 65, untilMs: 80 };
    expect(verdict((history) => history.holdings.push(overlap))).toBe('two holders of one lock');
    expect(verdict((history) => history.holdings.push({ ...overlap, token: 11, fromMs: 75 }))).toBe(
      'fencing tokens increase',
    );
  });

  test("detects a write by a former holder after its successor's write", () => {
    const events: WatchedEvent[] = [12, 10].map((token, i) => {
      const now = entry('fenced/plain', `${token} v${10 + i}`, 7 + i, 7, 1 + i);
      const before = i === 0 ? undefined : entry('fenced/plain', '12 v10', 7);
      return { type: 'PUT', entry: now, prev: before };
    });
    const writes = (history: History): void => {
      history.begin('c', 'm1', put('fenced/plain', '12 v10'));
      history.begin('c', 'm1', put('fenced/plain', '10 v11'));
    };
    expect(verdict(writes, [...EVENTS, ...events], 8)).toBe('fencing');
  });
});

describe("the check of the store's event history", () => {
  test('detects revision gaps, wrong versions and wrong previous values', () => {
    const rule = (events: readonly WatchedEvent[], revision = 6): string => verdict(() => {}, events, revision);
    expect(rule(EVENTS.toSpliced(1, 1))).toBe('history without gaps');
    expect(rule(EVENTS, 7)).toBe('history without gaps');
    expect(rule(EVENTS.with(1, { type: 'PUT', entry: { ...A2, version: 3 }, prev: A1 }))).toBe('versions');
    expect(rule(EVENTS.with(1, { type: 'PUT', entry: A2, prev: undefined }))).toBe('prev_kv');
  });
});
