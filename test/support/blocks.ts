import { BlockPool } from '#core/base/block-pool.ts';
import { FramedBlock } from '#core/base/framed-block.ts';

/** All answers of a process are written over each other's bytes, as in a reader thread. */
export const POOL = new BlockPool(8);

export function piecesOf(blocks: readonly Uint8Array[]): Uint8Array[] {
  return blocks.flatMap((block) => new FramedBlock(block).segments);
}
