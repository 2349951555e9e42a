/** The operations that the backup writer performs on the object store, on its own thread or on a worker. */
import type { Clock } from '#core/ports/clock.ts';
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
import { inspect, type Inspection, type RestorableState } from './inspection.ts';
import type { BackupKey } from './key.ts';
import type { GenerationName } from './names.ts';
import type { CreateOptions, ObjectStore, OpenStore } from './object-store.ts';
import { IdleTimeout } from './idle-timeout.ts';
import { hasObject, listBackup, nameWithin } from './read-chain.ts';
import { seal, unseal, type ObjectCodec } from './sealed.ts';
import { abortable } from '#server/sleep.ts';

/** When its signal is aborted, a method rejects promptly. Work that it has already done is not undone. */
export interface Archive {
  /** Lists the generations, oldest first. */
  list(signal: AbortSignal): Promise<Generation[]>;
  /**
   * Resolves to the object's size once it is durable. If the name exists, that object has the same content and is left
   * alone. The archive takes ownership of an array and its buffers.
   */
  write(name: string, content: Content, signal: AbortSignal, options?: CreateOptions): Promise<number>;
  has(name: string, signal: AbortSignal): Promise<boolean>;
  remove(name: string, signal: AbortSignal): Promise<void>;
  /** Removes expired objects. `own` is the generation that the caller writes. */
  removeOld(own: GenerationName, rules: RemovalRules, signal: AbortSignal): Promise<Remains>;
  /** Merges small log objects of this generation, which temporarily needs extra space. */
  merge(own: GenerationName, rules: MergePeriods, signal: AbortSignal): Promise<MergeResult>;
  /** Lists the destination, and probes whether it is writable. `written`: what the caller has written, if anything. */
  inspect(written: RestorableState | undefined, signal: AbortSignal): Promise<Inspection>;
  /** The device number (`Stats.dev`) of the destination, or undefined if it is not on a file system. */
  device(signal: AbortSignal): Promise<number | undefined>;
  /** No call may follow. Operations still in flight are hung, and are not awaited. */
  close(): Promise<void>;
}

export type Content = readonly Uint8Array[] | AsyncIterable<Uint8Array>;

export interface ArchiveDeps {
  readonly openStore: OpenStore;
  readonly key: BackupKey | undefined;
  readonly clock: Clock;
  /** Defaults to seal() and unseal(). */
  readonly codec?: ObjectCodec | undefined;
}

/** An operation is aborted if the store makes no progress for this long. */
const IDLE_TIMEOUT_MS = 60_000;

/** An Archive that runs on the calling thread. */
export class StoreArchive implements Archive {
  readonly #deps: ArchiveDeps;
  readonly #codec: ObjectCodec;
  /** At most one open is in flight, because each hung one blocks a thread of Node's pool. */
  #opening: Promise<ObjectStore> | undefined;
  #store: ObjectStore | undefined;

  constructor(deps: ArchiveDeps) {
    this.#deps = deps;
    this.#codec = deps.codec ?? { seal, unseal };
  }

  list(signal: AbortSignal): Promise<Generation[]> {
    return this.#withStore(signal, (store, idleTimeout) =>
      listBackup({ store, signal: idleTimeout.signal }, () => idleTimeout.refresh()),
    );
  }

  async write(name: string, content: Content, signal: AbortSignal, options?: CreateOptions): Promise<number> {
    const { key } = this.#deps;
    let bytes = 0;
    const counted = async function* (chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
      for await (const chunk of chunks) {
        bytes += chunk.length;
        yield chunk;
      }
    };
    await this.#withStore(signal, (store, idleTimeout) => {
      // Watch both input and output: highly compressible content produces output long after it was read.
      const sealed = this.#codec.seal(nameWithin(name), key, idleTimeout.watch(content));
      return store.create(name, idleTimeout.watch(counted(sealed)), { ...options, signal: idleTimeout.signal });
    });
    return bytes;
  }

  has(name: string, signal: AbortSignal): Promise<boolean> {
    return this.#withStore(signal, (store, idleTimeout) => hasObject({ store, signal: idleTimeout.signal }, name));
  }

  remove(name: string, signal: AbortSignal): Promise<void> {
    return this.#withStore(signal, (store, idleTimeout) => store.remove(name, { signal: idleTimeout.signal }));
  }

  removeOld(own: GenerationName, rules: RemovalRules, signal: AbortSignal): Promise<Remains> {
    return this.#withStore(signal, (...opened) => removeOld(this.#housekeeping(...opened), own, rules));
  }

  merge(own: GenerationName, rules: MergePeriods, signal: AbortSignal): Promise<MergeResult> {
    return this.#withStore(signal, (...opened) => mergeLogs(this.#housekeeping(...opened), own, rules));
  }

  inspect(written: RestorableState | undefined, signal: AbortSignal): Promise<Inspection> {
    return this.#withStore(signal, (...opened) => inspect(this.#housekeeping(...opened), written));
  }

  device(signal: AbortSignal): Promise<number | undefined> {
    return this.#withStore(signal, async (store, idleTimeout) => store.device?.({ signal: idleTimeout.signal }));
  }

  async close(): Promise<void> {
    // An open may hang forever, so close that store when it opens instead of waiting for it.
    if (this.#store === undefined) void this.#opening?.then((store) => store.close()).catch(() => {});
    await this.#store?.close();
  }

  #housekeeping(store: ObjectStore, idleTimeout: IdleTimeout): HousekeepingDeps {
    return { source: { store, key: this.#deps.key, signal: idleTimeout.signal }, codec: this.#codec, idleTimeout };
  }

  async #withStore<T>(
    signal: AbortSignal,
    run: (store: ObjectStore, idleTimeout: IdleTimeout) => Promise<T>,
  ): Promise<T> {
    const idleTimeout = new IdleTimeout(this.#deps.clock, IDLE_TIMEOUT_MS, signal);
    try {
      const store = await abortable(this.#open(), idleTimeout.signal);
      idleTimeout.refresh();
      return await run(store, idleTimeout);
    } finally {
      idleTimeout.end();
    }
  }

  /** After a failure, the next call retries. */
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
