/**
 * A backup destination: a directory, or a prefix in an S3 bucket. Objects are immutable, so a stalled former leader
 * cannot corrupt what its successor wrote.
 *
 * Names are relative to the destination, with `/` as the separator. A store need not validate them.
 *
 * Every store guarantees the following.
 *
 * An aborted operation rejects promptly, with the signal's reason or its own error. It is not undone: an aborted
 * `create` may still have created the complete object. A `create` that is waiting for the caller's chunks need not
 * notice the abort.
 *
 * A store retries transient failures for a few seconds. Callers retry later, with much longer delays.
 *
 * `create` streams its chunks and buffers a bounded number of megabytes. Small objects (one chunk below 1 MB) are
 * written every second and should cost one request. Snapshots may be many gigabytes, in chunks of any size.
 *
 * If a `create` is retried after an unknown outcome, such as a connection that broke after the last byte, it may find
 * its own object. Resolving to false is correct then too: callers rely only on the object that exists.
 *
 * Any number of operations may run concurrently.
 */
export interface ObjectStore {
  /**
   * Creates an object from the chunks. Resolves to false, and changes nothing, if the name exists. The object is
   * durable when the promise resolves, and no reader ever sees a partial object. If `chunks` throws, the call rejects
   * and creates nothing.
   */
  create(name: string, chunks: AsyncIterable<Uint8Array>, options: StoreCall & CreateOptions): Promise<boolean>;
  /**
   * Streams the object in chunks of any size. Throws ObjectMissing if it does not exist. Leaving the iteration early
   * cancels the transfer. A truncated transfer always throws.
   */
  read(name: string, options: StoreCall): AsyncIterable<Uint8Array>;
  /** Yields every complete object whose name begins with the prefix, in ASCII order. */
  list(prefix: string, options: ListCall): AsyncIterable<StoredObject>;
  /** Removes the object, if it exists. */
  remove(name: string, options: StoreCall): Promise<void>;
  /** Whether the location exists: a folder even if it is empty, a prefix in a bucket only through its objects. */
  exists?(options: StoreCall): Promise<boolean>;
  /**
   * Rejects unless an object could be created, in the existing folder `within` if one is given. It creates no folder, and
   * nothing that a listing shows.
   */
  probe?(within: string | undefined, options: StoreCall): Promise<void>;
  /** For a store on a file system, its device number (`Stats.dev`). */
  device?(options: StoreCall): Promise<number>;
  /** Releases connections. No operation may be in flight, and none may follow. */
  close(): Promise<void>;
}

export interface StoreCall {
  readonly signal: AbortSignal;
}

export interface CreateOptions {
  /** A store with folders fails with the code ENOENT instead of creating the object's. */
  readonly needsFolder?: boolean;
}

export interface ListCall extends StoreCall {
  /** Called for each response of a store that yields nothing until its listing is complete. Lets the caller restart an idle timeout. */
  readonly onProgress?: (() => void) | undefined;
}

export interface StoredObject {
  readonly name: string;
  readonly bytes: number;
  /** The object is in an archive tier, such as S3 Glacier, and cannot be read until the operator restores it there. */
  readonly isArchived?: boolean;
}

/** Opens the store of one destination. May be called repeatedly. */
export type OpenStore = () => Promise<ObjectStore>;

export class ObjectMissing extends Error {
  override readonly name = 'ObjectMissing';

  constructor(object: string) {
    super(`${object}: there is no such object`);
  }
}
