/**
 * Checks when leases expire. Unless a client revokes it, a lease lives for at least its TTL after its grant or last
 * keep-alive, even across crashes and restarts. It must expire eventually.
 */
import type { Applied, ReferenceLease, ReferenceMember } from '../model/reference-member.ts';
import { require } from '../world/violation.ts';

/** A member times a grant by a clock that it read at the start of a slice of applying. */
const TOLERANCE_MS = 250;

export class LeaseBook {
  readonly #reference: ReferenceMember;
  /** The earliest time at which each lease may expire. */
  readonly #notBeforeMs = new Map<ReferenceLease, number>();
  /** The IDs of the leases that clients have asked to revoke. */
  readonly #revokesAsked = new Set<bigint>();
  /** The IDs of the leases that clients have requested. */
  readonly #grantsAsked = new Set<bigint>();
  /** The number of requested grants with a server-chosen ID, by TTL. */
  readonly #openGrants = new Map<number, number>();

  constructor(reference: ReferenceMember) {
    this.#reference = reference;
  }

  grantAsked(id: bigint, ttlSeconds: number): void {
    if (id === 0n) this.#openGrants.set(ttlSeconds, (this.#openGrants.get(ttlSeconds) ?? 0) + 1);
    else this.#grantsAsked.add(id);
  }

  revokeAsked(id: bigint): void {
    this.#revokesAsked.add(id);
  }

  /** Returns whether the entry revoked an expired lease. */
  applied({ command, index, error }: Applied, nowMs: number): boolean {
    if (error !== undefined) return false;
    if (command.kind === 'leaseGrant') this.#granted(command.request.ID, command.request.TTL, index, nowMs);
    return command.kind === 'leaseRevoke' && this.#ended(command.request.ID, index, nowMs);
  }

  /** Records a keep-alive whose request reached the member at `arrivedMs`. */
  renewed(lease: ReferenceLease, arrivedMs: number): void {
    const notBeforeMs = arrivedMs + lease.ttlSeconds * 1000;
    this.#notBeforeMs.set(lease, Math.max(this.#notBeforeMs.get(lease) ?? 0, notBeforeMs));
  }

  /**
   * A long step takes effect at its end. If the process died before then, its grants did not take effect at that time.
   */
  processDied(nowMs: number): void {
    for (const [lease, notBeforeMs] of this.#notBeforeMs) {
      this.#notBeforeMs.set(lease, Math.min(notBeforeMs, nowMs + lease.ttlSeconds * 1000));
    }
  }

  notBeforeMs(lease: ReferenceLease): number {
    return this.#notBeforeMs.get(lease) ?? 0;
  }

  #granted(id: bigint, ttlSeconds: number, index: number, nowMs: number): void {
    if (!this.#grantsAsked.has(id)) {
      const open = this.#openGrants.get(ttlSeconds) ?? 0;
      require(open > 0, 'invented', () => `no client requested lease ${id} with a TTL of ${ttlSeconds} s`);
      this.#openGrants.set(ttlSeconds, open - 1);
    }
    const lease = this.#reference.leaseAt(id, index) as ReferenceLease;
    this.#notBeforeMs.set(lease, nowMs - TOLERANCE_MS + lease.ttlSeconds * 1000);
  }

  #ended(id: bigint, index: number, nowMs: number): boolean {
    if (this.#revokesAsked.has(id)) return false;
    const lease = this.#reference.leaseAt(id, index - 1) as ReferenceLease;
    const notBeforeMs = this.notBeforeMs(lease);
    require(nowMs >= notBeforeMs, 'lease too early', () => {
      const early = (notBeforeMs - nowMs).toFixed(0);
      return `lease ${id} with a TTL of ${lease.ttlSeconds} s expired ${early} ms early`;
    });
    return true;
  }
}
