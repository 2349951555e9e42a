import { setImmediate as nextIteration } from 'node:timers/promises';
import { expect, test } from 'vitest';
import type { ObjectStore, StoredObject } from '#adapters/backup/object-store.ts';
import { prefetch, type PrefetchLimits } from '#adapters/backup/prefetch.ts';
import { MemoryStore } from './memory-store.ts';

/** Serves zeros after varying delays, and tracks what was requested but not yet consumed. */
class Reads {
  readonly objects: StoredObject[];
  readonly held = new Map<string, number>();
  peak = { objects: 0, bytes: 0 };
  inFlight = 0;
  failing: string | undefined;

  constructor(sizes: readonly number[]) {
    this.objects = sizes.map((bytes, at) => ({ name: String(at), bytes }));
  }

  /** Resolves to the sizes of the first `count` objects. */
  async consume(limits: PrefetchLimits, count = Infinity): Promise<number[]> {
    const read: ObjectStore['read'] = (name, { signal }) => this.#read(name, signal);
    const source = { store: Object.assign(MemoryStore.reliable(), { read }), signal: new AbortController().signal };
    const sizes: number[] = [];
    for await (const { name, chunks } of prefetch(source, this.objects, limits)) {
      for await (const chunk of chunks) sizes.push(chunk.length);
      this.held.delete(name);
      if (sizes.length === count) break;
    }
    return sizes;
  }

  async *#read(name: string, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    const bytes = this.objects[Number(name)]?.bytes ?? 0;
    this.held.set(name, bytes);
    const heldBytes = [...this.held.values()].reduce((sum, each) => sum + each, 0);
    this.peak = { objects: Math.max(this.peak.objects, this.held.size), bytes: Math.max(this.peak.bytes, heldBytes) };
    this.inFlight++;
    try {
      for (let i = 0; i < 1 + ((Number(name) * 3) % 5); i++) await nextIteration(undefined, { signal });
      if (name === this.failing) throw new Error(`cannot read ${name}`);
      yield new Uint8Array(bytes);
    } finally {
      this.inFlight--;
    }
  }
}

const SIZES = Array.from({ length: 40 }, (_, at) => at + 1);

test('fetches concurrently up to the object limit, and yields in order', async () => {
  const reads = new Reads(SIZES);
  expect(await reads.consume({ objectsMax: 8, bytesMax: Infinity })).toEqual(SIZES);
  expect(reads.peak.objects).toBe(8);
});

test('holds no more than the byte limit', async () => {
  const reads = new Reads(SIZES);
  expect(await reads.consume({ objectsMax: 32, bytesMax: 100 })).toEqual(SIZES);
  expect(reads.peak.bytes).toBeLessThanOrEqual(100);
});

test('streams an object above the byte limit by itself', async () => {
  const reads = new Reads([1, 2, 500, 3, 4]);
  expect(await reads.consume({ objectsMax: 32, bytesMax: 100 })).toEqual([1, 2, 500, 3, 4]);
  expect(reads.peak).toEqual({ objects: 2, bytes: 500 });
});

test('reports a failure only to a caller that reaches the object, and leaves nothing in flight', async () => {
  const reads = new Reads(SIZES);
  const limits = { objectsMax: 8, bytesMax: Infinity };
  reads.failing = '5';
  expect(await reads.consume(limits, 5)).toEqual([1, 2, 3, 4, 5]);
  expect(reads.inFlight).toBe(0);
  await expect(reads.consume(limits)).rejects.toThrow('cannot read 5');
  expect(reads.inFlight).toBe(0);
});
