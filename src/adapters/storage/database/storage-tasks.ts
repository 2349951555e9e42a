/** The work of the storage thread (ADR 9). Each task only reads one commit, and its result can be sent between threads. */
import { EMPTY, copyBytes, equalBytes } from '#core/base/bytes.ts';
import type { BackendView, Reader, ValueVisitor } from '#core/mvcc/backend.ts';
import { type CompactionScan, type DeadVersion, packDeadVersions, scanCompaction } from '#core/mvcc/compaction-scan.ts';
import { pointerRevisionKey } from '#core/mvcc/key-index.ts';
import { type PackedLayer, PackedSequence, RowPacker, packedState } from '#core/mvcc/packed-layer.ts';
import { DELETED } from '#core/mvcc/row-bytes.ts';
import type { Work } from '#core/ports/job.ts';
import { BlockView } from './block-view.ts';
import { rewriteTable } from './block-writer.ts';
import type { RewriteRequest, RewriteResult } from './commit-plan.ts';
import { readSums } from './journal.ts';
import { TableSums } from './table-sums.ts';

const SCAN_STEP_ROWS = 64;
const IGNORE: ValueVisitor = { take: () => {} };

export type StorageTask =
  | ({ readonly kind: 'rewrite' } & RewriteRequest)
  | ({ readonly kind: 'scan'; readonly rowsMax: number } & CompactionScan)
  /** `rows` holds the keys. */
  | { readonly kind: 'prefetch'; readonly rows: PackedLayer };

export interface StorageResults {
  readonly rewrite: RewriteResult;
  readonly scan: { readonly rows: PackedLayer; readonly next: Uint8Array | undefined };
  readonly prefetch: { readonly rows: readonly [] };
}

export type StorageResult = StorageResults[StorageTask['kind']];

/** Opens the commit that a task reads. */
export interface TaskViews {
  /** Its stored blocks. */
  readonly file: () => BackendView;
  /** Its rows, which needs the journal in memory. */
  readonly rows: () => BackendView;
}

export function* runStorageTask(task: StorageTask, views: TaskViews): Work<StorageResult> {
  const view = task.kind === 'scan' ? views.rows() : views.file();
  try {
    if (task.kind === 'rewrite') return yield* rewrite(task, view);
    if (task.kind === 'scan') return yield* scan(task, task.rowsMax, view);
    return yield* prefetch(task.rows, view);
  } finally {
    view.close();
  }
}

function* rewrite(request: RewriteRequest, file: Reader): Work<RewriteResult> {
  const sums = readSums(file);
  // Blocks rewritten from any other commit would undo writes.
  if (sums === undefined || !equalBytes(sums.bytes, request.sums)) throw new Error('the file holds another commit');
  const base = { file, sums, nextSums: new TableSums(sums.bytes), pageBytes: request.pageBytes };
  const packer = new RowPacker();
  for (const [table, rows] of request.tables) {
    for (const { key, value } of rewriteTable(base, table, new PackedSequence(rows))) {
      packer.add(table, key, value ?? DELETED);
      yield 1;
    }
  }
  return { rows: packer.finish(), sums: base.nextSums.bytes };
}

function* scan(start: CompactionScan, rowsMax: number, view: Reader): Work<StorageResults['scan']> {
  const state = packedState(view, []);
  const dead: DeadVersion[] = [];
  let position: Uint8Array | undefined = start.position;
  for (let left = rowsMax; left > 0 && position !== undefined; left -= SCAN_STEP_ROWS) {
    const found = scanCompaction(state, { ...start, position }, Math.min(left, SCAN_STEP_ROWS));
    dead.push(...found.dead);
    position = found.next;
    yield 1;
  }
  return { rows: packDeadVersions(dead), next: position && copyBytes(position) };
}

/** Ignores the journal: a key that is in it was written recently, so its value is probably cached. */
function* prefetch(keys: PackedLayer, file: BackendView): Work<StorageResults['prefetch']> {
  const blocks = new BlockView(file, undefined);
  for (const rows = new PackedSequence(keys); rows.live; rows.next()) {
    const pointer = blocks.get('cur', rows.key);
    if (pointer !== undefined) blocks.visit('rev', pointerRevisionKey(pointer, 0), IGNORE);
    yield 1;
  }
  return { rows: [] };
}

export function prefetchTask(keys: readonly Uint8Array[]): StorageTask & { readonly kind: 'prefetch' } {
  const packer = new RowPacker(4096);
  for (const key of keys) packer.add('cur', key, EMPTY);
  return { kind: 'prefetch', rows: packer.finish() };
}
