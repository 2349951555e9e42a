/** Applies changed rows to a table by rewriting the blocks that they fall into. */
import { assert } from '#core/base/assert.ts';
import { isDataTable, type Reader, type Table } from '#core/mvcc/backend.ts';
import { DELETED } from '#core/mvcc/row-bytes.ts';
import type { RowSequence } from '#core/mvcc/sorted-rows.ts';
import { type Block, BlockEncoder, encodeRow, rowBytes, summandOf } from './block.ts';
import { BlockCutter } from './block-cutter.ts';
import { BlockSource, blockKey } from './block-source.ts';
import type { TableSums } from './table-sums.ts';

/** A change of the file. An undefined value deletes the row. The value is valid until the next write is produced. */
export interface FileWrite {
  readonly table: Table;
  readonly key: Uint8Array;
  readonly value: Uint8Array | undefined;
}

export type FileWrites = Generator<FileWrite, void, undefined>;

export interface RewriteBase {
  /** The state before the commit, so one commit must not rewrite a table twice. */
  readonly file: Reader;
  readonly sums: TableSums;
  /** A copy of `sums`, which the rewrite updates. */
  readonly nextSums: TableSums;
  /** By how much the rows of the data tables have grown. The rewrite updates it. */
  readonly growth: { dataBytes: number };
  readonly pageBytes: number;
}

const ENCODER = new BlockEncoder();

/**
 * Produces the writes lazily, with a bounded amount of work for each.
 *
 * Adjacent changed blocks form a run, whose rows are divided into blocks again. A run also absorbs an unchanged next
 * block if that frees a page, so deleted rows give their space back at once.
 */
export function* rewriteTable(base: RewriteBase, table: Table, changes: RowSequence): FileWrites {
  if (!changes.live) return;
  const { file, sums, nextSums, pageBytes } = base;
  const source = new BlockSource(file, sums, table, false);
  let block: Block | undefined = source.find(changes.key);
  let cutter: BlockCutter | undefined;
  while (block !== undefined) {
    cutter ??= new BlockCutter(block.lower(), pageBytes);
    nextSums.add(table, -block.summand);
    yield* mergeBlock(table, block, changes, cutter, base);
    const upper: Uint8Array = block.upper();
    const changed: Block | undefined = changes.live ? source.find(changes.key) : undefined;
    const absorbed: Block | undefined = block.isLast ? undefined : nextInRun(source, upper, changed, cutter);
    if (absorbed === undefined) {
      // The run's last block has this upper bound, and so replaces the stored one.
      cutter.end(upper);
      yield* completedBlocks(table, cutter, nextSums);
      cutter = undefined;
    } else {
      yield { table, key: blockKey(upper), value: undefined };
    }
    block = absorbed ?? changed;
  }
}

/** Adds the block's rows to the cutter, with the changes that fall into the block. */
function* mergeBlock(
  table: Table,
  block: Block,
  changes: RowSequence,
  cutter: BlockCutter,
  { nextSums: sums, growth }: RewriteBase,
): FileWrites {
  const isData = isDataTable(table);
  let row = 0;
  for (; changes.live && block.endsAfter(changes.key); changes.next()) {
    const { key, value } = changes;
    assert(key.length > 0, 'empty key', { table });
    const found = block.search(key, row);
    for (const end = found >= 0 ? found : ~found; row < end; row++) cutter.add(block.row(row));
    if (found >= 0) {
      if (isData) growth.dataBytes -= block.rowBytes(row);
      row++;
    }
    if (value !== DELETED) {
      const added = encodeRow(key, value);
      if (isData) growth.dataBytes += rowBytes(added);
      cutter.add(added);
    }
    if (cutter.blocks.length > 0) yield* completedBlocks(table, cutter, sums);
  }
  for (; row < block.count; row++) cutter.add(block.row(row));
  yield* completedBlocks(table, cutter, sums);
}

/** Returns the block that starts at `lower` if the run continues with it. `changed` is the block of the next change. */
function nextInRun(
  source: BlockSource,
  lower: Uint8Array,
  changed: Block | undefined,
  cutter: BlockCutter,
): Block | undefined {
  if (changed?.compareLower(lower) === 0) return changed;
  if (!cutter.isEmpty && !cutter.isWasteful) return undefined;
  const next = source.find(lower);
  // Only the last block of a table may be empty.
  return cutter.isEmpty || cutter.gainsFrom(next.sizeBytes) ? next : undefined;
}

function* completedBlocks(table: Table, cutter: BlockCutter, sums: TableSums): FileWrites {
  for (const content of cutter.blocks.splice(0)) {
    const value = ENCODER.encode(table, content);
    sums.add(table, summandOf(value));
    yield { table, key: blockKey(content.upper), value };
  }
}
