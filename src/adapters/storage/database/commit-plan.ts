/** Turns one flush into LMDB writes: blocks, journal segments, and a slice of the checkpoint. */
import { assert } from '#core/base/assert.ts';
import { equalBytes } from '#core/base/bytes.ts';
import { INDEX_TABLES, type Reader, TABLES, type Table } from '#core/mvcc/backend.ts';
import { type Layer, rowsOf } from '#core/mvcc/layer.ts';
import { mergeRows } from '#core/mvcc/merged-rows.ts';
import { RowPacker } from '#core/mvcc/packed-layer.ts';
import { DELETED } from '#core/mvcc/row-bytes.ts';
import type { RowSequence } from '#core/mvcc/sorted-rows.ts';
import { HEADER_BYTES } from '../lmdb/page-format.ts';
import { type FileWrites, type RewriteBase, rewriteTable } from './block-writer.ts';
import { CHECKPOINT_START, type CheckpointPosition, type CheckpointSlice, checkpointSlice } from './checkpoint.ts';
import {
  CHECKSUM_BYTES,
  type Generation,
  type Journal,
  directoryWrite,
  emptyGeneration,
  segmentWrite,
} from './journal.ts';
import { TableSums } from './table-sums.ts';

/** A full segment wastes no part of a page. */
const SEGMENT_BYTES = 16 * 1024 - HEADER_BYTES - CHECKSUM_BYTES;
/** The typical size of an index row in the journal. */
const ROW_BYTES = 100;
/** A checkpoint advances by this many rows per changed row, so it ends before the active generation is full. */
const CHECKPOINT_PACE = 1.25;
/** Bounds the memory and the disk requests of one commit, because each row may rewrite a block. */
const CHECKPOINT_ROWS_MAX = 16_384;

export interface JournalLimits {
  /** The size at which a generation's checkpoint begins. With 0, no row enters the journal. */
  readonly generationBytes: number;
  /** A checkpoint advances by at least this many rows per commit. */
  readonly checkpointRowsMin: number;
}

/** The state that a commit starts from, or leaves. */
export interface IndexState {
  readonly journal: Journal;
  readonly checkpoint: CheckpointPosition;
}

export interface CommitBase extends IndexState {
  /** The stored blocks and segments. */
  readonly file: Reader;
  /** The rows that they hold. */
  readonly rows: Reader;
  readonly pageBytes: number;
  /** Backend.dataBytes before the commit. */
  readonly dataBytes: number;
}

/** Changes nothing that `base` can see, so a failed commit needs no rollback. */
export class CommitPlan {
  /** Set once all writes have been produced. */
  result: IndexState | undefined;
  readonly #base: CommitBase;
  readonly #rewriting: RewriteBase;
  readonly #layers: readonly Layer[];
  readonly #older: Generation | undefined;
  readonly #slice: CheckpointSlice | undefined;
  /** The active generation before and after this commit. */
  readonly #before: Generation;
  readonly #active: { -readonly [K in keyof Generation]: Generation[K] };
  readonly #packer = new RowPacker(SEGMENT_BYTES);
  /** The batch's index rows bypass the journal, because they would fill much of it or it is full. */
  readonly #isDirect: boolean;

