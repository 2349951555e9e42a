/** Makes the reads or opens of a machine's processes fail for a while. No stored byte changes. */
import type { FileSystem } from '#core/ports/file-system.ts';
import type { MemoryFileSystem } from '../../support/memory-file-system.ts';
import type { ReadFault } from '../plan.ts';

const MEMBER_DIR = '/data/member';
const PATHS: Readonly<Record<ReadFault['files'], RegExp>> = {
  database: /(quorate-2|damaged|v2)\.mdb/,
  wal: /\.wal/,
  markers: /^\/data\/member\/[^/]+$/,
  all: /./,
};

interface ActiveFault extends ReadFault {
  /** The files that fail, under whatever name. undefined: new files fail too. */
  readonly inodes: ReadonlySet<unknown> | undefined;
}

export class ReadFaults {
  /** Whether a read fault has ever been injected. */
  hasBegun = false;
  readonly #files: MemoryFileSystem;
  readonly #active = new Set<ActiveFault>();

  constructor(files: MemoryFileSystem) {
    this.#files = files;
  }

  /** Returns the function that ends the fault. */
  begin(fault: ReadFault): () => void {
    const files = this.#files;
    const inodes = fault.isOfStorage ? undefined : new Set(pathsIn(files).map((path) => files.inodeOf(path)));
    const active = { ...fault, inodes };
    this.hasBegun = true;
    this.#active.add(active);
    return () => void this.#active.delete(active);
  }

  endAll(): void {
    this.#active.clear();
  }

  /** Throws as Node does if the call fails now. */
  check(syscall: ReadFault['syscall'], path: string): void {
    for (const fault of this.#active) {
      const inode = this.#files.inodeOf(path);
      const isAffected = inode !== undefined && PATHS[fault.files].test(path) && fault.inodes?.has(inode) !== false;
      if (isAffected && fault.syscall === syscall)
        throw Object.assign(new Error(`EIO: i/o error, ${syscall} '${path}'`), { code: 'EIO', syscall, path });
    }
  }
}

function pathsIn(files: FileSystem): string[] {
  const dirs = [MEMBER_DIR, `${MEMBER_DIR}/snap`, `${MEMBER_DIR}/wal`].filter((dir) => files.exists(dir));
  return dirs.flatMap((dir) => files.list(dir).map((name) => `${dir}/${name}`));
}
