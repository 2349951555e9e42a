/**
 * Compares this member's data with its peers': at start-up, and periodically on the leader. Diverged members would
 * return different results forever, so the CORRUPT alarm stops all of them until an operator intervenes.
 */
import { AlarmType } from '#core/gen/rpc.ts';
import type { HashKv } from '#core/mvcc/hash-kv.ts';
import type { Server, ServerCore } from '../core.ts';
import { raiseCorruptAlarm } from '../integrity/corrupt-alarm.ts';
import { requestHash } from '../peers/peer-hashes.ts';
import { hashKv } from '../state/worker-job.ts';
import { UNKNOWN_MEMBER, compactionVerdict, differing, suspectOf, type PeerHash } from './corruption-rules.ts';

export interface CorruptionCheckerOptions {
  /** Between two comparisons of all data; 0: never. */
  readonly periodMs: number;
  /** Between two comparisons of the hashes that compactions made; 0: never. */
  readonly compactionPeriodMs: number;
}

export type CorruptionCheckerDeps = Pick<
  Server,
  | 'core'
  | 'alarms'
  | 'calls'
  | 'clock'
  | 'cluster'
  | 'jobs'
  | 'limits'
  | 'logger'
  | 'memberId'
  | 'node'
  | 'readers'
  | 'store'
>;

export class CorruptionChecker {
  readonly #core: ServerCore;
  readonly #deps: CorruptionCheckerDeps;
  readonly #options: CorruptionCheckerOptions;
  readonly #cancels = new Set<() => void>();
  #isStopped = false;
  /** All members' compaction hashes matched up to this revision. */
  #compactionsCheckedRev = 0;

  constructor(deps: CorruptionCheckerDeps, options: CorruptionCheckerOptions) {
    this.#core = deps.core;
    this.#deps = deps;
    this.#options = options;
  }

  /**
   * Compares hashes at the database's stored revision, before Raft starts. Peers that do not respond in time are
   * ignored. Rejects if a peer has different data.
   */
  async initialCheck(): Promise<void> {
    const { memberId, logger, limits } = this.#deps;
    const own = await this.#hash();
    const peers = await this.#askPeers(own.hashRevision, limits.requestMs);
    const different = differing(own, peers);
    if (different.length > 0) {
      const { hashRevision, hash } = own;
      logger.error('found different data on other members', { others: different.map(hex), hashRevision, hash });
      throw new Error(`${hex(memberId)} found data inconsistency with peers`);
    }
    const responded = peers.filter(({ response }) => response !== undefined).length;
    logger.info('initial corruption check passed', { revision: own.hashRevision, 'members-asked': responded });
  }

  start(): void {
    const { periodMs, compactionPeriodMs } = this.#options;
    if (periodMs > 0) this.#every(periodMs, () => this.check());
    if (compactionPeriodMs > 0) this.#every(compactionPeriodMs, () => this.checkCompactions());
  }

  stop(): void {
    this.#isStopped = true;
    for (const cancel of this.#cancels) cancel();
    this.#cancels.clear();
  }

  /** Compares all data at the current revision. */
  async check(): Promise<void> {
    const { node, memberId, logger } = this.#deps;
    if (!node.isLeader) return;
    const before = await this.#hash();
    const peers = await this.#askPeers(before.hashRevision);
    await this.#core.linearizable();
    const after = await this.#hash();
    const suspect = suspectOf(memberId, before, after, peers);
    const responded = peers.filter(({ response }) => response !== undefined).length;
    logger.debug('compared the data of the members', { revision: before.hashRevision, 'members-asked': responded });
    if (suspect !== undefined) await this.#raiseAlarm(suspect, before.hashRevision);
  }

  /** Compares the hashes computed during compactions, starting with the newest one that is not yet verified. */
  async checkCompactions(): Promise<void> {
    const { node, store, memberId, logger } = this.#deps;
    if (!node.isLeader) return;
    let checked = 0;
    let revision: number | undefined;
    const unchecked = store.compactionHashes.filter(({ hashRevision }) => hashRevision > this.#compactionsCheckedRev);
    for (const own of unchecked.sort((a, b) => b.hashRevision - a.hashRevision)) {
      const peers = await this.#askPeers(own.hashRevision);
      if (peers.length === 0) break;
      checked++;
      const { corrupt, isConclusive } = compactionVerdict(memberId, own, peers);
      for (const id of corrupt) await this.#raiseAlarm(id, own.hashRevision);
      if (!isConclusive) continue;
      if (corrupt.length === 0) this.#compactionsCheckedRev = own.hashRevision;
      revision = own.hashRevision;
      break;
    }
    // As in etcd, every check logs its end. Without `revision`, no comparison was conclusive.
    logger.info('finished compaction hash check', {
      'number-of-hashes-checked': checked,
      ...(revision !== undefined && { revision }),
    });
  }

  /** Checks never overlap: the next one starts `periodMs` after this one ends. */
  #every(periodMs: number, check: () => Promise<void>): void {
    if (this.#isStopped) return;
    const { clock, logger } = this.#deps;
    const cancel = clock.after(periodMs, () => {
      this.#cancels.delete(cancel);
      check()
        .catch((error: unknown) => logger.warn('failed to compare the members', { error: String(error) }))
        .finally(() => this.#every(periodMs, check));
    });
    this.#cancels.add(cancel);
  }

  #hash(): Promise<HashKv> {
    return hashKv(this.#deps, 0);
  }

  async #askPeers(revision: number, timeoutMs = Infinity): Promise<PeerHash[]> {
    const { cluster, memberId, calls, logger } = this.#deps;
    const others = cluster.members().filter(({ id }) => id !== memberId);
    return Promise.all(
      others.map(async ({ id, peerURLs }) => {
        try {
          return { id, response: await this.#within(timeoutMs, requestHash(calls, peerURLs, revision)) };
        } catch (error) {
          logger.warn('cannot compare with a member', { id: hex(id), revision, error: String(error) });
          return { id, response: undefined };
        }
      }),
    );
  }

  #within<T>(timeoutMs: number, work: Promise<T>): Promise<T> {
    if (timeoutMs === Infinity) return work;
    const { clock } = this.#deps;
    return new Promise((resolve, reject) => {
      const cancel = clock.after(timeoutMs, () => reject(new Error(`no answer within ${timeoutMs} ms`)));
      work.then(resolve, reject).finally(cancel);
    });
  }

  /** Raises the CORRUPT alarm of a member, unless it is raised. */
  async #raiseAlarm(id: bigint, revision: number): Promise<void> {
    const { alarms, logger } = this.#deps;
    if (alarms.list(AlarmType.CORRUPT).some(({ memberID }) => memberID === id)) return;
    logger.error('members hold different data; raising the CORRUPT alarm', {
      corrupt: id === UNKNOWN_MEMBER ? 'unknown' : hex(id),
      revision,
    });
    await raiseCorruptAlarm(this.#core, id);
  }
}

function hex(id: bigint): string {
  return id.toString(16);
}
