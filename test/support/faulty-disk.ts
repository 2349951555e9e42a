/** Data directories that hang, slow down, fill up or fail reads, through a preloaded library (faulty-disk.c). */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, realpathSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { constants, tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { quorateCommand } from './quorate-process.ts';
import type { Command } from './server-process.ts';

export type DiskFault =
  'hung' | 'wal' | 'database' | 'slow' | 'throttled' | 'full' | 'quota' | 'broken' | 'commit' | 'meta';

/** Patterns for fnmatch(3), within a data directory. */
const FILE_PATTERNS = {
  database: 'member/snap/*.mdb?(-probe)',
  wal: 'member/wal/*.wal?(.tmp)',
  markers: 'member/!(*/*|lock)',
  all: '*',
} as const;

export interface ReadFault {
  /** A group of files, or a pattern such as `member/rejoining`. Only files that exist are affected. */
  readonly files: keyof typeof FILE_PATTERNS | `member/${string}`;
  /** Default: `read`. */
  readonly calls?: 'read' | 'open' | 'read+open';
  /** Default: `EIO`. */
  readonly errno?: keyof typeof constants.errno;
  /** Reads at a lower offset succeed. 8192 spares LMDB's meta pages. */
  readonly fromOffset?: number;
}

const SECTOR_BYTES = 4096;
const SOURCE = fileURLToPath(new URL('faulty-disk.c', import.meta.url));

/** Why there can be no faulty disks on this machine; undefined if there can. */
export function faultyDisksUnavailable(): string | undefined {
  if (process.platform !== 'linux') return 'the preloaded library needs Linux';
  return spawnSync('cc', ['--version']).status === 0 ? undefined : 'there is no C compiler (cc)';
}

export function compileFaultyDisk(library: string): void {
  const { status, stderr } = spawnSync('cc', ['-std=gnu23', '-shared', '-fPIC', '-o', library, SOURCE, '-ldl'], {
    encoding: 'utf8',
  });
  if (status !== 0) throw new Error(`cannot compile ${SOURCE}: ${stderr}`);
}

export class FaultyDisks {
  readonly #root = realpathSync(mkdtempSync(join(tmpdir(), 'faulty-disks-')));
  readonly #library = join(this.#root, 'faulty-disk.so');

  constructor() {
    compileFaultyDisk(this.#library);
  }

  /** Starts quorate with the library. */
  get command(): Command {
    return this.preload(quorateCommand());
  }

  /** Only for quorate: etcd makes its system calls without the C library. */
  preload({ file, args }: Command): Command {
    const variables = [`LD_PRELOAD=${this.#library}`, `FAULTY_DISK=${this.#root}`];
    return { kind: 'quorate', file: 'env', args: [...variables, file, ...args] };
  }

  readonly dataDir = (name: string): string => join(this.#root, name);

  /** The returned function ends the fault. */
  inject(name: string, fault: DiskFault): () => void {
    return this.#control(`${name}.${fault}`, '');
  }

  /** Fails reads or opens until the returned function is called, and changes no byte. Replaces the member's last one. */
  failReads(name: string, { files, calls = 'read', errno = 'EIO', fromOffset = 0 }: ReadFault): () => void {
    const pattern = files in FILE_PATTERNS ? FILE_PATTERNS[files as keyof typeof FILE_PATTERNS] : files;
    return this.#control(`${name}.unreadable`, `${constants.errno[errno]} ${calls} ${fromOffset} ${pattern}`);
  }

  /** How many calls of this member failReads() has failed so far. */
  failedReads(name: string): number {
    return statSync(join(this.#root, `${name}.failures`), { throwIfNoEntry: false })?.size ?? 0;
  }

  /** Makes one sector of any file unreadable until heal(), also in new memory maps. Replaces the last bad sector. */
  injectBadSector(path: string, offset: number): void {
    this.#control('bad-sector', `${statSync(path).ino} ${offset - (offset % SECTOR_BYTES)}`);
  }

  heal(): void {
    rmSync(join(this.#root, 'bad-sector'), { force: true });
  }

  #control(file: string, content: string): () => void {
    const path = join(this.#root, file);
    writeFileSync(path, content);
    return () => rmSync(path, { force: true });
  }

  remove(): void {
    rmSync(this.#root, { recursive: true, force: true });
  }
}
