/** Uses leases as clients do, and checks each response against the model and the time. */
import { toBinaryString } from '#core/base/bytes.ts';
import { etcdError } from '#core/base/etcd-error.ts';
import {
  decodeLeaseGrantResponse,
  decodeLeaseKeepAliveResponse,
  decodeLeaseLeasesResponse,
  decodeLeaseRevokeResponse,
  decodeLeaseTimeToLiveResponse,
  encodeLeaseGrantRequest,
  encodeLeaseKeepAliveRequest,
  encodeLeaseRevokeRequest,
  encodeLeaseTimeToLiveRequest,
  type LeaseGrantResponse,
  type LeaseKeepAliveResponse,
} from '#core/gen/rpc.ts';
import { LeaseService } from '#core/gen/services.ts';
import type { ReferenceLease } from '../model/reference-member.ts';
import { require } from '../world/violation.ts';
import { isStrayLease } from '../checks/inherited.ts';
import type { Called, Caller, Window } from './caller.ts';

const { LeaseGrant, LeaseRevoke, LeaseKeepAlive, LeaseTimeToLive, LeaseLeases } = LeaseService.methods;
const NOT_FOUND = etcdError('LeaseNotFound').message;
const EXISTS = etcdError('LeaseExist').message;
const SECOND_MS = 1000;
/** How long a client waits for a keep-alive response. */
const KEEP_ALIVE_TIMEOUT_MS = 12_000;

/** The lease ID of each slot, shared by all clients. */
export type Slots = Map<number, bigint>;

export class LeaseClient {
  readonly #caller: Caller;
  readonly #slots: Slots;

  constructor(caller: Caller, slots: Slots) {
    this.#caller = caller;
    this.#slots = slots;
  }

