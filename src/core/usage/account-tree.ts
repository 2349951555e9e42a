/**
 * The accounts of the store and of two levels of prefixes (grouping.ts), with a bounded number on each level.
 *
 * An account includes its children, so dropping one loses only its name. A full level drops its smaller half. A prefix
 * without an account gets one when a scan reaches it, or by sample and hold: each written byte has the same small
 * chance to open it. A scan of that prefix then counts what it already holds. So every account is exact, and junk
 * prefixes cannot displace a large one or keep it from getting an account.
 */
import { copyBytes, EMPTY, startsWithBytes, toBinaryString } from '../base/bytes.ts';
import { SeededRandom } from '../base/random.ts';
import { Account } from './account.ts';
import type { Grouping } from './grouping.ts';
import { Scan } from './scan.ts';

export interface TreeLimits {
  /** Accounts on the first and on the second level. */
  readonly accountsMax: readonly [number, number];
  /** Scans for single prefixes that may run at once. Must be well below half of each level. */
  readonly recountsMax: number;
  /** On a crowded level, one account is opened per this many bytes written to untracked prefixes, on average. */
  readonly sampleBytes: number;
}

/** Added to a write's size when sampling, so that a prefix with many tiny keys is also noticed soon. */
const WRITE_OVERHEAD_BYTES = 256;

interface Level {
  readonly accounts: Set<Account>;
  readonly accountsMax: number;
  /** Whether a prefix was dropped or passed over since the last survey began. */
  hasDropped: boolean;
}

export class AccountTree {
  readonly grouping: Grouping;
  /** Covers the grouping's scope. */
  readonly root: Account;
  /** Accounts that were opened with a scan of their own, until that ends. The owner runs the scans. */
  readonly recounts = new Set<Account>();
  readonly #limits: TreeLimits;
  readonly #levels: readonly [Level, Level];
  readonly #random = new SeededRandom(1);

  constructor(limits: TreeLimits, grouping: Grouping) {
    this.grouping = grouping;
    this.root = new Account(EMPTY, undefined, new Scan(grouping.scope));
    this.#limits = limits;
    const level = (accountsMax: number): Level => ({ accounts: new Set(), accountsMax, hasDropped: false });
    this.#levels = [level(limits.accountsMax[0]), level(limits.accountsMax[1])];
  }

  /** Whether a level has emptied since it dropped prefixes, so that a scan of the store would now keep them. */
  get isDepleted(): boolean {
    return this.#levels.some(({ accounts, accountsMax, hasDropped }) => hasDropped && accounts.size < accountsMax / 4);
  }

  beginSurvey(): void {
    for (const level of this.#levels) level.hasDropped = false;
  }

  /** All accounts except the root. */
  *accounts(): Generator<Account> {
    for (const level of this.#levels) yield* level.accounts;
  }

  /** The child of `parent` that holds `key`, if it has an account. */
  child(parent: Account, key: Uint8Array): Account | undefined {
    const { lastChild, children } = parent;
    if (children === undefined) return undefined;
    if (lastChild !== undefined && startsWithBytes(key, lastChild.prefix)) return lastChild;
    const child = children.get(toBinaryString(this.#childPrefix(parent, key)));
    if (child !== undefined) parent.lastChild = child;
    return child;
  }

  /** The account of exactly this prefix, on any level. */
  find(prefix: Uint8Array): Account | undefined {
    let account: Account | undefined = this.root;
    while (account !== undefined && account.prefix.length < prefix.length) account = this.child(account, prefix);
    return account;
  }

  /** Like child(), for a write of `bytes`. May open the account. */
  childForWrite(parent: Account, key: Uint8Array, bytes: number): Account | undefined {
    const known = this.child(parent, key);
    if (known !== undefined) return known;
    const prefix = this.#childPrefix(parent, key);
    if (prefix.length === 0) return undefined;
    if (!parent.hasUntracked) return this.#open(parent, prefix, parent.scan);
    const level = this.#levelBelow(parent);
    const isWanted =
      level.accounts.size < level.accountsMax / 2 ||
      this.#random.below(this.#limits.sampleBytes) < bytes + WRITE_OVERHEAD_BYTES;
    if (!isWanted || this.recounts.size >= this.#limits.recountsMax) {
      level.hasDropped = true;
      return undefined;
    }
    const account = this.#open(parent, prefix, new Scan(copyBytes(prefix)));
    this.recounts.add(account);
    return account;
  }

  /** Like child(), for a version that `scan` visits. Opens the account if the scan will see all of its versions. */
  childForScan(parent: Account, key: Uint8Array, scan: Scan): Account | undefined {
    const known = this.child(parent, key);
    if (known !== undefined) return known;
    const prefix = this.#childPrefix(parent, key);
    // A recount is abandoned if its account is dropped, so it must not serve accounts outside that one.
    const isCovered = prefix.length > 0 && (scan.prefix.length === 0 || scan === parent.scan);
    return isCovered && !scan.isWithin(prefix) ? this.#open(parent, prefix, scan) : undefined;
  }

  /** Removes an account and its children. */
  close(account: Account): void {
    const { parent, children, prefix } = account;
    if (parent === undefined) return;
    for (const child of children?.values() ?? []) this.close(child);
    this.recounts.delete(account);
    this.#levelBelow(parent).accounts.delete(account);
    parent.children?.delete(toBinaryString(prefix));
    parent.lastChild = undefined;
  }

  /** Empty if the key has no prefix on the level below `parent`. */
  #childPrefix(parent: Account, key: Uint8Array): Uint8Array {
    const hasLevelBelow = parent === this.root || parent.parent === this.root;
    return hasLevelBelow ? key.subarray(0, this.grouping.childPrefixLength(key, parent.prefix.length)) : EMPTY;
  }

  #levelBelow(parent: Account): Level {
    return this.#levels[parent === this.root ? 0 : 1];
  }

  #open(parent: Account, prefix: Uint8Array, scan: Scan): Account {
    const level = this.#levelBelow(parent);
    if (level.accounts.size >= level.accountsMax) this.#dropSmallerHalf(level);
    const account = new Account(copyBytes(prefix), parent, scan);
    level.accounts.add(account);
    (parent.children ??= new Map()).set(toBinaryString(prefix), account);
    return account;
  }

  #dropSmallerHalf(level: Level): void {
    // The size of an account that is being counted says nothing yet.
    const isBeingCounted = (account: Account): boolean =>
      !account.isComplete && (this.recounts.has(account) || account.scan.isWithin(account.prefix));
    const candidates = [...level.accounts].filter((account) => !isBeingCounted(account));
    candidates.sort((a, b) => a.storedBytes - b.storedBytes);
    for (const account of candidates.slice(0, level.accountsMax / 2)) {
      (account.parent as Account).hasUntracked = true;
      this.close(account);
    }
    level.hasDropped = true;
  }
}
