/**
 * The accounts of the children of one prefix. Unlike those of the tree, they are never dropped while they hold a
 * version, so their number is bounded by refusing further tenants (quota.ts).
 */
import { copyBytes, startsWithBytes, toBinaryString } from '../base/bytes.ts';
import { Account } from './account.ts';
import { Scan } from './scan.ts';

export const TENANTS_MAX = 4096;
/** Bounds an account's memory. */
export const TENANT_NAME_BYTES_MAX = 512;
const SLASH = 0x2f;

/** The length of the key's prefix up to the first slash after `parent`; 0 if the key belongs to no child of `parent`. */
export function tenantLength(key: Uint8Array, parent: Uint8Array): number {
  return startsWithBytes(key, parent) ? key.indexOf(SLASH, parent.length) + 1 : 0;
}

export class Tenants {
  /** Covers the parent prefix. Its scan also fills the tenants' accounts. */
  readonly total: Account;
  /** Accounts that were opened with a scan of their own, until that ends. The owner runs the scans. */
  readonly recounts = new Set<Account>();
  readonly max: number;
  /** By prefix, as a binary string. */
  readonly #accounts = new Map<string, Account>();

  constructor(parent: Uint8Array, max: number) {
    this.total = new Account(parent, undefined, new Scan(parent));
    this.max = max;
  }

  get size(): number {
    return this.#accounts.size;
  }

  accounts(): Iterable<Account> {
    return this.#accounts.values();
  }

  /** The prefix of the key's tenant. Empty if it has none. */
  prefixOf(key: Uint8Array): Uint8Array {
    return key.subarray(0, tenantLength(key, this.total.prefix));
  }

  accountOf(key: Uint8Array): Account | undefined {
    const prefix = this.prefixOf(key);
    return prefix.length === 0 ? undefined : this.#accounts.get(toBinaryString(prefix));
  }

  /** Whether a new tenant with this prefix would get an account. */
  admits(prefix: Uint8Array): boolean {
    return this.size < this.max && prefix.length - this.total.prefix.length - 1 <= TENANT_NAME_BYTES_MAX;
  }

  /** Adds a version that the scan of `total` has found. */
  found(key: Uint8Array, bytes: number, isLive: boolean): void {
    this.total.found(bytes, isLive);
    const account = this.accountOf(key) ?? this.#open(key);
    if (account?.scan === this.total.scan) account.found(bytes, isLive);
  }

  wrote(key: Uint8Array, bytesBefore: number, bytesAfter: number): void {
    if (!startsWithBytes(key, this.total.prefix)) return;
    this.total.wrote(key, bytesBefore, bytesAfter);
    (this.accountOf(key) ?? this.#open(key))?.wrote(key, bytesBefore, bytesAfter);
  }

  compacted(key: Uint8Array, histRow: Uint8Array, bytes: number): void {
    if (!startsWithBytes(key, this.total.prefix)) return;
    this.total.compacted(histRow, bytes);
    const account = this.accountOf(key);
    account?.compacted(histRow, bytes);
    if (account !== undefined) this.#closeIfEmpty(account);
  }

  /** Call when the scan of an account has ended. A compaction may have emptied the accounts that it filled. */
  counted(account: Account): void {
    if (this.recounts.delete(account)) this.#closeIfEmpty(account);
    if (account === this.total) for (const tenant of this.accounts()) this.#closeIfEmpty(tenant);
  }

  #closeIfEmpty(account: Account): void {
    if (account.storedBytes === 0 && account.isComplete) this.#accounts.delete(toBinaryString(account.prefix));
  }

  #open(key: Uint8Array): Account | undefined {
    const { total } = this;
    const prefix = this.prefixOf(key);
    if (prefix.length === 0) return undefined;
    if (!this.admits(prefix)) {
      // Stored earlier, or admitted by several members at once.
      total.hasUntracked ||= this.size >= this.max;
      return undefined;
    }
    const own = copyBytes(prefix);
    const account = new Account(own, undefined, total.hasUntracked ? new Scan(own) : total.scan);
    if (total.hasUntracked) this.recounts.add(account);
    this.#accounts.set(toBinaryString(own), account);
    return account;
  }
}
