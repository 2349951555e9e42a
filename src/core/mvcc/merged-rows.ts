/** Merges sequences of rows into one. */
import { compareBytes } from '../base/bytes.ts';
import type { RowSequence } from './sorted-rows.ts';

/** `sources` are newest first. Of equal keys the newest row wins, and a deleted row counts like any other. */
export function mergeRows(sources: readonly RowSequence[]): RowSequence {
  const live = sources.filter((source) => source.live);
  return live.length === 1 ? (live[0] as RowSequence) : new MergedRows(live);
}

class MergedRows implements RowSequence {
  readonly #sources: readonly RowSequence[];
  #current: RowSequence | undefined;

  constructor(sources: readonly RowSequence[]) {
    this.#sources = sources;
    this.#settle();
  }

  get live(): boolean {
    return this.#current !== undefined;
  }

  get key(): Uint8Array {
    return (this.#current as RowSequence).key;
  }

  get value(): Uint8Array {
    return (this.#current as RowSequence).value;
  }

  next(): boolean {
    this.#current?.next();
    this.#settle();
    return this.live;
  }

  /** Finds the smallest key, and moves older sources past the rows that a newer one hides. */
  #settle(): void {
    let least: RowSequence | undefined;
    for (const source of this.#sources) {
      if (!source.live) continue;
      const order = least === undefined ? -1 : compareBytes(source.key, least.key);
      if (order < 0) least = source;
      else if (order === 0) source.next();
    }
    this.#current = least;
  }
}
