import { compareBytes, startsWithBytes } from '../base/bytes.ts';
import type { Scan } from './scan.ts';

/** A sum that also reports how much it grew recently: in the current window and the one before. */
export class WindowedSum {
  total = 0;
  #atPreviousWindow = 0;
  #atCurrentWindow = 0;

  get recent(): number {
    return this.total - this.#atPreviousWindow;
  }

  nextWindow(): void {
    this.#atPreviousWindow = this.#atCurrentWindow;
    this.#atCurrentWindow = this.total;
  }
}

/** Where a version is in table `rev`. */
export interface VersionPosition {
  readonly main: number;
  readonly sub: number;
}

/**
 * The figures of all keys under one prefix, those of its children included. A version's size is the length of its key
 * plus that of its value.
 */
export class Account {
  readonly prefix: Uint8Array;
  readonly parent: Account | undefined;
  /** By prefix, as a binary string. Created with the first child. */
  children: Map<string, Account> | undefined;
  /** The child that was used last. The next key often has the same prefix. */
  lastChild: Account | undefined;
  /** False guarantees that every prefix on the next level with a version behind `scan` has an account. */
  hasUntracked = false;

  /** The three sizes cover exactly the versions that this scan has passed. Until it ends, they are lower bounds. */
  readonly scan: Scan;
  keys = 0;
  liveBytes = 0;
  /** Replaced versions and tombstones, which a compaction will remove. */
  historyBytes = 0;

  /** The activity since the account was opened. Puts and deleted keys count as writes. */
  writes = new WindowedSum();
  writtenBytes = new WindowedSum();
  /** The change of the live bytes. */
  growthBytes = new WindowedSum();
  lastPut: VersionPosition | undefined;
  /** False if the activity is unknown. */
  hasRates = true;

  constructor(prefix: Uint8Array, parent: Account | undefined, scan: Scan) {
    this.prefix = prefix;
    this.parent = parent;
    this.scan = scan;
  }

  get storedBytes(): number {
    return this.liveBytes + this.historyBytes;
  }

  /** The history that the writes since the account was opened have produced, whether it is compacted or not. */
  get replacedBytes(): number {
    return this.writtenBytes.total - this.growthBytes.total;
  }

  get isComplete(): boolean {
    return this.scan.isDone;
  }

  /** Adds a version that the account's scan has found. */
  found(bytes: number, isLive: boolean): void {
    if (isLive) {
      this.keys++;
      this.liveBytes += bytes;
    } else {
      this.historyBytes += bytes;
    }
  }

  /** Adds a write. The sizes are those of the key's live version: 0 before a create, and after a delete. */
  wrote(key: Uint8Array, bytesBefore: number, bytesAfter: number): void {
    this.writes.total++;
    this.writtenBytes.total += bytesAfter || key.length;
    this.growthBytes.total += bytesAfter - bytesBefore;
    if (!this.scan.hasPassedKey(key)) return;
    this.keys += Math.sign(bytesAfter) - Math.sign(bytesBefore);
    this.liveBytes += bytesAfter - bytesBefore;
    this.historyBytes += bytesAfter === 0 ? bytesBefore + key.length : bytesBefore;
  }

  compacted(histRow: Uint8Array, bytes: number): void {
    if (this.scan.hasPassedRow(histRow)) this.historyBytes -= bytes;
  }

  /** For an account that receives no writes: shows the activity of another account of the same prefix, if there is one. */
  shareActivity(source: Account | undefined): void {
    this.hasRates = source !== undefined;
    if (source === undefined) return;
    this.writes = source.writes;
    this.writtenBytes = source.writtenBytes;
    this.growthBytes = source.growthBytes;
  }

  nextWindow(): void {
    this.writes.nextWindow();
    this.writtenBytes.nextWindow();
    this.growthBytes.nextWindow();
  }
}

/** Without the accounts that lie inside another one, so that no key counts twice. */
export function outermost(accounts: readonly Account[]): Account[] {
  const kept: Account[] = [];
  for (const account of accounts.toSorted((a, b) => compareBytes(a.prefix, b.prefix))) {
    const last = kept.at(-1);
    if (last === undefined || !startsWithBytes(account.prefix, last.prefix)) kept.push(account);
  }
  return kept;
}
