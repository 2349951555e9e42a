/** An ObjectStore in a local or mounted directory: `file:///mnt/backup/prod`. */
import { randomUUID } from 'node:crypto';
import { constants } from 'node:fs';
import { access, link, mkdir, open, readdir, rename, rm, stat, unlink, type FileHandle } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { codeOf } from '#core/base/thrown.ts';
import {
  ObjectMissing,
  type CreateOptions,
  type ObjectStore,
  type StoreCall,
  type StoredObject,
} from './object-store.ts';
import { redactUrl } from '#core/base/redact-url.ts';
import { abortable } from '#server/sleep.ts';

const DIR_MODE = 0o700;
const FILE_MODE = 0o600;
const READ_BYTES = 256 * 1024;
/** Name prefix of an object that is being written. No valid object name has it. */
const UNFINISHED = '.unfinished-';
/** The prefix and a UUID. An operator's file with the same prefix is never deleted. */
const UNFINISHED_NAME = /^\.unfinished-[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;
/** An unfinished file of this age was left by a process that died. */
const LEFT_MS = 24 * 3600 * 1000;
/** Errors from link(2) on file systems without hard links. */
const NO_LINKS: ReadonlySet<unknown> = new Set(['EPERM', 'ENOTSUP', 'EOPNOTSUPP', 'ENOSYS', 'EMLINK']);

/**
 * Rejects if the parent directory is missing. The directory itself is created with the first object, so reading a
 * backup writes nothing.
 */
export async function openFolderStore(url: URL): Promise<ObjectStore> {
  if (url.host !== '' && url.host !== 'localhost') {
    throw new Error(`${redactUrl(url.href)}: a folder of this machine has three slashes, as file:///mnt/backup`);
  }
  const root = fileURLToPath(url).replace(/(?<=.)\/+$/, '');
  // A missing parent usually means an unmounted volume. Creating it would make the backup fill the wrong disk.
  const parent = dirname(root);
  const found = await stat(parent).catch(() => undefined);
  if (found?.isDirectory() !== true) throw new Error(`${redactUrl(url.href)}: there is no folder ${parent}`);
  return new FolderStore(root);
}

class FolderStore implements ObjectStore {
  readonly #root: string;
  readonly #lock = new FileCallLock();
  #isSwept = false;

  constructor(root: string) {
    this.#root = root;
  }

  async create(
    name: string,
    chunks: AsyncIterable<Uint8Array>,
    { signal, needsFolder }: StoreCall & CreateOptions,
  ): Promise<boolean> {
    const path = join(this.#root, name);
    const dir = dirname(path);
    const call = <T>(run: () => Promise<T>): Promise<T> => this.#lock.take(signal, run);
    const temporary = join(dir, `${UNFINISHED}${randomUUID()}`);
    const cleanUp = async (opened: FileHandle): Promise<void> => {
      await opened.close();
      await unlink(temporary);
    };
    const file = await this.#lock.take(signal, () => this.#open(temporary, dir, needsFolder), cleanUp);
    try {
      for await (const chunk of chunks) await call(() => writeAll(file, chunk));
      await call(async () => {
        await file.sync();
        await file.close();
      });
      const isNew = await call(() => publish(temporary, path));
      await call(() => syncDir(dir));
      return isNew;
    } finally {
      this.#lock.takeLater(() => cleanUp(file));
    }
  }

  async *read(name: string, { signal }: StoreCall): AsyncGenerator<Uint8Array> {
    const file = await this.#lock.take(
      signal,
      () => openObject(join(this.#root, name), name),
      (opened) => opened.close(),
    );
    try {
      for (;;) {
        const chunk = new Uint8Array(READ_BYTES);
        const { bytesRead } = await this.#lock.take(signal, () => file.read(chunk));
        if (bytesRead === 0) return;
        yield chunk.subarray(0, bytesRead);
      }
    } finally {
      this.#lock.takeLater(() => file.close());
    }
  }

  async *list(prefix: string, { signal }: StoreCall): AsyncGenerator<StoredObject> {
    const names = await this.#lock.take(signal, () => namesBelow(this.#root, prefix));
    for (const name of names.sort(ascending)) {
      const found = await this.#lock.take(signal, () => stat(join(this.#root, name)).catch(missingAsNone));
      // Another member may have removed it just now.
      if (found !== undefined) yield { name, bytes: found.size };
    }
  }

  async remove(name: string, { signal }: StoreCall): Promise<void> {
    await this.#lock.take(signal, async () => {
      await rm(join(this.#root, name), { force: true });
    });
  }

  async exists({ signal }: StoreCall): Promise<boolean> {
    return this.#lock.take(signal, () => exists(this.#root));
  }

  async probe(within: string | undefined, { signal }: StoreCall): Promise<void> {
    await this.#lock.take(signal, async () => {
      const temporary = join(this.#root, within ?? '', `${UNFINISHED}${randomUUID()}`);
      const file = await open(temporary, 'wx', FILE_MODE).catch(missingAsNone);
      // The first object would create the folder.
      if (file === undefined) return access(dirname(this.#root), constants.W_OK);
      try {
        await writeAll(file, Uint8Array.of(0));
        await file.sync();
      } finally {
        // The write's error is the one to report.
        await file.close().catch(() => {});
        await unlink(temporary).catch(missingAsNone);
      }
    });
  }

  async device({ signal }: StoreCall): Promise<number> {
    const { dev } = await this.#lock.take(
      signal,
      async () => (await stat(this.#root).catch(missingAsNone)) ?? stat(dirname(this.#root)),
    );
    return dev;
  }

  close(): Promise<void> {
    return Promise.resolve();
  }

  async #open(temporary: string, dir: string, needsFolder = false): Promise<FileHandle> {
    if (!needsFolder) {
      // Not its parents: see openFolderStore().
      await mkdir(this.#root, { mode: DIR_MODE }).catch(existsAsNone);
      await mkdir(dir, { recursive: true, mode: DIR_MODE });
    }
    if (!this.#isSwept) await removeLeft(dir);
    this.#isSwept = true;
    return open(temporary, 'wx', FILE_MODE);
  }
}

/**
 * Allows one file system call at a time. A call on an unreachable network mount blocks a thread of Node's pool, and WAL
 * syncs need that pool. The lock is therefore held until the call returns, even if its caller has timed out, so a hung
 * mount occupies at most one thread.
 */
class FileCallLock {
  #isTaken = false;
  /** Wake-up callbacks of the waiting callers, in FIFO order. */
  readonly #waiting = new Set<() => void>();

  /** `undo` cleans up a result that arrives after the caller has aborted. */
  async take<T>(signal: AbortSignal, run: () => Promise<T>, undo?: (late: T) => Promise<void>): Promise<T> {
    signal.throwIfAborted();
    if (this.#isTaken) await this.#acquire(signal);
    this.#isTaken = true;
    return abortable(this.#run(signal, run, undo), signal);
  }

  /** Queues a cleanup without awaiting it: behind a hung call, it might never run. */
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

  /** Resolves when the caller holds the lock. A caller that aborts is removed from the queue at once. */
  #acquire(signal: AbortSignal): Promise<void> {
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

async function writeAll(file: FileHandle, chunk: Uint8Array): Promise<void> {
  for (let at = 0; at < chunk.length;) at += (await file.write(chunk, at, chunk.length - at)).bytesWritten;
}

/** Returns false if the name exists. Prefers link(2), which unlike rename(2) never replaces a file. */
async function publish(temporary: string, path: string): Promise<boolean> {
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
    // Some network file systems neither support nor need a directory fsync.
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

/** Descends only into directories that can contain names with the prefix. */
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
    if (!UNFINISHED_NAME.test(name)) continue;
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
