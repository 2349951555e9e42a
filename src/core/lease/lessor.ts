/**
 * Leases keep keys alive until the client stops renewing them.
 *
 * Every member holds the same leases, because grants, revokes and checkpoints go through the log. Renewals and expiry
 * times do not: only the primary (the leader) tracks them. The primary finds expired leases and proposes to revoke
 * them, and the keys are deleted when the revoke is applied. A new primary does not know the old one's renewals, so it
 * restarts every lease, erring on the late side: **a lease never expires early, whichever member leads.**
 *
 * All times are milliseconds of one monotonic clock, passed in as `nowMs`. Behaviour: etcd, section Lease.
 */
import { assert, must } from '../base/assert.ts';
import { compareBytes, equalBytes } from '../base/bytes.ts';
import { etcdError } from '../base/etcd-error.ts';
import { decodeLease, encodeLease } from '../gen/leasepb.ts';
import { DeadlineHeap } from './deadline-heap.ts';
import { planExpiries } from './expiry-plan.ts';
import { leaseTableKey, type LeaseKeys, type LeaseTable } from './lease-table.ts';

/** The largest TTL that can be granted. */
export const TTL_SECONDS_MAX = 9_000_000_000;

export interface LessorOptions {
  /** Shorter TTLs are raised to this: ceil(1.5 x election timeout). */
  readonly ttlSecondsMin: number;
  /** How long to wait before the revoke of an expired lease is proposed again. */
  readonly revokeRetryMs: number;
  /** How often the remaining time of a long lease goes to the log; 0: never. */
  readonly checkpointIntervalMs: number;
  /** Whether checkpoints are stored, and so survive a restart. */
  readonly checkpointPersist: () => boolean;
}

export interface LeaseCheckpoint {
  readonly id: bigint;
  readonly remainingTtlSeconds: number;
}

export type Renewal =
  /**
   * If `clearCheckpoint` is set, a checkpoint of 0 must go through the log before the client gets its response.
   * Otherwise the next primary would expire the lease too early.
   */
  | { readonly status: 'renewed'; readonly ttlSeconds: number; readonly clearCheckpoint: boolean }
  /** The lease has expired, but its revoke is not applied yet. Retry after whenSettled calls back. */
  | { readonly status: 'expired' }
  | { readonly status: 'notFound' }
  /** Only the primary renews. */
  | { readonly status: 'notPrimary' };

export interface LeaseTime {
  readonly grantedTtlSeconds: number;
  /** Truncated towards zero; negative once expired for a second. Undefined on a member that is not the primary. */
  readonly remainingSeconds: number | undefined;
}

/** Totals since the start, for metrics. */
export interface LessorTotals {
  granted: number;
  revoked: number;
  renewed: number;
  /** Leases that expired() returned for the first time. */
  expired: number;
}

/** A user, and how many leases that user has been granted and still holds. */
interface Owner {
  readonly name: string;
  leases: number;
}

interface Lease {
  readonly id: bigint;
  /** Not stored, so unknown for a lease from the table. It only serves decisions before a proposal. */
  owner: Owner | undefined;
  readonly ttlSeconds: number;
  /** The last checkpoint that was applied; 0 if it is cleared. */
  remainingTtlSeconds: number;
  /** checkpointsDue() returned a checkpoint that may still be applied. Only on the primary. */
  checkpointing: boolean;
  /** Infinity on a member that is not the primary. */
  expiryMs: number;
  /** expired() has returned this lease. It can no longer be renewed. */
  revoking: boolean;
  /** The lease's indices in the two heaps. */
  expirySlot: number;
  checkpointSlot: number;
}

/** Multiplicative hashing, so that consecutive IDs do not cancel each other out. */
function checksumOf(id: bigint): number {
  return Number(BigInt.asUintN(64, id * 0x9e3779b97f4a7c15n) >> 32n);
}

export class Lessor {
  readonly totals: LessorTotals = { granted: 0, revoked: 0, renewed: 0, expired: 0 };
  /** Called with the effective TTL of every granted lease. */
  onGranted: ((ttlSeconds: number) => void) | undefined;

