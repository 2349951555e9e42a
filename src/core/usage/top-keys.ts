/** The largest and the most often updated keys, in bounded memory. */
import { toBinaryString } from '../base/bytes.ts';
import { crc32c } from '../base/crc32c.ts';
import type { VersionPosition } from './account.ts';

/** Only so much of a key is kept. */
export const NAME_BYTES_MAX = 1024;

export interface TopKey extends VersionPosition {
  /** The key as a binary string. A longer key than NAME_BYTES_MAX is cut there, and followed by its checksum. */
  readonly name: string;
  /** The size of the version at this position. */
  readonly bytes: number;
}

function nameOf(key: Uint8Array): string {
  if (key.length <= NAME_BYTES_MAX) return toBinaryString(key);
  return toBinaryString(key.subarray(0, NAME_BYTES_MAX)) + crc32c(0, key).toString(16);
}

/** The live keys with the largest sizes. The list is exact, but deletes shorten it: see isDepleted. */
export class LargestKeys {
  readonly #keysMax: number;
  readonly #keys = new Map<string, TopKey>();
  /** No listed key is smaller, and no key that was offered and is not listed is larger. 0 if all are listed. */
  #floorBytes = 0;

  constructor(keysMax: number) {
    this.#keysMax = keysMax;
  }

  /** Whether few keys are listed although there may be more. Call lowerFloor() and offer all keys again. */
  get isDepleted(): boolean {
    return this.#floorBytes > 0 && this.#keys.size < this.#keysMax / 8;
  }

  lowerFloor(): void {
    this.#floorBytes = 0;
  }

  /** Whether offer() would list a key of this size. */
  accepts(bytes: number): boolean {
    return bytes > this.#floorBytes || (bytes === this.#floorBytes && this.#keys.size < this.#keysMax / 2);
  }

  /** Offers a live version. */
  offer(key: Uint8Array, bytes: number, { main, sub }: VersionPosition): void {
    if (!this.accepts(bytes)) return;
    const name = nameOf(key);
    this.#keys.set(name, { name, bytes, main, sub });
    if (this.#keys.size <= this.#keysMax) return;
    const dropped = this.list().slice(this.#keysMax / 2);
    for (const entry of dropped) this.#keys.delete(entry.name);
    this.#floorBytes = (dropped[0] as TopKey).bytes;
  }

  /** Withdraws a version that is no longer live. */
  withdraw(key: Uint8Array, bytes: number): void {
    if (bytes >= this.#floorBytes) this.#keys.delete(nameOf(key));
  }

  /** Largest first. */
  list(): TopKey[] {
    return [...this.#keys.values()].sort((a, b) => b.bytes - a.bytes);
  }
}

export interface BusyKey extends TopKey {
  /** In the current window and the one before. A lower bound, because a key's count restarts if it was dropped. */
  readonly updates: number;
}

type Counted = { -readonly [Field in keyof BusyKey]: BusyKey[Field] } & { updatesInWindow: number };

/** Counts updates per key. When the table is full, it drops the half with the lowest counts. */
export class BusiestKeys {
  readonly #keysMax: number;
  readonly #keys = new Map<string, Counted>();

  constructor(keysMax: number) {
    this.#keysMax = keysMax;
  }

  /** Counts an update. The newest version that is passed represents the key. */
  count(key: Uint8Array, bytes: number, { main, sub }: VersionPosition): void {
    const name = nameOf(key);
    const entry = this.#keys.get(name);
    if (entry === undefined) {
      if (this.#keys.size >= this.#keysMax) this.#dropHalf();
      this.#keys.set(name, { name, bytes, main, sub, updates: 1, updatesInWindow: 1 });
      return;
    }
    entry.updates++;
    entry.updatesInWindow++;
    if (main < entry.main) return;
    entry.bytes = bytes;
    entry.main = main;
    entry.sub = sub;
  }

  nextWindow(): void {
    for (const entry of this.#keys.values()) {
      entry.updates = entry.updatesInWindow;
      entry.updatesInWindow = 0;
      if (entry.updates === 0) this.#keys.delete(entry.name);
    }
  }

  /** Most updates first. */
  list(): BusyKey[] {
    return [...this.#keys.values()].sort((a, b) => b.updates - a.updates);
  }

  #dropHalf(): void {
    for (const { name } of this.list().slice(this.#keysMax / 2)) this.#keys.delete(name);
  }
}
