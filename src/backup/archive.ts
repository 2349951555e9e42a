/** A backup's objects in their store: what the writer asks for, whichever thread does it. */
import type { Clock } from '../ports/clock.ts';
import type { Generation } from './catalog.ts';
import {
  mergeLogs,
  removeOld,
  type HousekeepingDeps,
  type MergePeriods,
  type MergeResult,
  type Remains,
  type RemovalRules,
} from './housekeeping.ts';
import type { BackupKey } from './key.ts';
import type { GenerationName } from './names.ts';
import type { ObjectStore, OpenStore } from './object-store.ts';
import { IdleTimeout } from './idle-timeout.ts';
import { listBackup, nameWithin } from './read-chain.ts';
import { seal, unseal, type ObjectCodec } from './sealed.ts';
import { untilAborted } from './until-aborted.ts';

/** A method whose signal is aborted rejects soon; what it has done by then may stay. */
export interface Archive {
  /** The oldest first. */
  list(signal: AbortSignal): Promise<Generation[]>;
  /**
   * Resolves to the size of the new object, when it is durable. One of that name has the same content: then nothing changes. An array and
   * what is in it belong to the archive from then on.
   */
  write(name: string, content: Content, signal: AbortSignal): Promise<number>;
  /** Removes old objects of all generations, `own` being the one that is written. */
  removeOld(own: GenerationName, rules: RemovalRules, signal: AbortSignal): Promise<Remains>;
  /** Makes one of many small objects of this generation, which takes room for a moment. */
  merge(own: GenerationName, rules: MergePeriods, signal: AbortSignal): Promise<MergeResult>;
  /** The number of the file system that it is on, as Node's Stats have it in `dev`; undefined where it is on none. */
  device(signal: AbortSignal): Promise<number | undefined>;
  /** Nothing is asked afterwards. What is still under way then hangs, and nobody waits for it. */
  close(): Promise<void>;
}

export type Content = readonly Uint8Array[] | AsyncIterable<Uint8Array>;

export interface ArchiveDeps {
  readonly openStore: OpenStore;
  readonly key: BackupKey | undefined;
  readonly clock: Clock;
  /** Default: that of sealed.ts. */
  readonly codec?: ObjectCodec | undefined;
}

/** A store that does nothing for so long is given up on. */
const PATIENCE_MS = 60_000;

/** Does it on the thread that asks. */
export class StoreArchive implements Archive {
  readonly #deps: ArchiveDeps;
  readonly #codec: ObjectCodec;
  /** One at a time: each that hangs keeps a thread of Node's pool. */
  #opening: Promise<ObjectStore> | undefined;
  #store: ObjectStore | undefined;

  constructor(deps: ArchiveDeps) {
    this.#deps = deps;
    this.#codec = deps.codec ?? { seal, unseal };
  }

  list(signal: AbortSignal): Promise<Generation[]> {
    return this.#patiently(signal, (store, patience) =>
      listBackup({ store, signal: patience.signal }, () => patience.moved()),
    );
  }

  async write(name: string, content: Content, signal: AbortSignal): Promise<number> {
    const { key } = this.#deps;
    let bytes = 0;
    const counted = async function* (chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
      for await (const chunk of chunks) {
        bytes += chunk.length;
        yield chunk;
      }
    };
    await this.#patiently(signal, (store, patience) => {
      // Both sides of it: what can be compressed well comes out long after it went in.
      const sealed = this.#codec.seal(nameWithin(name), key, patience.watch(content));
      return store.create(name, patience.watch(counted(sealed)), { signal: patience.signal });
    });
    return bytes;
  }

  removeOld(own: GenerationName, rules: RemovalRules, signal: AbortSignal): Promise<Remains> {
    return this.#patiently(signal, (...opened) => removeOld(this.#housekeeping(...opened), own, rules));
  }

  merge(own: GenerationName, rules: MergePeriods, signal: AbortSignal): Promise<MergeResult> {
    return this.#patiently(signal, (...opened) => mergeLogs(this.#housekeeping(...opened), own, rules));
  }

  device(signal: AbortSignal): Promise<number | undefined> {
    return this.#patiently(signal, async (store, patience) => store.device?.({ signal: patience.signal }));
  }

  async close(): Promise<void> {
    // One that is still being opened, perhaps for ever, is closed when it is open.
    if (this.#store === undefined) void this.#opening?.then((store) => store.close()).catch(() => {});
    await this.#store?.close();
  }

  #housekeeping(store: ObjectStore, patience: IdleTimeout): HousekeepingDeps {
    return { source: { store, key: this.#deps.key, signal: patience.signal }, codec: this.#codec, patience };
  }

  async #patiently<T>(signal: AbortSignal, run: (store: ObjectStore, patience: IdleTimeout) => Promise<T>): Promise<T> {
    const patience = new IdleTimeout(this.#deps.clock, PATIENCE_MS, signal);
    try {
      const store = await untilAborted(this.#open(), patience.signal);
      patience.moved();
      return await run(store, patience);
    } finally {
      patience.end();
    }
  }

  /** Where it fails, the next call tries again. */
  #open(): Promise<ObjectStore> {
    this.#opening ??= this.#deps.openStore().then(
      (store) => (this.#store = store),
      (error: unknown) => {
        this.#opening = undefined;
        throw error;
      },
    );
    return this.#opening;
  }
}
