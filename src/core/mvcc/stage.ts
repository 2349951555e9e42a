/**
 * Holds the changes of a large write in progress, in private layers over a pinned state. WriteBuffer.publish makes them
 * visible atomically. If the write is aborted, they are discarded.
 */
import { assert } from '../base/assert.ts';
import type { ValueVisitor, Table } from './backend.ts';
import { AppendLayer, MapLayer, type Layer } from './layer.ts';
import type { ScanCursor, ScanReader } from './overlay.ts';
import { DELETED } from './row-bytes.ts';
import type { Snapshot } from './snapshot.ts';

export class Stage implements ScanReader {
  /**
   * Newest first. Rows that arrive in key order are packed into the lower layer, and all others go to the upper one. A
   * key goes to the upper layer only if the lower one already has it or a later key. So if both have a key, the upper
   * row is the newer.
   */
  readonly layers: readonly [MapLayer, AppendLayer];
  /** The state that the write began with, and what was written since. */
  readonly #state: Snapshot;
  #isOver = false;

  /** `pin` pins the current state, with the given layers on top. */
  constructor(pin: (above: readonly Layer[]) => Snapshot) {
    this.layers = [new MapLayer(), new AppendLayer()];
    this.#state = pin(this.layers);
  }

  get(table: Table, key: Uint8Array): Uint8Array | undefined {
    return this.#state.get(table, key);
  }

  visit(table: Table, key: Uint8Array, visitor: ValueVisitor): boolean {
    return this.#state.visit(table, key, visitor);
  }

  /** Invalid after the next put or delete; to be closed all the same. */
  cursor(table: Table): ScanCursor {
    return this.#state.cursor(table);
  }

  last(table: Table, before?: Uint8Array): { key: Uint8Array; value: Uint8Array } | undefined {
    return this.#state.last(table, before);
  }

  /** One more handle on the state, for a range that takes several slices. Nothing may be written before it is released. */
  share(): Snapshot {
    return this.#state.share();
  }

  /** Neither `key` nor `value` may change afterwards. */
  put(table: Table, key: Uint8Array, value: Uint8Array): void {
    assert(!this.#isOver, 'a write that is over goes on');
    const [upper, packed] = this.layers;
    if (!packed.append(table, key, value)) upper.set(table, key, value);
  }

  delete(table: Table, key: Uint8Array): void {
    this.put(table, key, DELETED);
  }

  /** Every key of the table from `first` to `last` is deleted. Not while one of its cursors is in use. */
  noteDeleted(table: Table, first: Uint8Array, last: Uint8Array): void {
    this.layers[1].noteDeleted(table, first, last);
  }

  /** The stage must not be read or written afterwards. */
  close(): void {
    assert(!this.#isOver, 'a write ended twice');
    this.#isOver = true;
    this.#state.release();
  }
}