  /** `layers` are the batch's rows, newest first. */
  constructor(base: CommitBase, layers: readonly Layer[], { generationBytes, checkpointRowsMin }: JournalLimits) {
    const { active, older, sums } = base.journal;
    const beginsCheckpoint = older === undefined && active.bytes > 0 && active.bytes >= generationBytes;
    const rows = indexRows(layers);
    const sliceRows = Math.min(Math.max(Math.ceil(CHECKPOINT_PACE * rows), checkpointRowsMin), CHECKPOINT_ROWS_MAX);
    this.#base = base;
    this.#rewriting = {
      file: base.file,
      pageBytes: base.pageBytes,
      sums,
      nextSums: new TableSums(sums.bytes),
      growth: { dataBytes: 0 },
    };
    this.#layers = layers;
    this.#older = beginsCheckpoint ? active : older;
    this.#slice = this.#older && checkpointSlice(this.#older.rows, base.checkpoint, sliceRows);
    this.#before = beginsCheckpoint ? emptyGeneration(active.number + 1) : active;
    this.#active = { ...this.#before, rows: this.#before.rows.fork() };
    this.#isDirect = 2 * rows * ROW_BYTES > generationBytes || this.#before.bytes >= 2 * generationBytes;
  }

  *writes(): FileWrites {
    const { journal } = this.#base;
    for (const table of TABLES) {
      if (this.#isJournaled(table)) yield* this.#journalRows(table, rowsOf(this.#layers, table));
      for (const write of rewriteTable(this.#rewriting, table, this.#changesOf(table))) {
        yield write;
        if (this.#packer.segments.length > 0) yield* this.#segments();
      }
    }
    this.#packer.endSegment();
    yield* this.#segments();
    const [older, next] = [this.#older, this.#slice?.next];
    if (older !== undefined && next === undefined) {
      for (let at = 0; at < older.segments; at++) yield segmentWrite(older.number, at);
    }
    const sums = this.#rewriting.nextSums;
    const isChanged =
      older !== undefined ||
      this.#active.segments > this.#before.segments ||
      !equalBytes(sums.bytes, journal.sums.bytes);
    const dataBytes = Math.max(0, this.#base.dataBytes + this.#rewriting.growth.dataBytes);
    const result = isChanged ? { active: this.#active, older: next && older, sums, dataBytes } : journal;
    if (isChanged) yield directoryWrite(result);
    this.result = { journal: result, checkpoint: next ?? CHECKPOINT_START };
  }

  #isJournaled(table: Table): boolean {
    return INDEX_TABLES.has(table) && !this.#isDirect;
  }

  /** The rows that go into the table's blocks. They can be read once. */
  #changesOf(table: Table): RowSequence {
    const rows = rowsOf(this.#layers, table);
    if (!INDEX_TABLES.has(table)) return rows;
    const sources = this.#isDirect ? [tapRows(rows, () => this.#keepJournalCurrent(table, rows))] : [];
    const slice = this.#slice?.rows.get(table);
    return mergeRows(slice === undefined ? sources : [...sources, slice]);
  }

  *#journalRows(table: Table, rows: RowSequence): FileWrites {
    for (; rows.live; rows.next()) {
      const { key, value } = rows;
      // Keys that are created and deleted between two commits, such as locks, would slow every scan of their range.
      if (value === DELETED && table === 'cur' && this.#base.rows.get(table, key) === undefined) continue;
      this.#append(table, key, value);
      if (this.#packer.segments.length > 0) yield* this.#segments();
    }
  }

  /** A row that goes directly to its table must also replace a row in the journal, which would otherwise hide it. */
  #keepJournalCurrent(table: Table, { key, value }: RowSequence): void {
    const older = this.#slice?.next === undefined ? undefined : this.#older;
    const hidden = this.#before.rows.tables.get(table)?.get(key) ?? older?.rows.tables.get(table)?.get(key);
    if (hidden !== undefined) this.#append(table, key, value);
  }

  #append(table: Table, key: Uint8Array, value: Uint8Array): void {
    assert(key.length > 0, 'empty key', { table });
    this.#active.rows.set(table, key, value);
    this.#packer.add(table, key, value);
  }

  *#segments(): FileWrites {
    for (const segment of this.#packer.segments.splice(0)) {
      this.#active.bytes += segment.length;
      yield segmentWrite(this.#active.number, this.#active.segments++, segment);
    }
  }
}

function indexRows(layers: readonly Layer[]): number {
  let rows = 0;
  for (const { tables } of layers) for (const table of INDEX_TABLES) rows += tables.get(table)?.size ?? 0;
  return rows;
}

/** Calls `onRow` for each row before it is passed. */
function tapRows(rows: RowSequence, onRow: () => void): RowSequence {
  return {
    get live() {
      return rows.live;
    },
    get key() {
      return rows.key;
    },
    get value() {
      return rows.value;
    },
    next: () => {
      onRow();
      return rows.next();
    },
  };
}
