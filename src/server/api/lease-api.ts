/** The Lease service. */
import { composed, received } from '#core/apply/proposal.ts';
import { authorizeLeaseRead, authorizeLeaseWrite } from '#core/apply/authorize.ts';
import { LEASE_COST_BYTES } from '#core/apply/quota-cost.ts';
import { NOBODY, ROOT, type AuthInfo } from '#core/auth/auth-info.ts';
import { Code, diskStalled, etcdError, EtcdError, isEtcdError } from '#core/base/etcd-error.ts';
import {
  encodeLeaseGrantRequest,
  encodeLeaseRevokeRequest,
  type LeaseGrantRequest,
  type LeaseGrantResponseInit,
  type LeaseKeepAliveResponseInit,
  type LeaseLeasesResponseInit,
  type LeaseRevokeRequest,
  type LeaseRevokeResponseInit,
  type LeaseTimeToLiveRequest,
  type LeaseTimeToLiveResponseInit,
} from '#core/gen/rpc.ts';
import { TTL_SECONDS_MAX } from '#core/lease/lessor.ts';
import { causesShortage } from '#core/base/shortage.ts';
import type { Caller } from '../callers/caller.ts';
import { LimitError } from '../callers/refusals.ts';
import type { Server, ServerCore } from '../core.ts';
import { ForwardedRenewal } from './forwarded-renewal.ts';
import { RenewalSlots, RenewalStream, type RenewalSink } from './renewal-stream.ts';

/** Between two attempts to reach the leader. */
const RETRY_MS = 50;

/** In seconds. */
export interface LeaseDetails {
  readonly TTL: number;
  readonly grantedTTL: number;
  readonly keys: Uint8Array[];
}

export type LeaseApiDeps = Pick<
  Server,
  | 'core'
  | 'applyLoop'
  | 'auth'
  | 'authenticator'
  | 'calls'
  | 'clock'
  | 'cluster'
  | 'jobs'
  | 'lessor'
  | 'limits'
  | 'node'
  | 'requestIds'
  | 'store'
>;

export class LeaseApi {
  readonly #core: ServerCore;
  readonly #deps: LeaseApiDeps;
  /** By user: the grants that are proposed and not applied yet. */
  readonly #pendingGrants = new Map<string, number>();
  readonly #renewalSlots = new RenewalSlots();

  constructor(deps: LeaseApiDeps) {
    this.#core = deps.core;
    this.#deps = deps;
  }

  async grant(caller: Caller, request: LeaseGrantRequest): Promise<LeaseGrantResponseInit> {
    const { username } = await this.#deps.authenticator.permit(caller, (auth, who) => auth.checkUser(who));
    if (this.#holdsTooMany(username)) throw new LimitError('leases', etcdError('TooManyRequests'));
    if (!this.#core.hasRoom(LEASE_COST_BYTES)) {
      void this.#core.raiseNoSpace();
      throw etcdError('NoSpace');
    }
    if (request.TTL > TTL_SECONDS_MAX) throw etcdError('LeaseTTLTooLarge');
    const { requestIds, lessor, limits } = this.#deps;
    if (lessor.size >= limits.leasesMax) throw new LimitError('leases', etcdError('TooManyRequests'));
    let ID = request.ID;
    while (ID === 0n || (request.ID === 0n && lessor.has(ID))) ID = requestIds.nextLeaseId();
    const proposal = received('leaseGrant', encodeLeaseGrantRequest({ ID, TTL: request.TTL }));
    if (username === '') return this.#core.propose(caller, proposal);
    this.#countPending(username, 1);
    try {
      return await this.#core.propose(caller, proposal);
    } finally {
      this.#countPending(username, -1);
    }
  }

  /** Whether the user would cause a shortage of leases or of space, and so take the last ones from other users. */
  #holdsTooMany(username: string): boolean {
    const { auth, lessor, limits } = this.#deps;
    if (username === '' || auth.hasRole(username, ROOT)) return false;
    const pending = this.#pendingGrants.get(username) ?? 0;
    const held = lessor.leasesOf(username) + pending;
    if (causesShortage(held, limits.leasesMax - lessor.size - pending, limits.leasesMax)) return true;
    const { freeBytes, totalBytes } = this.#core.space();
    return freeBytes > 0 && causesShortage(held * LEASE_COST_BYTES, freeBytes, totalBytes);
  }

  #countPending(username: string, change: number): void {
    const pending = (this.#pendingGrants.get(username) ?? 0) + change;
    if (pending === 0) this.#pendingGrants.delete(username);
    else this.#pendingGrants.set(username, pending);
  }

  /** Needs WRITE on the keys that are attached. */
  async revoke(caller: Caller, request: LeaseRevokeRequest): Promise<LeaseRevokeResponseInit> {
    await this.#deps.authenticator.requireUser(caller);
    return this.#core.propose(caller, received('leaseRevoke', encodeLeaseRevokeRequest(request)));
  }

