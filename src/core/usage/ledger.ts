/**
 * Counts keys and bytes per prefix. Nothing is stored: a ledger begins empty, and scans fill it while the store serves
 * requests. Each account adds the versions that its scan finds, and the changes behind that scan's position.
 */
import { EMPTY, startsWithBytes } from '../base/bytes.ts';
import { histMain, histSub, histUserKey, type KeyVersion } from '../mvcc/key-index.ts';
import type { StoreObserver } from '../mvcc/observer.ts';
import type { ScanReader } from '../mvcc/overlay.ts';
import { Account, type VersionPosition } from './account.ts';
import { AccountTree, type TreeLimits } from './account-tree.ts';
import { Grouping } from './grouping.ts';
import { Scan } from './scan.ts';
import { Tenants, TENANTS_MAX } from './tenants.ts';
import { BusiestKeys, LargestKeys } from './top-keys.ts';

export interface LedgerLimits extends TreeLimits {
  readonly largestKeysMax: number;
  readonly busiestKeysMax: number;
  /** Per parent prefix. */
  readonly tenantsMax: number;
}

export const LEDGER_LIMITS: LedgerLimits = {
  accountsMax: [1024, 16_384],
  recountsMax: 64,
  sampleBytes: 64 * 1024,
  largestKeysMax: 512,
  busiestKeysMax: 2048,
  tenantsMax: TENANTS_MAX,
};

export interface LedgerOptions {
  /** With a scope, the ledger is only for one scan, and must not receive changes. */
  readonly grouping?: Grouping;
  /** Any prefixes that must always have an account, outside the tree. */
  readonly pinned?: readonly Uint8Array[];
  /** Prefixes whose children must each have an account, outside the tree. */
  readonly tenantParents?: readonly Uint8Array[];
  /** For a store that is not written to: counts the updates in its history. */
  readonly countsStoredUpdates?: boolean;
  readonly limits?: LedgerLimits;
}

export class Ledger implements Omit<StoreObserver, 'reset'> {
  readonly tree: AccountTree;
  /** In the order of LedgerOptions.pinned. Each has its own scan, so that it does not wait for that of the store. */
  readonly pinned: readonly Account[];
  /** In the order of LedgerOptions.tenantParents. */
  readonly tenants: readonly Tenants[];
  readonly largest: LargestKeys;
  readonly busiest: BusiestKeys;
  readonly #countsStoredUpdates: boolean;
  /** The latest scan of the whole store. */
  #survey: Scan;
  /** Selects the scan for the next step, round-robin. */
  #steps = 0;

  constructor({
    grouping = new Grouping(),
    pinned = [],
    tenantParents = [],
    countsStoredUpdates = false,
    limits = LEDGER_LIMITS,
  }: LedgerOptions = {}) {
    this.tree = new AccountTree(limits, grouping);
    this.pinned = pinned.map((prefix) => new Account(prefix, undefined, new Scan(prefix)));
    this.tenants = tenantParents.map((parent) => new Tenants(parent, limits.tenantsMax));
    this.largest = new LargestKeys(limits.largestKeysMax);
    this.busiest = new BusiestKeys(limits.busiestKeysMax);
    this.#countsStoredUpdates = countsStoredUpdates;
    this.#survey = this.tree.root.scan;
  }

  /** Whether no large prefix or key can be missing. An account may still be incomplete. */
  get isSurveyed(): boolean {
    return this.#survey.isDone;
  }

  /** Whether step() has work to do. */
  get isScanning(): boolean {
    return (
      !this.isSurveyed ||
      this.tree.recounts.size > 0 ||
      this.pinned.some(({ isComplete }) => !isComplete) ||
      this.tenants.some(({ total, recounts }) => !total.isComplete || recounts.size > 0)
    );
  }

  /**
   * Begins another scan of the store if deletes have made room for prefixes or keys that were dropped, and returns
   * whether it did. The accounts stay valid.
   */
  refill(): boolean {
    if (!this.isSurveyed || !(this.tree.isDepleted || this.largest.isDepleted)) return false;
    this.tree.beginSurvey();
    this.largest.lowerFloor();
    this.#survey = new Scan(EMPTY);
    return true;
  }

