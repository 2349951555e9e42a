/** Tests the API server model's checks: each guarantee, when violated, is reported under the expected rule. */
import { beforeEach, describe, expect, it } from 'vitest';
import type { Event, KeyValue, WatchResponse } from '../../support/api-messages.ts';
import { bytes } from '../../support/values.ts';
import { CacheState } from './cache-state.ts';
import { Errors, isCompacted, isLeaseNotFound } from './errors.ts';
import { Figures } from './figures.ts';
import { Findings } from './findings.ts';
import { Ledger } from './ledger.ts';
import { RpcError } from '../../support/raw-client.ts';

let findings: Findings;
let ledger: Ledger;
let cache: CacheState;

beforeEach(() => {
  findings = new Findings();
  ledger = new Ledger('pods', findings);
  cache = new CacheState('pods', 1, ledger, findings);
  cache.reset([], 10);
});

function kv(
  key: string,
  modified: number,
  more: Partial<{ created: number; version: number; value: string }> = {},
): KeyValue {
  const { created = modified, version = 1, value = `v${modified}` } = more;
  return {
    key: bytes(key),
    value: bytes(value),
    create_revision: BigInt(created),
    mod_revision: BigInt(modified),
    version: BigInt(version),
    lease: 0n,
  };
}

const put = (now: KeyValue, before?: KeyValue): Event => ({ type: 'PUT', kv: now, ...(before && { prev_kv: before }) });

function deletion(key: string, revision: number, before?: KeyValue): Event {
  const bare = kv(key, revision, { created: 0, version: 0, value: '' });
  return { type: 'DELETE', kv: bare, ...(before && { prev_kv: before }) };
}

function response(events: Event[], revision = Number(events.at(-1)?.kv.mod_revision ?? 0)): WatchResponse {
  return {
    header: { cluster_id: 1n, member_id: 1n, revision: BigInt(revision), raft_term: 1n, leader_id: 1n },
    watch_id: events.length === 0 ? -1n : 0n,
    created: false,
    canceled: false,
    compact_revision: 0n,
    cancel_reason: '',
    fragment: false,
    events,
  };
}

const deliver = (...events: Event[]): void => void cache.apply(response(events), 0);
const progress = (revision: number): void => void cache.apply(response([], revision), 0);
const rules = (): string[] => [...findings.counts.keys()];

describe('the watch cache checker', () => {
  it('accepts a valid sequence of events and progress notifications', () => {
    deliver(put(kv('a', 11)), put(kv('b', 12)));
    deliver(put(kv('a', 13, { created: 11, version: 2 }), kv('a', 11)), deletion('b', 13, kv('b', 12)));
    progress(20);
    deliver(put(kv('b', 21)));
    expect(findings.details).toEqual([]);
    expect([...cache.objects.keys()]).toEqual(['a', 'b']);
    expect(cache.revision).toBe(21);
  });

  it.each<[string, string, () => void]>([
    ['a duplicate event', 'each event once', () => (deliver(put(kv('a', 11))), deliver(put(kv('a', 11), kv('a', 11))))],
    ['events out of order', 'in order', () => deliver(put(kv('a', 12)), put(kv('b', 11)))],
    [
      'a revision that is split across two responses',
      'no event for a revision that is already complete',
      () => (deliver(put(kv('a', 11))), deliver(put(kv('b', 11)))),
    ],
    [
      'an event after a progress notification for its revision',
      'no event for a revision that is already complete',
      () => (progress(15), deliver(put(kv('a', 15)))),
    ],
    [
      'a missing prev_kv',
      'prev_kv is the previous version',
      () => deliver(put(kv('a', 11)), put(kv('a', 12, { created: 11, version: 2 }))),
    ],
    [
      'a stale prev_kv',
      'prev_kv is the previous version',
      () =>
        deliver(
          put(kv('a', 11)),
          put(kv('a', 12, { created: 11, version: 2 }), kv('a', 11)),
          put(kv('a', 13, { created: 11, version: 3 }), kv('a', 11)),
        ),
    ],
    [
      'an update that is reported as a creation',
      'create revision and version are consistent',
      () => deliver(put(kv('a', 11)), put(kv('a', 12), kv('a', 11))),
    ],
    [
      'an update that skips a version',
      'create revision and version are consistent',
      () => deliver(put(kv('a', 11)), put(kv('a', 12, { created: 11, version: 3 }), kv('a', 11))),
    ],
    ['a delete of a missing key', 'only existing keys are deleted', () => deliver(deletion('a', 11))],
    [
      'a delete event with a value',
      'a delete event has only key and revision',
      () => deliver(put(kv('a', 11)), { ...deletion('a', 12, kv('a', 11)), kv: kv('a', 12) }),
    ],
    [
      'a header older than its events',
      'the header revision is not below the events',
      () => void cache.apply(response([put(kv('a', 11))], 10), 0),
    ],
  ])('detects %s', (_what, rule, act) => {
    act();
    expect(rules()).toContain(rule);
  });
});

