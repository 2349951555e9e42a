/** A folder that keeps backups, which may be a mounted one: `file:///mnt/backup/prod`. */
import { randomUUID } from 'node:crypto';
import { constants } from 'node:fs';
import { link, mkdir, open, readdir, rename, rm, stat, unlink, type FileHandle } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { codeOf } from '../base/thrown.ts';
import { ObjectMissing, type ObjectStore, type StoreCall, type StoredObject } from './object-store.ts';
import { redactUrl } from './redact-url.ts';
import { untilAborted } from './until-aborted.ts';

const DIR_MODE = 0o700;
const FILE_MODE = 0o600;
const READ_BYTES = 256 * 1024;
/** The name of an object that is being written begins like this, and no finished object's does. */
const UNFINISHED = '.unfinished-';
/** What is as old was left by a process that died. */
const LEFT_MS = 24 * 3600 * 1000;
/** What file systems without hard links say to link(2). */
const NO_LINKS: ReadonlySet<unknown> = new Set(['EPERM', 'ENOTSUP', 'EOPNOTSUPP', 'ENOSYS', 'EMLINK']);

/** Rejects where the folder could not be made later either. The folder itself is made with the first object: nothing is written to look at it. */
export async function openFolderStore(url: URL): Promise<ObjectStore> {
  if (url.host !== '' && url.host !== 'localhost') {
    throw new Error(`${redactUrl(url.href)}: a folder of this machine has three slashes, as file:///mnt/backup`);
  }
  const root = fileURLToPath(url).replace(/(?<=.)\/+$/, '');
  // A mount point that is not mounted is mostly not there, and must not be made: the backup would fill the wrong disk.
  const parent = dirname(root);
  const found = await stat(parent).catch(() => undefined);
  if (found?.isDirectory() !== true) throw new Error(`${redactUrl(url.href)}: there is no folder ${parent}`);
  return new FolderStore(root);
}

class FolderStore implements ObjectStore {
  readonly #root: string;
  readonly #turn = new Turn();
  #isSwept = false;

  constructor(root: string) {
    this.#root = root;
  }

  async create(name: string, chunks: AsyncIterable<Uint8Array>, { signal }: StoreCall): Promise<boolean> {
    const path = join(this.#root, name);
    const dir = dirname(path);
    const call = <T>(run: () => Promise<T>): Promise<T> => this.#turn.take(signal, run);
    const temporary = join(dir, `${UNFINISHED}${randomUUID()}`);
    const letGo = async (opened: FileHandle): Promise<void> => {
      await opened.close();
      await unlink(temporary);
    };
    const file = await this.#turn.take(signal, () => this.#open(temporary, dir), letGo);
    try {
      for await (const chunk of chunks) await call(() => writeFileAtomic(file, chunk));
      await call(async () => {
        await file.sync();
        await file.close();
      });
      const isNew = await call(() => giveName(temporary, path));
      await call(() => syncDir(dir));
      return isNew;
    } finally {
      this.#turn.takeLater(() => letGo(file));
    }
  }

  async *read(name: string, { signal }: StoreCall): AsyncGenerator<Uint8Array> {
    const file = await this.#turn.take(
      signal,
      () => openObject(join(this.#root, name), name),
      (opened) => opened.close(),
    );
    try {
      for (;;) {
        const chunk = new Uint8Array(READ_BYTES);
        const { bytesRead } = await this.#turn.take(signal, () => file.read(chunk));
        if (bytesRead === 0) return;
        yield chunk.subarray(0, bytesRead);
      }
    } finally {
      this.#turn.takeLater(() => file.close());
    }
  }

  async *list(prefix: string, { signal }: StoreCall): AsyncGenerator<StoredObject> {
    const names = await this.#turn.take(signal, () => namesBelow(this.#root, prefix));
    for (const name of names.sort(ascending)) {
      const found = await this.#turn.take(signal, () => stat(join(this.#root, name)).catch(missingAsNone));
      // Another member may have removed it just now.
      if (found !== undefined) yield { name, bytes: found.size };
    }
  }

  async remove(name: string, { signal }: StoreCall): Promise<void> {
    await this.#turn.take(signal, async () => {
      await rm(join(this.#root, name), { force: true });
    });
  }

  async exists({ signal }: StoreCall): Promise<boolean> {
    return this.#turn.take(signal, () => exists(this.#root));
  }

  async device({ signal }: StoreCall): Promise<number> {
    const { dev } = await this.#turn.take(
      signal,
      async () => (await stat(this.#root).catch(missingAsNone)) ?? stat(dirname(this.#root)),
    );
    return dev;
  }

  close(): Promise<void> {
    return Promise.resolve();
  }

  /** Of the folder, mostly there: looking first would be two more calls each second. */
  async #open(temporary: string, dir: string): Promise<FileHandle> {
    if (this.#isSwept) {
      const file = await open(temporary, 'wx', FILE_MODE).catch(missingAsNone);
      if (file !== undefined) return file;
    }
    await this.#makeDir(dir);
    return open(temporary, 'wx', FILE_MODE);
  }

  async #makeDir(dir: string): Promise<void> {
    // Not its parents: see openFolderStore().
    await mkdir(this.#root, { mode: DIR_MODE }).catch(existsAsNone);
    await mkdir(dir, { recursive: true, mode: DIR_MODE });
    if (this.#isSwept) return;
    this.#isSwept = true;
    await removeLeft(dir);
  }
}

/**
 * One call of the file system at a time. A mounted folder whose server is gone keeps a thread of Node's pool for as long as it hangs, and
 * the log needs that pool for its syncs: whoever gives up waiting must not take the next thread.
 */
class Turn {
  #isTaken = false;
  /** What lets each of those go on who wait, the first first. */
  readonly #waiting = new Set<() => void>();

  /** `undo`: for a result that comes when its caller has given up. */
  async take<T>(signal: AbortSignal, run: () => Promise<T>, undo?: (late: T) => Promise<void>): Promise<T> {
    signal.throwIfAborted();
    if (this.#isTaken) await this.#come(signal);
    this.#isTaken = true;
    return untilAborted(this.#run(signal, run, undo), signal);
  }

  /** Closes and removes what is not needed any more. Nobody waits for it: behind a call that hangs, that would be for ever. */
  takeLater(run: () => Promise<void>): void {
    void this.take(new AbortController().signal, run).catch(() => {});
  }

  async #run<T>(signal: AbortSignal, run: () => Promise<T>, undo?: (late: T) => Promise<void>): Promise<T> {
    try {
      const result = await run();
      if (signal.aborted) await undo?.(result);
      return result;
    } finally {
      const [next] = this.#waiting;
      this.#isTaken = next !== undefined;
      next?.();
    }
  }

  /** Resolves when it is the caller's turn. Of one that gives up nothing is left, however long the others wait. */
  #come(signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const leave = (): void => {
        this.#waiting.delete(begin);
        signal.removeEventListener('abort', giveUp);
      };
      const begin = (): void => {
        leave();
        resolve();
      };
      const giveUp = (): void => {
        leave();
        reject(signal.reason as Error);
      };
      this.#waiting.add(begin);
      signal.addEventListener('abort', giveUp, { once: true });
    });
  }
}

