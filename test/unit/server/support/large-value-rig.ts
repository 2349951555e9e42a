/** A store, its applier and its watchers within a small memory pool, on virtual time. */
import { setImmediate } from 'node:timers/promises';
import { Applier, type ApplyResult, type EntryJob } from '#core/apply/applier.ts';
import type { Command } from '#core/apply/command.ts';
import { received } from '#core/apply/proposal.ts';
import type { ResponseMemory } from '#core/apply/response-memory.ts';
import { SimpleTokens } from '#core/auth/simple-tokens.ts';
import { EMPTY } from '#core/base/bytes.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import { encodePutRequest } from '#core/gen/rpc.ts';
import { WriteBuffer } from '#core/mvcc/write-buffer.ts';
import { DEFAULT_WATCH_HUB_OPTIONS, WatchHub } from '#core/watch/watch-hub.ts';
import { shareWithWatches } from '#member/frontend/client-limits.ts';
import { MemoryPool } from '#server/callers/memory-pool.ts';
import { readStateMachines, type StateMachines } from '#server/state/state-machines.ts';
import { WatchSource } from '#server/state/watch-source.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { MemoryBackend } from '../../../support/memory-backend.ts';

export const MIB = 1024 ** 2;
export const VALUE_BYTES = MIB / 2;

const HEADERS = { clusterId: 1n, memberId: 1n, raftTerm: 1, leaderId: 1n };
const OPTIONS = { electionMs: 1000, leaseCheckpointMs: 0, featureGates: { LeaseCheckpointPersist: false } };

export function keyAt(at: number): Uint8Array {
  return utf8Encode(`k${String(at).padStart(3, '0')}`);
}

/** The first `count` keys. */
export function firstKeys(count: number): { key: Uint8Array; rangeEnd: Uint8Array } {
  return { key: keyAt(0), rangeEnd: keyAt(count) };
}

/** The largest response has about 28 values, and the plan assures 10. */
export class LargeValueRig {
  readonly clock = new ManualClock();
  readonly pool: MemoryPool;
  readonly limits = { writeBytesMax: 5.1 * MIB, requestBytesMax: 1.5 * MIB };
  readonly backend = new MemoryBackend();
  readonly machines: StateMachines = readStateMachines(new WriteBuffer(this.backend), OPTIONS);
  readonly store = this.machines.store;
  readonly hub: WatchHub;
  readonly #applier: Applier;

  constructor(poolBytes = 16 * MIB) {
    this.pool = new MemoryPool(this.clock, poolBytes);
    const hub = new WatchHub(new WatchSource(this.store, undefined), HEADERS, DEFAULT_WATCH_HUB_OPTIONS, () => {});
    this.hub = hub;
    shareWithWatches(this.pool, hub, this.limits);
    const tokens = new SimpleTokens({ ttlMs: 1000, tokensMax: 1 });
    this.#applier = new Applier({
      ...this.machines,
      auth: { store: this.machines.auth, tokens, hashOf: () => EMPTY, hashNow: () => EMPTY },
      hasRoom: () => true,
      onEvents: (revision, events) => hub.notify(revision, events),
      onLargeRevision: (revision, first, last) => hub.notifyLarge(revision, first, last),
      onCompaction: () => {},
      onAlarmsChanged: () => {},
      onVersionChanged: () => {},
    });
  }

  fill(count: number, lease = 0n): this {
    const value = new Uint8Array(VALUE_BYTES);
    for (let at = 0; at < count; at++) this.apply(received('put', encodePutRequest({ key: keyAt(at), value, lease })));
    return this;
  }

  apply(command: Command, memory?: ResponseMemory): ApplyResult {
    const result: ApplyResult | EntryJob = this.#applier.apply(command, 0, 1, undefined, memory);
    if (!('step' in result)) return result;
    while (!result.step(128));
    return result.result();
  }

  /** Runs what is due, and lets the watchers catch up as far as they can. */
  async settle(): Promise<void> {
    for (let i = 0; i < 20; i++) {
      this.clock.advance(1);
      while (this.hub.catchUp(1000));
      await setImmediate();
    }
  }
}