describe('the cross-check of write responses and watch events', () => {
  const change = { revision: 12, key: 'a', type: 'PUT', value: 'v12', prevRevision: 0 } as const;

  it('accepts matching responses and events in either arrival order', () => {
    ledger.acknowledged(change, 0);
    deliver(put(kv('a', 12)));
    deliver(put(kv('a', 13, { created: 12, version: 2 }), kv('a', 12)));
    ledger.acknowledged({ revision: 13, key: 'a', type: 'PUT', value: 'v13', prevRevision: 12 }, 0);
    progress(30);
    expect(findings.details).toEqual([]);
    expect(ledger.checked).toBe(2);
  });

  it('detects an acknowledged write that a watch skipped', () => {
    ledger.acknowledged(change, 0);
    deliver(put(kv('b', 13)));
    expect(rules()).toEqual(['a watch has no gap']);
  });

  it("detects a progress notification that overtakes an acknowledged write's event", () => {
    ledger.acknowledged(change, 0);
    progress(12);
    expect(rules()).toEqual(['a watch has no gap']);
  });

  it("detects a missed event even if the write's response arrives after the progress notification", () => {
    progress(12);
    ledger.acknowledged(change, 0);
    expect(rules()).toEqual(['a watch has no gap']);
  });

  it('detects an event that one watch received and another missed', () => {
    const other = new CacheState('pods', 2, ledger, findings);
    other.reset([], 10);
    deliver(put(kv('a', 12)));
    other.apply(response([], 12), 0);
    expect(rules()).toEqual(['a watch has no gap']);
  });

  it.each([
    ['a different value', { ...change, value: 'v' }],
    ['a different previous revision (two updates of one version)', { ...change, prevRevision: 11 }],
    ['a delete instead of a put', { ...change, type: 'DELETE' as const }],
  ])('detects a write response that contradicts its watch event: %s', (_what, details) => {
    deliver(put(kv('a', 12)));
    ledger.acknowledged(details, 0);
    expect(rules()).toEqual(['responses and watch events agree']);
  });

  it('still detects a missed event after pruning, which keeps the changes that a watch has not received', () => {
    deliver(put(kv('a', 12)));
    ledger.forgetOld(1e9);
    ledger.acknowledged({ ...change, revision: 20 }, 0);
    ledger.forgetOld(1e9);
    progress(20);
    expect(rules()).toEqual(['a watch has no gap']);
  });
});

describe('request errors', () => {
  it('count as violations unless they occur during an injected fault', () => {
    const figures = new Figures();
    const errors = new Errors(findings, figures);
    errors.faultBegins();
    errors.note('write', new Error('down'));
    expect([findings.total, figures.excused]).toEqual([0, 1]);
    const others = new Errors(findings, figures);
    others.note('write', new Error('down'));
    expect(rules()).toEqual(['no errors without a fault']);
  });

  it('are classified by their exact status code and message', () => {
    const text = 'etcdserver: mvcc: required revision has been compacted';
    expect(isCompacted(new RpcError(11, text))).toBe(true);
    expect(isCompacted(new RpcError(3, text))).toBe(false);
    expect(isCompacted(new RpcError(11, `${text}.`))).toBe(false);
    expect(isLeaseNotFound(new RpcError(5, 'etcdserver: requested lease not found'))).toBe(true);
    expect(isLeaseNotFound(new RpcError(5, 'not found'))).toBe(false);
  });
});
