/** Applies the rule of core/usage/excess.ts to requests, and keeps the reserves of the prefixes that it stops. */
import { putCost } from '#core/apply/quota-cost.ts';
import { toBinaryString } from '#core/base/bytes.ts';
import { causesShortage, isShortage } from '#core/base/shortage.ts';
import type { PutRequest } from '#core/gen/rpc.ts';
import { POINTERS } from '#core/mvcc/key-index.ts';
import type { ExemptKeys, ReserveKind } from '#core/usage/exempt-keys.ts';
import { excessAt, type Excess } from '#core/usage/excess.ts';
import type { Server } from '../core.ts';
import type { UsageMonitor } from './usage-monitor.ts';

/** A member sees only its own requests in flight, so it assumes that each member of a large cluster has as many. */
const MEMBERS = 5;
/**
 * A slow member's requests may apply after its peers have filled the store. Its large ones in flight are therefore bounded
 * by this share of the store, so that those of all members fit into what a shortage leaves.
 */
const PENDING_SHARE_MAX = 0.01;
export const LARGE_BYTES = 16 * 1024;
/** Each reserve is this share of the space that is still free, so all reserves together never use it up. */
const RESERVE_SHARE = 1 / 8;

export class ShortageGuard {
  readonly #deps: Pick<Server, 'cluster' | 'core' | 'store'>;
  readonly #usage: Pick<UsageMonitor, 'ledger' | 'quotas'>;
  readonly #exempt: ExemptKeys;
  /** The cost of the puts that are proposed and not applied yet. */
  #pendingBytes = 0;
  /** By prefix, as a binary string: what it has taken from its reserves in this shortage, since the last compaction. */
  readonly #spentBytes = new Map<string, Record<ReserveKind, number>>();
  #compactRev = 0;

  constructor(
    deps: Pick<Server, 'cluster' | 'core' | 'store'>,
    usage: Pick<UsageMonitor, 'ledger' | 'quotas'>,
    exempt: ExemptKeys,
  ) {
    this.#deps = deps;
    this.#usage = usage;
    this.#exempt = exempt;
  }

  costOf(puts: readonly PutRequest[]): number {
    let bytes = 0;
    for (const put of puts) {
      const kept = put.ignoreValue ? POINTERS.find(this.#deps.store.reader, put.key) : undefined;
      bytes += putCost(put) + (kept?.valueBytes ?? 0);
    }
    return bytes;
  }

  /** Each member may admit such a request at the same time. */
  neededBytes(costBytes: number): number {
    return costBytes * this.#deps.cluster.members().length;
  }

  /** Counts the request as in flight until it has ended. */
  track<T>(costBytes: number, propose: () => Promise<T>): Promise<T> {
    const outcome = propose();
    const settle = (): void => void (this.#pendingBytes -= costBytes);
    this.#pendingBytes += costBytes;
    outcome.then(settle, settle);
    return outcome;
  }

  /** A prefix of these puts that would cause a shortage if all requests in flight were its own, or that must wait for them. */
  suspect(puts: readonly PutRequest[], costBytes: number): Uint8Array | undefined {
    const { freeBytes, totalBytes } = this.#deps.core.space();
    const unseenBytes = MEMBERS * this.#pendingBytes;
    const leftBytes = freeBytes - unseenBytes - MEMBERS * costBytes;
    const isCrowded = costBytes >= LARGE_BYTES && this.#pendingBytes + costBytes > totalBytes * PENDING_SHARE_MAX;
    if (!isCrowded && !isShortage(leftBytes, totalBytes)) {
      if (this.#spentBytes.size > 0) this.#spentBytes.clear();
      return undefined;
    }
    for (const { key } of puts) {
      const excess = excessAt(this.#usage.quotas, this.#usage.ledger, key, false);
      if (excess === undefined) continue;
      if (isCrowded || causesShortage(excess.bytes + unseenBytes, leftBytes, totalBytes)) return excess.prefix;
    }
    return undefined;
  }

  /** The excess for which the request must be rejected. Otherwise undefined, and a reserve may have paid for it. */
  judge(puts: readonly PutRequest[], costBytes: number): Excess | undefined {
    const { freeBytes, totalBytes } = this.#deps.core.space();
    // Something else has used up the space, which is a case for NOSPACE.
    if (freeBytes === 0) return undefined;
    const leftBytes = freeBytes - this.neededBytes(costBytes);
    for (const put of puts) {
      const excess = excessAt(this.#usage.quotas, this.#usage.ledger, put.key, true);
      if (excess === undefined || !causesShortage(excess.bytes, leftBytes, totalBytes)) continue;
      // kube-apiserver writes one key per txn.
      if (puts.length > 1 || !this.#takeReserve(excess.prefix, put, costBytes, freeBytes)) return excess;
    }
    return undefined;
  }

  #takeReserve(prefix: Uint8Array, put: PutRequest, costBytes: number, freeBytes: number): boolean {
    const isUpdate = POINTERS.find(this.#deps.store.reader, put.key) !== undefined;
    const kind = put.ignoreValue ? undefined : this.#exempt.reserveOf(put.key, put.value, isUpdate);
    if (kind === undefined) return false;
    const { finishedCompactRev } = this.#deps.store;
    if (finishedCompactRev !== this.#compactRev) this.#spentBytes.clear();
    this.#compactRev = finishedCompactRev;
    const spent = this.#spentBytes.getOrInsert(toBinaryString(prefix), { lease: 0, deletion: 0 });
    if (spent[kind] + costBytes > freeBytes * RESERVE_SHARE) return false;
    spent[kind] += costBytes;
    return true;
  }
}
