import { BlockPool } from '#core/base/block-pool.ts';
import { FramedBlock } from '#core/base/framed-block.ts';

/** One pool per process, so that responses reuse each other's buffers, as in a reader thread. */
export const POOL = new BlockPool(8);

export function segmentsOf(blocks: readonly Uint8Array[]): Uint8Array[] {
  return blocks.flatMap((block) => new FramedBlock(block).segments);
}