  readonly #options: LessorOptions;
  readonly #table: LeaseTable;
  readonly #keys: LeaseKeys;
  readonly #leases = new Map<bigint, Lease>();
  readonly #owners = new Map<string, Owner>();
  /** On the primary: every lease, at its expiry or, once its revoke is under way, when to try again. Else empty. */
  readonly #expiries = new DeadlineHeap<Lease>({
    get: (lease) => lease.expirySlot,
    set: (lease, slot) => void (lease.expirySlot = slot),
  });
  /** On the primary: leases with more than a checkpoint interval to go. Else empty. */
  readonly #checkpoints = new DeadlineHeap<Lease>({
    get: (lease) => lease.checkpointSlot,
    set: (lease, slot) => void (lease.checkpointSlot = slot),
  });
  /** Callbacks that wait for an expired lease to be revoked. */
  readonly #waiting = new Map<bigint, Set<() => void>>();
  #primary = false;
  #idChecksum = 0;

  constructor(options: LessorOptions, table: LeaseTable, keys: LeaseKeys) {
    this.#options = options;
    this.#table = table;
    this.#keys = keys;
  }

  get size(): number {
    return this.#leases.size;
  }

  /** Equal on members that hold the same leases. */
  get idChecksum(): number {
    return this.#idChecksum >>> 0;
  }

  get primary(): boolean {
    return this.#primary;
  }

  has(id: bigint): boolean {
    return this.#leases.has(id);
  }

  /** Counts only the leases that were granted since load(). */
  leasesOf(username: string): number {
    return this.#owners.get(username)?.leases ?? 0;
  }

  /** Replaces everything by the rows of the lease table, at start or after a snapshot; not primary afterwards. */
  load(rows: Iterable<{ readonly key: Uint8Array; readonly value: Uint8Array }>): void {
    this.demote();
    this.#leases.clear();
    this.#owners.clear();
    this.#idChecksum = 0;
    for (const { key, value } of rows) {
      const { ID: id, TTL: ttlSeconds, remainingTTL: remainingTtlSeconds } = decodeLease(value);
      assert(equalBytes(key, leaseTableKey(id)), 'a lease is stored under another id', { id });
      this.#leases.set(id, this.#newLease(id, ttlSeconds, remainingTtlSeconds));
      this.#idChecksum ^= checksumOf(id);
    }
  }

  /** Returns the granted TTL in seconds. Throws LeaseTTLTooLarge, LeaseExist; LeaseNotFound for id 0. */
  grant(id: bigint, ttlSeconds: number, nowMs: number, username = ''): number {
    if (id === 0n) throw etcdError('LeaseNotFound');
    if (ttlSeconds > TTL_SECONDS_MAX) throw etcdError('LeaseTTLTooLarge');
    if (this.#leases.has(id)) throw etcdError('LeaseExist');
    const lease = this.#newLease(id, ttlSeconds, 0);
    if (username !== '') {
      lease.owner = this.#owners.get(username) ?? { name: username, leases: 0 };
      lease.owner.leases++;
      this.#owners.set(username, lease.owner);
    }
    this.#leases.set(id, lease);
    this.#idChecksum ^= checksumOf(id);
    this.#table.put(id, encodeRecord(lease));
    if (this.#primary) this.#expireAt(lease, nowMs + lease.ttlSeconds * 1000, nowMs);
    this.totals.granted++;
    this.onGranted?.(lease.ttlSeconds);
    return lease.ttlSeconds;
  }

  /** Ends the lease and returns the keys that go with it, in key order: the caller deletes them in one revision. Throws LeaseNotFound. */
  revoke(id: bigint): Uint8Array[] {
    if (!this.#leases.has(id)) throw etcdError('LeaseNotFound');
    const keys = this.#keys.keysOf(id).sort(compareBytes);
    this.end(id);
    return keys;
  }

  /** Ends a lease whose keys are deleted in the same step. */
  end(id: bigint): void {
    const lease = must(this.#leases.get(id), 'lease that ends');
    this.#leases.delete(id);
    if (lease.owner !== undefined && --lease.owner.leases === 0) this.#owners.delete(lease.owner.name);
    this.#idChecksum ^= checksumOf(id);
    this.#expiries.delete(lease);
    this.#checkpoints.delete(lease);
    this.#table.delete(id);
    this.totals.revoked++;
    this.#settle(id);
  }

  /** The keys attached to a lease, in key order; none if it does not exist. */
  keysOf(id: bigint): Uint8Array[] {
    return this.#leases.has(id) ? this.#keys.keysOf(id).sort(compareBytes) : [];
  }

  /** Gives the lease its full TTL again. O(1): renewals are the most frequent operation by far. */
  renew(id: bigint, nowMs: number): Renewal {
    if (!this.#primary) return { status: 'notPrimary' };
    const lease = this.#leases.get(id);
    if (lease === undefined) return { status: 'notFound' };
    if (lease.revoking || lease.expiryMs <= nowMs) return { status: 'expired' };
    const clearCheckpoint = lease.remainingTtlSeconds > 0 || lease.checkpointing;
    this.#expireAt(lease, nowMs + lease.ttlSeconds * 1000, nowMs);
    this.totals.renewed++;
    return { status: 'renewed', ttlSeconds: lease.ttlSeconds, clearCheckpoint };
  }

  /**
   * Calls `run` once when the lease is revoked or extended or this member stops being the primary, at once if it is so.
   * The returned function cancels it.
   */
  whenSettled(id: bigint, run: () => void): () => void {
    if (!this.#primary || !this.#leases.has(id)) {
      run();
      return () => {};
    }
    /** A wrapper, so that the same `run` can be registered twice. */
    const once = (): void => run();
    const set = this.#waiting.getOrInsertComputed(id, () => new Set()).add(once);
    return () => {
      set.delete(once);
      if (set.size === 0 && this.#waiting.get(id) === set) this.#waiting.delete(id);
    };
  }

  timeToLive(id: bigint, nowMs: number): LeaseTime | undefined {
    const lease = this.#leases.get(id);
    if (lease === undefined) return undefined;
    const remainingSeconds = this.#primary ? Math.trunc((lease.expiryMs - nowMs) / 1000) + 0 : undefined;
    return { grantedTtlSeconds: lease.ttlSeconds, remainingSeconds };
  }

  /** All ids; on the primary, what expires first comes first. */
  leases(): bigint[] {
    const leases = [...this.#leases.values()];
    if (this.#primary) leases.sort(byExpiry);
    return leases.map((lease) => lease.id);
  }

  /**
   * Makes this member the primary, on which leases expire. Each lease gets its checkpointed time or else its full TTL,
   * plus `extendMs`, so that clients that renewed at the old primary have time to find the new one.
   */
  promote(extendMs: number, nowMs: number): void {
    this.#primary = true;
    this.#checkpoints.clear();
    const leases = [...this.#leases.values()];
    const seconds = new Float64Array(leases.length);
    for (let i = 0; i < leases.length; i++) seconds[i] = secondsLeft(leases[i] as Lease);
    const { order, expiriesMs } = planExpiries(seconds, nowMs + extendMs);
    this.#expiries.replaceAll(leases, order, expiriesMs);
    for (const lease of leases) {
      lease.expiryMs = expiriesMs[lease.expirySlot] as number;
      lease.revoking = false;
      lease.checkpointing = false;
      this.#scheduleCheckpoint(lease, nowMs);
    }
  }

  /**
   * Restarts the leases as promote() does, within the primary's term. Its revocations and checkpoints may still commit,
   * so it must not forget them. No lease gets shorter: a renewal may not have cleared its checkpoint yet.
   */
  extend(extendMs: number, nowMs: number): void {
    const proposed = [...this.#leases.values()]
      .filter(
        ({ revoking, checkpointing, remainingTtlSeconds }) => revoking || checkpointing || remainingTtlSeconds > 0,
      )
      .map((lease) => ({ lease, ...lease }));
    this.promote(extendMs, nowMs);
    for (const { lease, revoking, checkpointing, expiryMs } of proposed) {
      lease.checkpointing = checkpointing;
      if (expiryMs > lease.expiryMs) this.#expireAt(lease, expiryMs, nowMs);
      if (!revoking) continue;
      lease.revoking = true;
      lease.expiryMs = expiryMs;
      this.#checkpoints.delete(lease);
      this.#expiries.set(lease, nowMs + this.#options.revokeRetryMs);
    }
    // A renewal that found its lease expired would wait for a revocation that no longer comes.
    for (const id of this.#waiting.keys()) if (this.#leases.get(id)?.revoking === false) this.#settle(id);
  }

  /** Stops being the primary: nothing expires here any more. */
  demote(): void {
    this.#primary = false;
    this.#expiries.clear();
    this.#checkpoints.clear();
    for (const lease of this.#leases.values()) {
      lease.expiryMs = Infinity;
      lease.revoking = false;
    }
    for (const id of this.#waiting.keys()) this.#settle(id);
  }

  /**
   * Up to `max` leases to revoke now, longest expired first. A returned lease can no longer be renewed, and is returned
   * again after `revokeRetryMs` unless it has been revoked by then.
   */
  expired(nowMs: number, max: number): bigint[] {
    const ids: bigint[] = [];
    while (ids.length < max) {
      const lease = this.#expiries.takeDue(nowMs);
      if (lease === undefined) break;
      if (!lease.revoking) this.totals.expired++;
      lease.revoking = true;
      this.#checkpoints.delete(lease);
      ids.push(lease.id);
      this.#expiries.set(lease, nowMs + this.#options.revokeRetryMs);
    }
    return ids;
  }

  /** Up to `max` checkpoints to propose now. Each lease is due again one interval later. */
  checkpointsDue(nowMs: number, max: number): LeaseCheckpoint[] {
    const due: LeaseCheckpoint[] = [];
    while (due.length < max) {
      const lease = this.#checkpoints.takeDue(nowMs);
      if (lease === undefined) break;
      this.#scheduleCheckpoint(lease, nowMs);
      const remainingTtlSeconds = Math.ceil((lease.expiryMs - nowMs) / 1000);
      /** A lease that has expired, was just renewed or was extended by a promotion needs no checkpoint. */
      if (remainingTtlSeconds <= 0 || remainingTtlSeconds >= lease.ttlSeconds) continue;
      lease.checkpointing = true;
      due.push({ id: lease.id, remainingTtlSeconds });
    }
    return due;
  }

  /** Applies a checkpoint from the log; 0 clears it. Throws LeaseNotFound. The expiry of a running lease stays as it is. */
  checkpoint(id: bigint, remainingTtlSeconds: number): void {
    const lease = this.#leases.get(id);
    if (lease === undefined) throw etcdError('LeaseNotFound');
    lease.remainingTtlSeconds = remainingTtlSeconds;
    // A clearing checkpoint follows all checkpoints that were proposed before the renewal.
    if (remainingTtlSeconds === 0) lease.checkpointing = false;
    if (this.#options.checkpointPersist()) this.#table.put(id, encodeRecord(lease));
  }

  #newLease(id: bigint, ttlSeconds: number, remainingTtlSeconds: number): Lease {
    return {
      id,
      owner: undefined,
      ttlSeconds: Math.max(ttlSeconds, this.#options.ttlSecondsMin),
      remainingTtlSeconds,
      checkpointing: false,
      expiryMs: Infinity,
      revoking: false,
      expirySlot: 0,
      checkpointSlot: 0,
    };
  }

  #expireAt(lease: Lease, expiryMs: number, nowMs: number): void {
    lease.expiryMs = expiryMs;
    this.#expiries.set(lease, expiryMs);
    this.#scheduleCheckpoint(lease, nowMs);
  }

  #scheduleCheckpoint(lease: Lease, nowMs: number): void {
    const intervalMs = this.#options.checkpointIntervalMs;
    if (intervalMs === 0) return;
    if (lease.expiryMs - nowMs > intervalMs) this.#checkpoints.set(lease, nowMs + intervalMs);
    else this.#checkpoints.delete(lease);
  }

  #settle(id: bigint): void {
    const waiting = this.#waiting.get(id);
    if (waiting === undefined) return;
    this.#waiting.delete(id);
    for (const run of waiting) run();
  }
}

function encodeRecord(lease: Lease): Uint8Array {
  return encodeLease({ ID: lease.id, TTL: lease.ttlSeconds, remainingTTL: lease.remainingTtlSeconds });
}

function byExpiry(a: Lease, b: Lease): number {
  if (a.expiryMs !== b.expiryMs) return a.expiryMs - b.expiryMs;
  return a.id < b.id ? -1 : 1;
}

/** The time that a new primary gives the lease. */
function secondsLeft({ remainingTtlSeconds, ttlSeconds }: Lease): number {
  return remainingTtlSeconds > 0 ? remainingTtlSeconds : ttlSeconds;
}
