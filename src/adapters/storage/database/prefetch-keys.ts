/** The work of the storage thread (ADR 9): it reads keys only to load their pages into the page cache. */
import { EMPTY } from '#core/base/bytes.ts';
import type { BackendView, ValueVisitor } from '#core/mvcc/backend.ts';
import { pointerRevisionKey } from '#core/mvcc/key-index.ts';
import { type PackedLayer, PackedSequence, RowPacker } from '#core/mvcc/packed-layer.ts';
import { BlockView } from './block-view.ts';

const IGNORE: ValueVisitor = { take: () => {} };

/** A key is a view of its log entry, and a message to a thread would copy that whole buffer. */
export function packKeys(keys: readonly Uint8Array[]): PackedLayer {
  const packer = new RowPacker(4096);
  for (const key of keys) packer.add('cur', key, EMPTY);
  return packer.finish();
}

/** Closes `file`. Ignores the journal: a key that is in it was written recently, so its value is probably cached. */
export function prefetchKeys(keys: PackedLayer, file: BackendView): void {
  try {
    const blocks = new BlockView(file, undefined);
    for (const rows = new PackedSequence(keys); rows.live; rows.next()) {
      const pointer = blocks.get('cur', rows.key);
      if (pointer !== undefined) blocks.visit('rev', pointerRevisionKey(pointer, 0), IGNORE);
    }
  } finally {
    file.close();
  }
}
