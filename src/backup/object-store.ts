/**
 * Where backups are kept: a folder, or a prefix of an S3 bucket. An object is written once and never changed, so a member that stood
 * still while another went on with the backup cannot spoil what that one wrote.
 *
 * Names are relative to the folder or prefix, with `/` between their parts: see isObjectName. A store need not check them.
 *
 * What every store promises beyond what the methods say:
 * - An operation whose signal is aborted rejects soon, with the signal's reason or an error of its own. It is given up, not undone: an
 *   aborted `create` may still have made the object, whole. A `create` that waits for its chunks need not notice: they are the caller's.
 * - A store repeats a request by itself for as long as it is worth it, within some seconds; callers try again later, much more slowly.
 * - `create` takes the chunks as they come and never holds more than some megabytes of them. Small objects, of one chunk below a megabyte,
 *   are written each second and should cost one request. Snapshots may have many gigabytes and come in chunks of any size.
 * - Where the outcome of a `create` is not known (a connection that broke after the last byte) and it is tried again, the object that is in
 *   the way may be the store's own. Answering false is right then, too: callers look at what is there.
 * - Any number of operations may run at the same time.
 */
export interface ObjectStore {
  /**
   * Writes a new object from the chunks. Resolves to false, and changes nothing, when one of that name exists. When it resolves the object is
   * durable; at any moment it is there whole or not at all, for every reader. An error of `chunks` rejects, and no object is made.
   */
  create(name: string, chunks: AsyncIterable<Uint8Array>, options: StoreCall): Promise<boolean>;
  /**
   * The object's bytes, in chunks of any size; throws ObjectMissing when there is none. Whoever stops early ends the transfer. Ending before
   * the last byte without an error is impossible.
   */
  read(name: string, options: StoreCall): AsyncIterable<Uint8Array>;
  /** Every whole object whose name begins with the prefix, in the order of their names (ASCII); nothing where there is none. */
  list(prefix: string, options: ListCall): AsyncIterable<StoredObject>;
  /** Removes the object; nothing happens when there is none. */
  remove(name: string, options: StoreCall): Promise<void>;
  /** Whether the location exists: a folder even if it is empty, a prefix in a bucket only through its objects. */
  exists?(options: StoreCall): Promise<boolean>;
  /** Of a store on a file system: its number, as Node's Stats have it in `dev`. */
  device?(options: StoreCall): Promise<number>;
  /** Lets go of connections. Nothing may be under way, and nothing is asked afterwards. */
  close(): Promise<void>;
}

export interface StoreCall {
  readonly signal: AbortSignal;
}

export interface ListCall extends StoreCall {
  /** Called for each response of a store that yields nothing until its listing is complete. Lets the caller restart an idle timeout. */
  readonly onProgress?: (() => void) | undefined;
}

export interface StoredObject {
  readonly name: string;
  readonly bytes: number;
}

/** Opens the store of one place, again and again. */
export type OpenStore = () => Promise<ObjectStore>;

export class ObjectMissing extends Error {
  override readonly name = 'ObjectMissing';

  constructor(object: string) {
    super(`${object}: there is no such object`);
  }
}

const PART = /^[0-9A-Za-z][0-9A-Za-z._-]*$/;
const NAME_LENGTH_MAX = 500;

/** Parts of letters, digits, `.`, `_` and `-`, which begin with a letter or digit: the same everywhere, and nowhere a way out of the folder. */
export function isObjectName(name: string): boolean {
  return name.length <= NAME_LENGTH_MAX && name.split('/').every((part) => PART.test(part));
}
