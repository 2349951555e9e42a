/** Gives each lease of the source its counterpart in the destination: a new one for a clone, the same ID for a move. */
import { startsWithBytes } from '#core/base/bytes.ts';
import { ifPermitted, keyAt } from '../undo/history.ts';
import type { CopyRequest } from './request.ts';

export class LeaseCopies {
  readonly #request: CopyRequest;
  /** By the source's ID. undefined: the lease has ended. */
  readonly #ttls = new Map<bigint, number | undefined>();
  readonly #counterparts = new Map<bigint, bigint>();
  readonly #taken = new Set<bigint>();

  constructor(request: CopyRequest) {
    this.#request = request;
  }

  /** Reads a lease of the source. Rejects if a move would attach keys to another client's lease. */
  async check(id: bigint, revision: number): Promise<void> {
    if (id === 0n || this.#ttls.has(id)) return;
    const ttl = await this.#request.source.leaseTtl(id);
    this.#ttls.set(id, ttl);
    if (ttl === undefined || this.#request.mode === 'clone' || !(await this.#isForeign(id, ttl, revision))) return;
    throw new Error(
      `the destination has another lease with the ID ${BigInt.asUintN(64, id).toString(16)}, and a move keeps IDs: ` +
        'wait until one of them has ended, or use --clone',
    );
  }

  /** Accepts what an earlier run has granted. Returns false if `copy` cannot be the counterpart of `original`. */
  adopt(original: bigint, copy: bigint): boolean {
    if (original === 0n || copy === 0n) return original === copy;
    if (this.#counterparts.has(original)) return this.#counterparts.get(original) === copy;
    if (this.#taken.has(copy) || (this.#request.mode === 'move' && original !== copy)) return false;
    this.#pair(original, copy);
    return true;
  }

  /** For a lease that was checked. Grants it if necessary; undefined if it has ended in the source. */
  async counterpart(id: bigint): Promise<bigint | undefined> {
    const { destination, mode } = this.#request;
    const ttl = this.#ttls.get(id);
    if (ttl !== undefined && !this.#counterparts.has(id))
      this.#pair(id, await destination.grantLease(mode === 'move' ? id : 0n, ttl));
    return id === 0n ? id : this.#counterparts.get(id);
  }

  #pair(original: bigint, copy: bigint): void {
    this.#counterparts.set(original, copy);
    this.#taken.add(copy);
    const ttl = this.#ttls.get(original);
    if (ttl !== undefined) this.#request.keepAlive(copy, ttl);
  }

  /** The lease is the source's own within one cluster, and after an earlier run or the move of another prefix. */
  async #isForeign(id: bigint, ttl: number, revision: number): Promise<boolean> {
    const { source, destination, destinationPrefix } = this.#request;
    const existing = await destination.leaseTtl(id);
    if (existing === undefined) return false;
    const keys = await ifPermitted(destination.leaseKeys(id));
    if (existing < ttl || keys === undefined) return true;
    const other = keys.find((key) => !startsWithBytes(key, destinationPrefix));
    return other !== undefined && (await ifPermitted(keyAt(source, other, revision)))?.lease !== id;
  }
}