  /** Serves the renewals of one keep-alive stream. */
  openRenewals(caller: Caller, sink: RenewalSink): RenewalStream {
    const { clock } = this.#deps;
    const slots = this.#renewalSlots;
    return new RenewalStream({ caller, sink, slots, clock, renew: (ID) => this.keepAlive(caller, ID) });
  }

  /**
   * Renews a lease. TTL 0 in the response means that the lease is gone; for an expired lease, the response waits for
   * its revocation. Unless there is a sole voter, a quorum must confirm the leader, because a successor would
   * not know of the renewal. Needs WRITE on the attached keys. Rejects with Timeout.
   */
  keepAlive(caller: Caller, ID: bigint): LeaseKeepAliveResponseInit | Promise<LeaseKeepAliveResponseInit> {
    return this.#deps.auth.enabled ? this.#keepAliveAs(caller, ID) : this.#keepAlive(ID);
  }

  async #keepAliveAs(caller: Caller, ID: bigint): Promise<LeaseKeepAliveResponseInit> {
    const { authenticator, store } = this.#deps;
    await authenticator.permit(caller, (auth, who) => {
      auth.checkUser(who);
      authorizeLeaseWrite(auth, store, who, ID);
    });
    return this.#keepAlive(ID);
  }

  #keepAlive(ID: bigint): LeaseKeepAliveResponseInit | Promise<LeaseKeepAliveResponseInit> {
    const { lessor, store, clock, node } = this.#deps;
    if (!node.isSoleVoter) return this.#keepAliveLater(ID);
    const renewal = lessor.renew(ID, clock.monotonicMs());
    if (renewal.status !== 'renewed') return this.#keepAliveLater(ID);
    const response = { header: this.#core.header(store.currentRev), ID, TTL: renewal.ttlSeconds };
    return renewal.clearCheckpoint ? this.#clearCheckpoint(ID).then(() => response) : response;
  }

  /** Returns TTL -1 if the lease does not exist. Listing its keys needs READ on all of them. */
  async timeToLive(caller: Caller, request: LeaseTimeToLiveRequest): Promise<LeaseTimeToLiveResponseInit> {
    const { authenticator, store } = this.#deps;
    let checked = NOBODY;
    await authenticator.permit(caller, (auth, who) => {
      auth.checkUser(who);
      if (request.keys) authorizeLeaseRead(auth, store, who, request.ID);
      // Root's token may carry an older auth revision.
      checked = { ...who, revision: auth.revision };
    });
    const response = await this.#timeToLive(request);
    if (request.keys) authenticator.checkFresh(checked);
    return response;
  }

  #timeToLive(request: LeaseTimeToLiveRequest): Promise<LeaseTimeToLiveResponseInit> {
    const { store } = this.#deps;
    const header = this.#core.header(store.currentRev);
    if (!this.#isCurrentLeader) return this.#timeToLiveOfLeader(request);
    return this.#timeToLiveHere(request).then((found) => ({ header, ID: request.ID, ...(found ?? { TTL: -1 }) }));
  }

  /** An entry that another member has acknowledged may not be applied here yet, or even known as committed. */
  get #isCurrentLeader(): boolean {
    const { lessor, node, applyLoop } = this.#deps;
    return lessor.primary && applyLoop.appliedIndex >= node.commitBound;
  }

  /**
   * Renews a lease on the leader, also for other members. Rejects with LeaseNotFound, or another error if this member
   * is not the leader. With `confirmingTerm`, the sender confirms the leader of that term itself (ForwardedRenewal).
   */
  async renewAsLeader(ID: bigint, confirmingTerm?: number): Promise<number> {
    const { lessor, clock, limits, node } = this.#deps;
    // Renewing a known lease does not wait for the apply backlog, so that large writes cannot make it expire.
    if (!limits.hasFastKeepAlive || !lessor.has(ID)) await this.#catchUp();
    else if (confirmingTerm !== node.term) await this.#core.confirmLeader();
    for (;;) {
      const renewal = lessor.renew(ID, clock.monotonicMs());
      switch (renewal.status) {
        case 'renewed':
          if (renewal.clearCheckpoint) await this.#clearCheckpoint(ID);
          return renewal.ttlSeconds;
        case 'notFound':
          throw etcdError('LeaseNotFound');
        case 'notPrimary':
          throw new EtcdError(Code.Unknown, 'not a primary lessor');
        case 'expired':
          await new Promise<void>((resolve) => lessor.whenSettled(ID, resolve));
      }
    }
  }

  /**
   * Reads a lease on the leader, also for other members. undefined: no such lease. Rejects if this member is not the
   * leader.
   */
  async timeToLiveAsLeader(request: LeaseTimeToLiveRequest): Promise<LeaseDetails | undefined> {
    // As for this member's own clients, reading a known lease costs no round trip to the quorum.
    const isKnown = this.#isCurrentLeader && this.#deps.lessor.has(request.ID) && !this.#core.isUnavailable;
    if (!isKnown) await this.#catchUp();
    if (!this.#deps.lessor.primary) throw etcdError('LeaderChanged');
    return this.#timeToLiveHere(request);
  }

  /** Fails at once on a stalled disk: the caller has to reach the next leader before the lease expires there. */
  #catchUp(): Promise<void> | undefined {
    if (this.#core.isUnavailable) throw diskStalled();
    return this.#core.linearizable();
  }

  /** Needs READ on the keys of all leases. */
  leases(caller: Caller): LeaseLeasesResponseInit | Promise<LeaseLeasesResponseInit> {
    const { auth, authenticator, store, lessor } = this.#deps;
    if (!auth.enabled) return this.#leases();
    const check = (_: unknown, who: AuthInfo): void => {
      auth.checkUser(who);
      for (const ID of lessor.leases()) authorizeLeaseRead(auth, store, who, ID);
    };
    return authenticator.permit(caller, check).then(() => this.#leases());
  }

  #leases(): LeaseLeasesResponseInit {
    const { lessor, store } = this.#deps;
    return { header: this.#core.header(store.currentRev), leases: lessor.leases().map((ID) => ({ ID })) };
  }

  async #keepAliveLater(ID: bigint): Promise<LeaseKeepAliveResponseInit> {
    const { store } = this.#deps;
    const header = this.#core.header(store.currentRev);
    const forwarded = new ForwardedRenewal(this.#deps, ID);
    try {
      const TTL = await this.#atLeader(
        () => this.renewAsLeader(ID),
        (urls) => forwarded.send(urls),
      );
      return { header, ID, TTL };
    } catch (error) {
      if (isEtcdError(error, 'LeaseNotFound')) return { header, ID, TTL: 0 };
      throw error;
    }
  }

  async #timeToLiveOfLeader(request: LeaseTimeToLiveRequest): Promise<LeaseTimeToLiveResponseInit> {
    const header = this.#core.header(this.#deps.store.currentRev);
    try {
      const found = await this.#atLeader<LeaseDetails | undefined>(
        () => this.timeToLiveAsLeader(request),
        (urls) => this.#deps.calls.leaseTimeToLive(urls, request),
      );
      if (found === undefined) return { header, ID: request.ID, TTL: -1 };
      const { TTL, grantedTTL, keys } = found;
      return { header, ID: request.ID, TTL, grantedTTL, keys };
    } catch (error) {
      if (isEtcdError(error, 'LeaseNotFound')) return { header, ID: request.ID, TTL: -1 };
      throw error;
    }
  }

  /**
   * Only the leader tracks expiry. Retries on the current leader until it responds. Rejects with LeaseNotFound or
   * Timeout.
   */
  async #atLeader<T>(here: () => Promise<T>, there: (urls: readonly string[]) => Promise<T>): Promise<T> {
    const { node, cluster, lessor } = this.#deps;
    const deadlineMs = this.#core.requestDeadlineMs();
    for (;;) {
      try {
        if (lessor.primary) return await here();
        const leader = node.isLeader ? undefined : cluster.member(node.leader);
        if (leader !== undefined) return await node.unlessLeaderChanges(there(leader.peerURLs));
      } catch (error) {
        if (isEtcdError(error, 'LeaseNotFound')) throw error;
      }
      await this.#core.pause(RETRY_MS, deadlineMs);
    }
  }

  /**
   * Returns the keys that were attached at the time of the call. The TTL is read after the keys, when the lease may
   * have ended. Rejects with LeaderChanged if this member is no longer the leader by then.
   */
  async #timeToLiveHere({ ID, keys }: LeaseTimeToLiveRequest): Promise<LeaseDetails | undefined> {
    const { lessor, store, clock, jobs } = this.#deps;
    if (!lessor.has(ID)) return undefined;
    const attached = keys ? await jobs.run(store.leaseKeysJob(ID)) : [];
    if (!lessor.primary) throw etcdError('LeaderChanged');
    const time = lessor.timeToLive(ID, clock.monotonicMs());
    if (time === undefined) return undefined;
    const { remainingSeconds, grantedTtlSeconds } = time;
    return { TTL: remainingSeconds ?? grantedTtlSeconds, grantedTTL: grantedTtlSeconds, keys: attached };
  }

  /**
   * Must complete before the renewal is acknowledged, because the next leader takes the remaining TTL from the
   * checkpoint.
   */
  async #clearCheckpoint(ID: bigint): Promise<void> {
    await this.#core.proposeInternal(composed({ leaseCheckpoint: { checkpoints: [{ ID, remainingTTL: 0 }] } }));
  }
}
