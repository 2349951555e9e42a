/** Reads the snapshot and the log entries of a backup. */
import { BatchError, BatchReader, type Batch } from './batches.ts';
import type { Entry } from '#core/gen/raftpb.ts';
import type { Chain } from './catalog.ts';
import type { BackupKey } from './key.ts';
import { ObjectMissing, type ObjectStore } from './object-store.ts';
import { prefetch } from './prefetch.ts';
import { readCatalog, type Generation } from './catalog.ts';
import { SealError, unseal } from './sealed.ts';
import { cutBatch } from './time-cut.ts';

/**
 * Maximum number of listings when a listed object has vanished. That happens in a live backup, whose writer replaces
 * small objects with a merged one.
 */
export const LIST_ATTEMPTS = 5;

export interface BackupSource {
  readonly store: ObjectStore;
  readonly key: BackupKey | undefined;
  readonly signal: AbortSignal;
}

/** An object whose bytes fail verification. */
export class DamagedObject extends SealError {
  /** The full name, including the generation. */
  readonly object: string;

  constructor(object: string, message: string, options: ErrorOptions) {
    super(message, options);
    this.object = object;
  }
}

/** `onProgress`: called for each listed object, and for each page of a bucket's listing. */
export async function listBackup(
  { store, signal }: Omit<BackupSource, 'key'>,
  onProgress?: () => void,
): Promise<Generation[]> {
  const objects = [];
  for await (const object of store.list('', { signal, onProgress })) {
    objects.push(object);
    onProgress?.();
  }
  return readCatalog(objects);
}

/** Does not rely on the listing. */
export async function hasObject({ store, signal }: Omit<BackupSource, 'key'>, name: string): Promise<boolean> {
  try {
    for await (const _chunk of store.read(name, { signal })) break;
    return true;
  } catch (error) {
    if (error instanceof ObjectMissing) return false;
    throw error;
  }
}

/** The content of an object, by its full name. Throws DamagedObject. */
export function readObject({ store, key, signal }: BackupSource, name: string): AsyncGenerator<Uint8Array> {
  return contentOf(name, key, store.read(name, { signal }));
}

async function* contentOf(
  name: string,
  key: BackupKey | undefined,
  sealed: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  try {
    yield* unseal(nameWithin(name), key, sealed);
  } catch (error) {
    throw error instanceof SealError ? new DamagedObject(name, error.message, { cause: error }) : error;
  }
}

/**
 * An object's name within its generation. Checksums cover only this part, so a generation can be copied under another
 * name.
 */
export function nameWithin(name: string): string {
  return name.slice(name.indexOf('/') + 1);
}

/** The entries after the chain's snapshot, without a gap. They end at the chain's cut or, if it has none, at the commit time `throughMs`. */
export async function* chainEntries(
  source: BackupSource,
  chain: Chain,
  throughMs: number = Infinity,
): AsyncGenerator<Entry[]> {
  for await (const { entries } of chainBatches(source, chain, throughMs)) yield [...entries];
}

/** As chainEntries(), with the commit time of each batch. Throws DamagedObject. */
export async function* chainBatches(
  source: BackupSource,
  chain: Chain,
  throughMs: number = Infinity,
): AsyncGenerator<Batch> {
  let { index } = chain.snapshot.end;
  for await (const { name, chunks } of prefetch(source, chain.logs)) {
    const reader = new BatchReader();
    try {
      for await (const chunk of contentOf(name, source.key, chunks)) {
        for (const batch of reader.push(chunk)) {
          const kept = chain.cut === undefined && batch.timeMs > throughMs ? undefined : cutBatch(batch, chain.cut);
          if (kept === undefined) return;
          const { timeMs, entries } = kept;
          // Objects from different writers may overlap.
          const next = entries.filter((entry) => entry.index > index);
          if (next.length > 0 && next[0]?.index !== index + 1) throw new BatchError(`entry ${index + 1} is missing`);
          index += next.length;
          if (next.length > 0) yield { timeMs, entries: next };
          if (entries.length < batch.entries.length) return;
        }
      }
      reader.end();
    } catch (error) {
      if (!(error instanceof BatchError)) throw error;
      throw new DamagedObject(name, `${name}: damaged: ${error.message}`, { cause: error });
    }
  }
}
