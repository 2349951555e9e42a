/**
 * A lease renewal that a follower forwards. The follower confirms the leader while the renewal travels, so both take
 * one round trip together.
 *
 * A confirmation in term T proves that no later leader had committed anything when the request arrived. Each of them
 * therefore restarts the lease after that, so a renewal by the leader of T or of a later term may be acknowledged.
 */
import { etcdError } from '#core/base/etcd-error.ts';
import type { Server } from '../core.ts';
import { STALE_MS } from './renewal-stream.ts';

export type ForwardedRenewalDeps = Pick<Server, 'calls' | 'clock' | 'core' | 'lessor' | 'node'>;

interface Renewed {
  /** In seconds. */
  readonly ttl: number;
  /** When the leader's response arrived. */
  readonly atMs: number;
}

export class ForwardedRenewal {
  readonly #deps: ForwardedRenewalDeps;
  readonly #id: bigint;
  /** Resolves to the term at the confirmation. All attempts share it, so that retries do not fill the queue of reads. */
  #confirmation: Promise<number> | undefined;

  constructor(deps: ForwardedRenewalDeps, id: bigint) {
    this.#deps = deps;
    this.#id = id;
  }

  /** One attempt at the current leader. Returns the TTL in seconds. Any error but LeaseNotFound permits another one. */
  async send(urls: readonly string[]): Promise<number> {
    const { calls, clock, lessor, node } = this.#deps;
    // A rejoining member can confirm no leader, so the leader does that.
    const { ttl, atMs } = await (node.hasLostLog ? this.#renew(urls) : this.#sendAndConfirm(urls));
    // This member may have applied the revocation before the leader. TimeToLive waits for that, and then rejects.
    if (!lessor.has(this.#id)) await calls.leaseTimeToLive(urls, { ID: this.#id, keys: false });
    // The leader confirms a repetition itself, so no further wait follows it.
    return clock.monotonicMs() - atMs < STALE_MS ? ttl : calls.renewLease(urls, this.#id);
  }

  async #renew(urls: readonly string[], confirmingTerm?: number): Promise<Renewed> {
    const { calls, clock } = this.#deps;
    const ttl = await calls.renewLease(urls, this.#id, confirmingTerm);
    return { ttl, atMs: clock.monotonicMs() };
  }

  async #sendAndConfirm(urls: readonly string[]): Promise<Renewed> {
    const { term } = this.#deps.node;
    this.#confirmation ??= this.#confirm();
    const [confirmedTerm, renewed] = await Promise.all([this.#confirmation, this.#renew(urls, term)]);
    if (confirmedTerm > term) throw etcdError('LeaderChanged');
    return renewed;
  }

  async #confirm(): Promise<number> {
    const { core, node } = this.#deps;
    try {
      await core.confirmLeader();
    } catch (error) {
      this.#confirmation = undefined;
      throw error;
    }
    return node.term;
  }
}
