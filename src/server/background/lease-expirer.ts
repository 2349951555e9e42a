/**
 * On the leader: proposes the revocation of expired leases, and checkpoints for long ones. Proposals are valid only in
 * this leader's term. Otherwise a leader that was paused could revoke, through its successor, leases that the successor
 * has renewed.
 */
import { composed, received } from '#core/apply/proposal.ts';
import { isEtcdError } from '#core/base/etcd-error.ts';
import { encodeLeaseRevokeRequest } from '#core/gen/rpc.ts';
import type { Server, ServerCore } from '../core.ts';

/** How often to check for expired leases, as in etcd. */
const PERIOD_MS = 500;
/** Revocations proposed at once. They share one WAL append and sync; the next round starts once they are applied. */
const REVOKES_PER_ROUND = 1000;
const CHECKPOINTS_PER_ENTRY = 1000;
/** Enough to checkpoint the most leases that a cluster can hold within the default interval of 5 minutes. */
const CHECKPOINT_ENTRIES_PER_PERIOD = 4;

export type LeaseExpirerDeps = Pick<Server, 'core' | 'clock' | 'disk' | 'lessor' | 'limits' | 'logger' | 'node'>;

export class LeaseExpirer {
  readonly #core: ServerCore;
  readonly #deps: LeaseExpirerDeps;
  #cancel: (() => void) | undefined;
  #revoking = false;
  /** Renewals stalled, and the leases have not been extended since. */
  #hasStalled = false;

  constructor(deps: LeaseExpirerDeps) {
    this.#core = deps.core;
    this.#deps = deps;
  }

  start(): void {
    this.#cancel = this.#deps.clock.after(PERIOD_MS, () => {
      this.start();
      // A pending revocation may wait for the whole stall, so #mayExpire() alone would miss it.
      if (this.#isPrimary()) this.#noteStall();
      void this.#revokeExpired();
      for (let entry = 0; entry < CHECKPOINT_ENTRIES_PER_PERIOD; entry++) if (!this.#checkpoint()) break;
    });
  }

  stop(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }

  /** Runs rounds until no expired lease is left. Only one such loop runs at a time. */
  async #revokeExpired(): Promise<void> {
    if (this.#revoking) return;
    this.#revoking = true;
    try {
      const { lessor, clock } = this.#deps;
      for (;;) {
        const expired =
          this.#isPrimary() && this.#mayExpire() ? lessor.expired(clock.monotonicMs(), REVOKES_PER_ROUND) : [];
        if (expired.length === 0 || this.#cancel === undefined) return;
        await Promise.all(expired.map((ID) => this.#revoke(ID)));
      }
    } finally {
      this.#revoking = false;
    }
  }

  /**
   * Renewals can wait for the disk, but the followers would commit a revocation without it. So no lease expires while the
   * WAL hangs, and a member that still leads after a stall extends all leases as a new leader does. The same holds
   * while the quorum waits for a rejoining member: renewals fail, and a revocation would commit afterwards.
   */
  #mayExpire(): boolean {
    const { disk, lessor, limits, clock, node } = this.#deps;
    this.#noteStall();
    if (disk.isStalled || disk.isWalWaiting || disk.isWalDeleted) return false;
    if (node.awaitsRejoin) return false;
    if (this.#hasStalled) lessor.extend(limits.electionMs, clock.monotonicMs());
    this.#hasStalled = false;
    return true;
  }

  #noteStall(): void {
    this.#hasStalled ||= this.#deps.disk.isStalled || this.#deps.node.awaitsRejoin;
  }

  /** Raft may have stepped down before the lessor is demoted. */
  #isPrimary(): boolean {
    const { lessor, node } = this.#deps;
    return lessor.primary && node.isLeader;
  }

  async #revoke(ID: bigint): Promise<void> {
    try {
      const { term } = this.#deps.node;
      await this.#core.proposeInternal(received('leaseRevoke', encodeLeaseRevokeRequest({ ID })), term);
    } catch (error) {
      // A client revoked it first, or the next leader decides. After any other error, the lessor returns the lease again.
      if (isEtcdError(error, 'LeaseNotFound') || isEtcdError(error, 'NotLeader')) return;
      this.#deps.logger.warn('failed to revoke lease', { 'lease-id': ID.toString(16), error: String(error) });
    }
  }

  /** Returns whether more checkpoints may be due. */
  #checkpoint(): boolean {
    const { lessor, clock, logger, node } = this.#deps;
    if (!this.#isPrimary()) return false;
    const due = lessor.checkpointsDue(clock.monotonicMs(), CHECKPOINTS_PER_ENTRY);
    if (due.length === 0) return false;
    const checkpoints = due.map(({ id, remainingTtlSeconds }) => ({ ID: id, remainingTTL: remainingTtlSeconds }));
    this.#core.proposeInternal(composed({ leaseCheckpoint: { checkpoints } }), node.term).catch((error: unknown) => {
      logger.warn('failed to checkpoint leases', { error: String(error) });
    });
    return due.length === CHECKPOINTS_PER_ENTRY;
  }
}