async function writeFileAtomic(file: FileHandle, chunk: Uint8Array): Promise<void> {
  for (let at = 0; at < chunk.length;) at += (await file.write(chunk, at, chunk.length - at)).bytesWritten;
}

/** False where another has the name. A link never replaces a file; a rename would. */
async function giveName(temporary: string, path: string): Promise<boolean> {
  try {
    await link(temporary, path);
    return true;
  } catch (error) {
    if (codeOf(error) === 'EEXIST') return false;
    if (!NO_LINKS.has(codeOf(error))) throw error;
  }
  if (await exists(path)) return false;
  await rename(temporary, path);
  return true;
}

async function syncDir(dir: string): Promise<void> {
  const handle = await open(dir, constants.O_RDONLY);
  try {
    await handle.sync();
  } catch (error) {
    // Some network file systems know no such thing, and need none.
    if (codeOf(error) !== 'EINVAL') throw error;
  } finally {
    await handle.close();
  }
}

async function openObject(path: string, name: string): Promise<FileHandle> {
  try {
    return await open(path, constants.O_RDONLY);
  } catch (error) {
    throw codeOf(error) === 'ENOENT' ? new ObjectMissing(name) : error;
  }
}

/** Reads only the folders in which the prefix lets names be. */
async function namesBelow(root: string, prefix: string, below = ''): Promise<string[]> {
  const entries = await readdir(join(root, below), { withFileTypes: true }).catch(missingAsNone);
  const names: string[] = [];
  for (const entry of entries ?? []) {
    const name = `${below}${entry.name}`;
    if (entry.name.startsWith('.')) continue;
    if (entry.isDirectory()) {
      const dir = `${name}/`;
      if (dir.startsWith(prefix) || prefix.startsWith(dir)) names.push(...(await namesBelow(root, prefix, dir)));
    } else if (name.startsWith(prefix)) {
      names.push(name);
    }
  }
  return names;
}

async function removeLeft(dir: string): Promise<void> {
  for (const name of await readdir(dir)) {
    if (!name.startsWith(UNFINISHED)) continue;
    const path = join(dir, name);
    const found = await stat(path).catch(missingAsNone);
    if (found !== undefined && Date.now() - found.mtimeMs > LEFT_MS) await unlink(path).catch(missingAsNone);
  }
}

async function exists(path: string): Promise<boolean> {
  return (await stat(path).catch(missingAsNone)) !== undefined;
}

function missingAsNone(error: unknown): undefined {
  if (codeOf(error) !== 'ENOENT') throw error;
}

function existsAsNone(error: unknown): undefined {
  if (codeOf(error) !== 'EEXIST') throw error;
}

function ascending(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}