  /** `id` 0n: the server picks one. */
  async grant(slot: number, ttl: number, id: bigint): Promise<LeaseGrantResponse | undefined> {
    const { world, name } = this.#caller;
    world.leases.grantAsked(id, ttl);
    if (id !== 0n) this.#slots.set(slot, id);
    const { outcome, window } = await this.#caller.call(LeaseGrant.path, encodeLeaseGrantRequest({ ID: id, TTL: ttl }));
    if (outcome.kind === 'reply') {
      const response = decodeLeaseGrantResponse(outcome.bytes);
      world.observe(response.header);
      world.line(`${name} is granted lease ${response.ID} of ${response.TTL} s`);
      this.#slots.set(slot, response.ID);
      const lease = this.#during(response.ID, window).find(({ from }) => from > window.invokedIndex);
      require(lease?.ttlSeconds === response.TTL, 'wrong response', () =>
        `lease ${response.ID} granted, not in the log`);
      return response;
    }
    if (outcome.kind !== 'error' || this.#caller.isTemporary(outcome.error)) return undefined;
    const { message } = outcome.error;
    const isRight = message === EXISTS && this.#during(id, window).length > 0;
    require(isRight, 'wrong response', () => `grant of lease ${id} got "${message}"`);
    return undefined;
  }

  async revoke(slot: number): Promise<void> {
    const { world, name } = this.#caller;
    const id = this.#slots.get(slot) ?? 77n;
    world.leases.revokeAsked(id);
    const { outcome, window } = await this.#caller.call(LeaseRevoke.path, encodeLeaseRevokeRequest({ ID: id }));
    world.line(`${name} has revoked lease ${id}: ${outcome.kind === 'error' ? outcome.error.message : outcome.kind}`);
    if (outcome.kind === 'reply') {
      world.observe(decodeLeaseRevokeResponse(outcome.bytes).header);
      const isOver = (world.log.reference.leases.get(id) ?? []).some(({ to }) => within(to, window));
      require(isOver, 'wrong response', () => `lease ${id} revoked, but not in the log`);
    }
    if (outcome.kind !== 'error' || this.#caller.isTemporary(outcome.error)) return;
    const { message } = outcome.error;
    require(message === NOT_FOUND && this.#mayBeGone(id, window), 'wrong response', () => {
      return `revoke of lease ${id} got "${message}"`;
    });
  }

  /**
   * Sends a keep-alive on a new stream. Returns the TTL in seconds, 0 if the lease is gone, or undefined if unknown.
   */
  async keepAlive(slot: number): Promise<number | undefined> {
    const { world, name } = this.#caller;
    const id = this.#slots.get(slot) ?? 77n;
    const { reference } = world.log;
    const asked = this.#caller.window();
    // The member that is called renews no lease whose revocation it has applied.
    const appliedHere = this.#caller.node.serving?.member?.server.applyLoop.appliedIndex ?? 0;
    const knownIndex = Math.max(appliedHere, this.#appliedByLeaders());
    const window = { ...asked, invokedIndex: Math.min(asked.invokedIndex, knownIndex) };
    const renewal = await this.#sendKeepAlive(id);
    if (renewal === undefined) return undefined;
    world.observe(renewal.header);
    world.line(`${name} keeps lease ${id} alive: ${renewal.TTL}`);
    this.#judgeKept(id, renewal, { ...window, respondedIndex: reference.index });
    return renewal.TTL;
  }

  /**
   * As in etcd, a leader renews a lease that it still knows, although other members may have applied its revocation. It
   * serves forwarded keep-alives even before it serves its own clients.
   */
  #appliedByLeaders(): number {
    const members = this.#caller.world.nodes.map(({ process }) => process?.member);
    const leaders = members.filter((member) => member?.raft.role === 'leader');
    return Math.min(...leaders.map((member) => member?.server.applyLoop.appliedIndex ?? Infinity));
  }

  async timeToLive(slot: number): Promise<void> {
    const { world } = this.#caller;
    const id = this.#slots.get(slot) ?? 77n;
    const request = encodeLeaseTimeToLiveRequest({ ID: id, keys: true });
    // The response may not reflect concurrent keep-alives of other clients.
    const known = world.log.reference.leases.get(id) ?? [];
    const notBeforeMs = new Map(known.map((lease) => [lease, world.leases.notBeforeMs(lease)]));
    const { outcome, window } = await this.#caller.call(LeaseTimeToLive.path, request);
    if (outcome.kind !== 'reply') return this.#judgeFailed('time to live', outcome);
    const response = decodeLeaseTimeToLiveResponse(outcome.bytes);
    world.observe(response.header);
    if (response.TTL === -1 && response.grantedTTL === 0) {
      require(this.#mayBeGone(id, window), 'wrong response', () => `lease ${id} is reported as gone`);
      return;
    }
    const [lease] = this.#during(id, window);
    require(lease?.ttlSeconds === response.grantedTTL, 'wrong response', () =>
      `lease ${id} of ${response.grantedTTL} s`);
    const isInTime = response.TTL <= response.grantedTTL + world.plan.knobs.electionMs / SECOND_MS;
    const leastMs = (notBeforeMs.get(lease) ?? 0) - world.nowMs;
    require(isInTime && (response.TTL + 1) * SECOND_MS > leastMs, 'lease too early', () => {
      return `lease ${id} has ${response.TTL} s to go, should have ${leastMs.toFixed(0)} ms`;
    });
    this.#judgeKeys(id, response.keys.map(toBinaryString).join(), response.header?.revision ?? 0, window);
  }

  async leases(): Promise<void> {
    const { world } = this.#caller;
    const { outcome, window } = await this.#caller.call(LeaseLeases.path, new Uint8Array(0));
    if (outcome.kind !== 'reply') return this.#judgeFailed('leases', outcome);
    const response = decodeLeaseLeasesResponse(outcome.bytes);
    world.observe(response.header);
    const listed = new Set(response.leases.map(({ ID }) => ID).filter((id) => !isStrayLease(id)));
    const { reference } = world.log;
    if (this.#caller.isCluster) {
      for (const id of listed) require(reference.leases.has(id), 'wrong response', () => `lease ${id} is listed`);
      return;
    }
    for (const id of listed) {
      require(this.#during(id, window).length > 0, 'wrong response', () => `lease ${id} is listed`);
    }
    for (const { id, from, to } of reference.leasesAt(window.arrivedIndex)) {
      const throughout = from <= window.arrivedIndex && to > window.respondedIndex;
      require(listed.has(id) || !throughout, 'wrong response', () => `lease ${id} is not listed`);
    }
  }

  /**
   * The header gives the revision of the member that was called. The keys may be from a later one: the leader's, or
   * that member's after it applied more.
   */
  #judgeKeys(id: bigint, keys: string, headerRev: number, { respondedIndex }: Window): void {
    const { reference } = this.#caller.world.log;
    const latest = reference.revisionAt(respondedIndex);
    const possible = new Set<string>();
    for (let revision = headerRev; revision <= latest; revision++) {
      possible.add(reference.store.keysOf(id, revision).join());
    }
    require(possible.has(keys), 'wrong response', () =>
      `lease ${id} has keys ${keys}, should have ${[...possible].join('; ')}`);
  }

  /** Returns undefined if the connection broke or was refused. */
  #sendKeepAlive(id: bigint): Promise<LeaseKeepAliveResponse | undefined> {
    const { world, name } = this.#caller;
    return new Promise((resolve) => {
      const stream = world.network.openStream(this.#caller.node, LeaseKeepAlive.path, {
        message: (bytes) => {
          resolve(decodeLeaseKeepAliveResponse(bytes));
          stream?.cancel();
        },
        ended: (error) => {
          if (error !== undefined) this.#caller.isTemporary(error);
          resolve(undefined);
        },
        broken: () => resolve(undefined),
      });
      if (stream === undefined) return resolve(undefined);
      stream.send(encodeLeaseKeepAliveRequest({ ID: id }));
      world.scheduler.after(KEEP_ALIVE_TIMEOUT_MS, `${name} gives up`, () => {
        stream.cancel();
        resolve(undefined);
      });
    });
  }

