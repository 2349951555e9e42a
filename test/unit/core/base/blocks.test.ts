/** Large messages written as blocks of frames, and the pool of their memory. */
import { expect, test } from 'vitest';
import { BlockPool } from '#core/base/block-pool.ts';
import { BlockWriter } from '#core/base/block-writer.ts';
import { BLOCK_BYTES, FramedBlock, PAYLOAD_BYTES } from '#core/base/framed-block.ts';
import { SegmentWriter } from '#core/base/segment-writer.ts';
import { SeededRandom } from '#core/base/random.ts';
import { releaseShared, reuseAfterwards, shareAmong } from '#core/base/shared-memory.ts';
import { segmentsOf } from '../../../support/blocks.ts';

const TAG = 0x12;
const BYTES = Uint8Array.from({ length: 2 * BLOCK_BYTES }, (_, at) => at % 251);

function usedPool(): BlockPool {
  const pool = new BlockPool(4);
  for (let i = 0; i < 4; i++) pool.give(new Uint8Array(BLOCK_BYTES).fill(0xee).buffer);
  return pool;
}

function expectSameMessage(lengths: readonly number[]): void {
  const [writer, expected] = [new BlockWriter(usedPool()), new SegmentWriter()];
  const blocks: Uint8Array[] = [];
  for (const [i, length] of lengths.entries()) {
    writer.field(TAG, BYTES, i, i + length);
    expected.field(TAG, BYTES, i, i + length);
    if (i % 3 === 0) blocks.push(...writer.takeComplete());
  }
  blocks.push(...writer.finish());
  expect(Buffer.concat(segmentsOf(blocks)).equals(Buffer.concat(expected.finish())), lengths.join()).toBe(true);
  for (const block of blocks) expect(block.buffer.byteLength).toBeLessThanOrEqual(2 * block.length);
}

test('BlockWriter produces the same bytes as SegmentWriter wherever a frame or block ends, even inside a length prefix', () => {
  expectSameMessage([]);
  for (const end of [PAYLOAD_BYTES, 16 * PAYLOAD_BYTES, 32 * PAYLOAD_BYTES]) {
    for (let before = 0; before < 12; before++) {
      for (const next of [[], [0], [1], [20_000, 5]]) expectSameMessage([end - before, ...next]);
    }
  }
});

test('BlockWriter produces the same bytes as SegmentWriter for fields of any size', () => {
  const random = new SeededRandom(3);
  for (const bytesMax of [10, 300, 5000, 100_000, 1_000_000]) {
    expectSameMessage(Array.from({ length: Math.min(4000, 5e6 / bytesMax) }, () => random.below(bytesMax)));
  }
});

test('FramedBlock.at() finds a block only at its first segment, and throws if the last segment is missing', () => {
  const block = new FramedBlock(new Uint8Array(40_000));
  const segments = [new Uint8Array(1), ...block.segments];
  expect(segments.map((_, at) => FramedBlock.at(segments, at))).toEqual([undefined, block, undefined, undefined]);
  expect(() => FramedBlock.at(segments.slice(0, -1), 1)).toThrow('only a part of a block');
});

test('a shared block returns to the pool only after all holders release it, and their views are then detached', () => {
  const pool = new BlockPool(1);
  const block = pool.take().fill(7);
  reuseAfterwards(block, (buffer) => pool.give(buffer));
  shareAmong(block, 2);
  releaseShared(block);
  expect([pool.size, block.length]).toEqual([0, BLOCK_BYTES]);
  releaseShared(block);
  expect([pool.size, block.length]).toEqual([1, 0]);
  expect(pool.take()[0]).toBe(7);
});

test('a pool keeps at most its limit of blocks, and drops those that stay unused', () => {
  const pool = usedPool();
  const extra = new ArrayBuffer(BLOCK_BYTES);
  pool.give(extra);
  expect([pool.size, extra.byteLength]).toEqual([4, 0]);
  const sizes = [1, 1, 1, 0].map((needed) => {
    for (const buffer of pool.takeSpare(needed)) pool.give(buffer);
    pool.dropUnused();
    return pool.size;
  });
  expect(sizes).toEqual([4, 1, 1, 0]);
});

test('short fields between long ones take no segments of their own', () => {
  const writer = new SegmentWriter();
  for (let i = 0; i < 50; i++) for (const end of [200, 100_000]) writer.field(TAG, BYTES, 0, end);
  expect(writer.heldBytes).toBeLessThan(50 * 105_000);
});
