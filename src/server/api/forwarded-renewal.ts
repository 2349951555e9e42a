/**
 * A lease renewal that a follower forwards. The follower confirms the leader while the renewal travels, so both take
 * one round trip together.
 *
 * A confirmation in term T proves that no later leader had committed anything when the request arrived. Each of them
 * therefore restarts the lease after that, so a renewal by the leader of T or of a later term may be acknowledged.
 */
import { etcdError } from '#core/base/etcd-error.ts';
import type { Server } from '../core.ts';

export type ForwardedRenewalDeps = Pick<Server, 'calls' | 'core' | 'lessor' | 'node'>;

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
    const { calls, lessor, node } = this.#deps;
    // A rejoining member can confirm no leader, so the leader does that.
    const ttl = await (node.hasLostLog ? calls.renewLease(urls, this.#id) : this.#sendAndConfirm(urls));
    // This member may have applied the revocation before the leader. TimeToLive waits for that, and then rejects.
    if (!lessor.has(this.#id)) await calls.leaseTimeToLive(urls, { ID: this.#id, keys: false });
    return ttl;
  }

  async #sendAndConfirm(urls: readonly string[]): Promise<number> {
    const { calls, node } = this.#deps;
    const { term } = node;
    this.#confirmation ??= this.#confirm();
    const [confirmedTerm, ttl] = await Promise.all([this.#confirmation, calls.renewLease(urls, this.#id, term)]);
    if (confirmedTerm > term) throw etcdError('LeaderChanged');
    return ttl;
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