  #judgeKept(id: bigint, { ID, TTL }: LeaseKeepAliveResponse, window: Window): void {
    const { world } = this.#caller;
    require(ID === id, 'wrong response', () => `renewed lease ${ID}, not ${id}`);
    if (TTL === 0) {
      const isGone = this.#mayBeGone(id, window);
      require(isGone, 'wrong response', () => `lease ${id} exists, but was not renewed`);
      if (this.#during(id, window).length > 0) world.marks.hit('keepAliveTooLate');
      return;
    }
    const kept = this.#during(id, window).find(({ ttlSeconds }) => ttlSeconds === TTL);
    require(kept !== undefined, 'wrong response', () => `lease ${id} renewed for ${TTL} s`);
    world.marks.hit('keptAlive');
    world.leases.renewed(kept, window.invokedMs);
  }

  #judgeFailed(what: string, outcome: Called['outcome']): void {
    if (outcome.kind !== 'error') return;
    const { error } = outcome;
    require(this.#caller.isTemporary(error), 'wrong response', () => `${what} got "${error.message}"`);
  }

  /** Leases of that id that lived at some time in the window. */
  #during(id: bigint, { invokedIndex, respondedIndex }: Window): ReferenceLease[] {
    const all = this.#caller.world.log.reference.leases.get(id) ?? [];
    return all.filter(({ from, to }) => from <= respondedIndex && to > invokedIndex);
  }

  /** Whether there was a time in the window when no lease of that id lived. */
  #mayBeGone(id: bigint, { invokedIndex, respondedIndex }: Window): boolean {
    const all = this.#caller.world.log.reference.leases.get(id) ?? [];
    return !all.some(({ from, to }) => from <= invokedIndex && to > respondedIndex);
  }
}

function within(index: number, { invokedIndex, respondedIndex }: Window): boolean {
  return index > invokedIndex && index <= respondedIndex;
}
