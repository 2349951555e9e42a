import type { RawClient } from '../../support/raw-client.ts';
import type { Errors } from './errors.ts';
import type { Figures } from './figures.ts';
import type { Findings } from './findings.ts';
import type { Stored } from './cache-state.ts';

const OBJECTS_PER_LEASE_MAX = 1_000;
/** A lease is reused for at most this share of its TTL, so that objects live about as long as requested. */
const REUSE_SHARE = 0.1;
/** How late a lease may expire on a busy machine. The same applies again after each restart, which resets the TTLs. */
const LATE_MAX_MS = 20_000;

interface Granted {
  readonly id: bigint;
  readonly ttlMs: number;
  readonly askedMs: number;
  readonly keys: Set<string>;
  uses: number;
}

/**
 * Leases as an API server uses them: shared by up to 1,000 objects, and never renewed or revoked. The watch shows
 * whether any object expires early or outlives its lease.
 */
export class SharedLeases {
  readonly #client: RawClient;
  readonly #ttlSeconds: number;
  readonly #findings: Findings;
  readonly #figures: Figures;
  readonly #errors: Errors;
  readonly #granted = new Map<bigint, Granted>();
  #current: Promise<Granted> | undefined;
  #lastFaultMs = 0;

  constructor(client: RawClient, ttlSeconds: number, findings: Findings, figures: Figures, errors: Errors) {
    this.#client = client;
    this.#ttlSeconds = ttlSeconds;
    this.#findings = findings;
    this.#figures = figures;
    this.#errors = errors;
  }

  /** The lease ID for a new object. */
  async take(): Promise<bigint> {
    for (;;) {
      this.#current ??= this.#grant();
      const promise = this.#current;
      const lease = await promise.catch((error: unknown) => {
        if (this.#current === promise) this.#current = undefined;
        throw error;
      });
      const isFresh = performance.now() - lease.askedMs < lease.ttlMs * REUSE_SHARE;
      if (isFresh && lease.uses < OBJECTS_PER_LEASE_MAX) {
        lease.uses++;
        return lease.id;
      }
      if (this.#current === promise) this.#current = undefined;
    }
  }

  /** Called when the watch cache restarts from a list. */
  onList(objects: ReadonlyMap<string, Stored>): void {
    for (const { id, keys } of this.#granted.values()) {
      for (const key of keys) if (objects.get(key)?.lease !== id) keys.delete(key);
    }
    for (const { key, lease } of objects.values()) this.#granted.get(lease)?.keys.add(key);
  }

  /** Called for each event of the watch cache. */
  onEvent(type: 'PUT' | 'DELETE', key: string, before: Stored | undefined, now: Stored): void {
    const lease = before && this.#granted.get(before.lease);
    lease?.keys.delete(key);
    if (type === 'PUT') this.#granted.get(now.lease)?.keys.add(key);
    if (type === 'PUT' || lease === undefined) return;
    this.#figures.expired++;
    const aliveMs = performance.now() - lease.askedMs;
    this.#findings.hold(aliveMs >= lease.ttlMs, 'no lease expires early', () => {
      return `${key} after ${aliveMs.toFixed(0)} ms of ${lease.ttlMs}`;
    });
  }

  /** Call periodically. */
  check(): void {
    const nowMs = performance.now();
    if (this.#errors.isFault) this.#lastFaultMs = nowMs;
    for (const lease of this.#granted.values()) {
      const overdueMs = nowMs - Math.max(lease.askedMs, this.#lastFaultMs) - lease.ttlMs;
      if (overdueMs < LATE_MAX_MS) continue;
      this.#findings.hold(lease.keys.size === 0, 'lease expiry deletes the attached keys and notifies watches', () => {
        return `${[...lease.keys].slice(0, 3).join(', ')} ${overdueMs.toFixed(0)} ms after their lease expired`;
      });
      this.#granted.delete(lease.id);
    }
  }

  async #grant(): Promise<Granted> {
    const askedMs = performance.now();
    const { ID: id, TTL } = await this.#client.leaseGrant({ TTL: this.#ttlSeconds });
    const lease: Granted = { id, ttlMs: Number(TTL) * 1000, askedMs, keys: new Set(), uses: 0 };
    this.#granted.set(id, lease);
    return lease;
  }
}
