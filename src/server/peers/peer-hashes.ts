/** Both sides of a HashKV request between members. etcd members serve it too. */
import { etcdError } from '#core/base/etcd-error.ts';
import type { HashKv } from '#core/mvcc/hash-kv.ts';
import type { PeerCalls } from './peer-transport.ts';

/** The leader's two checks, and the start-up checks of the other members of a cluster of seven. */
export const RUNNING_MAX = 8;

/** Revision 0 stands for the peer's current one. Rejects as PeerCalls.hashKv does. */
export async function requestHash(
  calls: Pick<PeerCalls, 'hashKv'>,
  urls: readonly string[],
  revision: number,
): Promise<HashKv> {
  const { header, hash, compactRevision, hashRevision } = await calls.hashKv(urls, revision);
  return { hash, compactRevision, hashRevision, revision: header?.revision ?? 0 };
}

/**
 * Computes the hashes that peers request. A hash of a large store can outlast the peer's timeout, and the peer then
 * asks again. Each running hash pins a database snapshot, so repeated requests share one, and their number is limited.
 */
export class PeerHashes {
  readonly #compute: (revision: number) => Promise<HashKv>;
  /** By the requested revision. A hash of the current state is under the negated revision of that state. */
  readonly #running = new Map<number, Promise<HashKv>>();

  constructor(compute: (revision: number) => Promise<HashKv>) {
    this.#compute = compute;
  }

  /** Revision 0 stands for `currentRev`. */
  at(revision: number, currentRev: number): Promise<HashKv> {
    const key = revision > 0 ? revision : -currentRev;
    let result = this.#running.get(key);
    if (result !== undefined) return result;
    if (this.#running.size >= RUNNING_MAX) return Promise.reject(etcdError('TooManyRequests'));
    result = this.#compute(revision).finally(() => this.#running.delete(key));
    this.#running.set(key, result);
    return result;
  }
}
