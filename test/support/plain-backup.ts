/** Backup objects without compression and checksums, so that they are written and read on virtual time. */
import { BatchReader } from '#adapters/backup/batches.ts';
import type { Chain } from '#adapters/backup/catalog.ts';
import type { ObjectCodec } from '#adapters/backup/sealed.ts';
import { cutBatch } from '#adapters/backup/time-cut.ts';
import type { Entry } from '#core/gen/raftpb.ts';

export const PLAIN_CODEC: ObjectCodec = {
  async *seal(_name, _key, content) {
    yield* content;
  },
  async *unseal(_name, _key, sealed) {
    yield* sealed;
  },
};

export interface ReadState {
  readonly index: number;
  /** The time that a restore reports for the state. */
  readonly timeMs: number;
  /** The entries after the snapshot. */
  readonly entries: readonly Entry[];
}

/** Returns the state that a restore of the chain produces. */
export function readPlainChain(objects: ReadonlyMap<string, Uint8Array>, chain: Chain): ReadState {
  let { index, timeMs } = chain.snapshot.end;
  const entries: Entry[] = [];
  for (const { name } of chain.logs) {
    for (const stored of new BatchReader().push(objects.get(name) as Uint8Array)) {
      const batch = cutBatch(stored, chain.cut);
      if (batch === undefined) return { index, timeMs, entries };
      for (const entry of batch.entries) {
        if (entry.index <= index) continue;
        if (entry.index !== index + 1) throw new Error(`${name}: entry ${index + 1} is missing`);
        entries.push(entry);
        ({ index } = entry);
        ({ timeMs } = batch);
      }
    }
  }
  return { index, timeMs, entries };
}
