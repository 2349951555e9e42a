import { assert } from '../base/assert.ts';
import type { ValueVisitor, Table } from './backend.ts';
import type { ScanCursor, ScanReader } from './overlay.ts';

/** The state at the time it was pinned, unaffected by later writes and flushes. Release it promptly. */
export class Snapshot implements ScanReader {
  readonly #reader: ScanReader;
  readonly #flushes: () => number;
  readonly #pinnedAt: number;
  readonly #onRelease: () => void;
  #released = false;
  /** Handles that share() gave out and that are not released. */
  #shares = 0;

  constructor(reader: ScanReader, flushes: () => number, onRelease: () => void) {
    this.#reader = reader;
    this.#flushes = flushes;
    this.#pinnedAt = flushes();
    this.#onRelease = onRelease;
  }

  /** How many flushes have ended since it was pinned: the backend keeps the pages that those replaced. */
  get age(): number {
    return this.#flushes() - this.#pinnedAt;
  }

  get(table: Table, key: Uint8Array): Uint8Array | undefined {
    assert(!this.#released, 'read of a released snapshot');
    return this.#reader.get(table, key);
  }

  visit(table: Table, key: Uint8Array, visitor: ValueVisitor): boolean {
    assert(!this.#released, 'read of a released snapshot');
    return this.#reader.visit(table, key, visitor);
  }

  cursor(table: Table): ScanCursor {
    assert(!this.#released, 'read of a released snapshot');
    return this.#reader.cursor(table);
  }

  last(table: Table, before?: Uint8Array): { key: Uint8Array; value: Uint8Array } | undefined {
    assert(!this.#released, 'read of a released snapshot');
    return this.#reader.last(table, before);
  }

  /** One more handle on the same state, to be released before this one. */
  share(): Snapshot {
    assert(!this.#released, 'share of a released snapshot');
    this.#shares++;
    return new Snapshot(this.#reader, this.#flushes, () => {
      this.#shares--;
    });
  }

  release(): void {
    assert(!this.#released, 'snapshot released twice');
    assert(this.#shares === 0, 'snapshot released before those that share it', { shares: this.#shares });
    this.#released = true;
    this.#onRelease();
  }
}