  /** Advances one scan by up to `rowsMax` versions. `reader` must show every change that the ledger has received. */
  step(reader: ScanReader, rowsMax: number): void {
    const ofTenants = this.tenants.flatMap(({ total, recounts }) => [total, ...recounts]);
    const counted = [...this.pinned, ...ofTenants, ...this.tree.recounts].filter(({ isComplete }) => !isComplete);
    const scans = counted.length + (this.isSurveyed ? 0 : 1);
    if (scans === 0) return;
    const account = counted[this.#steps++ % scans];
    if (account === undefined) {
      this.#survey.step(reader, rowsMax, (key, row, { valueBytes, version }, isLive) => {
        this.#foundInTree(this.#survey, this.tree.root, key, key.length + valueBytes, isLive);
        this.#foundKey(key, row, key.length + valueBytes, isLive, version > 1);
      });
      return;
    }
    const { scan, parent } = account;
    const family = this.tenants.find(({ total }) => total === account);
    scan.step(reader, rowsMax, (key, _row, { valueBytes }, isLive) => {
      if (family !== undefined) family.found(key, key.length + valueBytes, isLive);
      else if (parent === undefined) account.found(key.length + valueBytes, isLive);
      else this.#foundInTree(scan, account, key, key.length + valueBytes, isLive);
    });
    if (!scan.isDone) return;
    this.tree.recounts.delete(account);
    for (const tenants of this.tenants) tenants.counted(account);
  }

  /** Begins the next window of the rates. */
  nextWindow(): void {
    this.tree.root.nextWindow();
    for (const account of this.tree.accounts()) account.nextWindow();
    this.busiest.nextWindow();
  }

  put(key: Uint8Array, version: KeyVersion, previous: KeyVersion | undefined): void {
    const bytes = key.length + version.valueBytes;
    this.#wrote(key, previous === undefined ? 0 : key.length + previous.valueBytes, bytes, version);
    this.largest.offer(key, bytes, version);
    if (previous !== undefined) this.busiest.count(key, bytes, version);
  }

  delete(key: Uint8Array, previous: KeyVersion): void {
    this.#wrote(key, key.length + previous.valueBytes, 0, undefined);
  }

  compacted(histRow: Uint8Array, valueBytes: number): void {
    const key = histUserKey(histRow);
    const bytes = key.length + valueBytes;
    for (const account of this.pinned) if (startsWithBytes(key, account.prefix)) account.compacted(histRow, bytes);
    for (const tenants of this.tenants) tenants.compacted(key, histRow, bytes);
    const { tree } = this;
    for (let account: Account | undefined = tree.root; account !== undefined; account = tree.child(account, key)) {
      account.compacted(histRow, bytes);
      if (account.storedBytes === 0 && account.isComplete) tree.close(account);
    }
  }

  #wrote(key: Uint8Array, bytesBefore: number, bytesAfter: number, put: VersionPosition | undefined): void {
    if (bytesBefore > 0) this.largest.withdraw(key, bytesBefore);
    for (const account of this.pinned) {
      if (startsWithBytes(key, account.prefix)) account.wrote(key, bytesBefore, bytesAfter);
    }
    for (const tenants of this.tenants) tenants.wrote(key, bytesBefore, bytesAfter);
    for (let account: Account | undefined = this.tree.root; account !== undefined;) {
      account.wrote(key, bytesBefore, bytesAfter);
      if (put !== undefined) account.lastPut = put;
      account = this.tree.childForWrite(account, key, bytesAfter);
    }
  }

  #foundInTree(scan: Scan, top: Account, key: Uint8Array, bytes: number, isLive: boolean): void {
    for (let account: Account | undefined = top; account !== undefined;) {
      if (account.scan === scan) account.found(bytes, isLive);
      account = this.tree.childForScan(account, key, scan);
    }
  }

  #foundKey(key: Uint8Array, row: Uint8Array, bytes: number, isLive: boolean, isUpdate: boolean): void {
    const isLarge = isLive && this.largest.accepts(bytes);
    const isCounted = isUpdate && this.#countsStoredUpdates;
    if (!isLarge && !isCounted) return;
    const position = { main: histMain(row), sub: histSub(row) };
    if (isLarge) this.largest.offer(key, bytes, position);
    if (isCounted) this.busiest.count(key, bytes, position);
  }
}
