/**
 * Computes the hashes that peers request. A hash of a large store can outlast the peer's timeout, and the peer then
 * asks again. Each running hash pins a database snapshot, so repeated requests share one, and their number is limited.
 */
import { etcdError } from '../../base/etcd-error.ts';
import type { HashKv } from '../../mvcc/hash-kv.ts';

/** The leader's two checks, and the start-up checks of the other members of a cluster of seven. */
export const RUNNING_MAX = 8;

export class PeerHashes {
  readonly #compute: (revision: number) => Promise<HashKv>;
  readonly #running = new Set<{ readonly revision: number; readonly result: Promise<HashKv> }>();

  constructor(compute: (revision: number) => Promise<HashKv>) {
    this.#compute = compute;
  }

  /** Revision 0 is the current one, which a running hash may predate. */
  async at(revision: number): Promise<HashKv> {
    const same = [...this.#running].find((each) => revision > 0 && each.revision === revision);
    if (same !== undefined) return same.result;
    if (this.#running.size >= RUNNING_MAX) throw etcdError('TooManyRequests');
    const started = { revision, result: this.#compute(revision) };
    this.#running.add(started);
    try {
      return await started.result;
    } finally {
      this.#running.delete(started);
    }
  }
}
