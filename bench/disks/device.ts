/** A member's own disk: ext4 with a journal, on a loop device whose requests slow-device.c delays. */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { messageOf } from '#core/base/thrown.ts';
import { INSTANT, type Profile } from './profiles.ts';

/** Lazy initialization would write during the measurements. */
const MKFS_OPTIONS = ['-q', '-T', 'largefile', '-E', 'nodiscard,lazy_itable_init=0,lazy_journal_init=1'];
/** Linux's default of 128 kB. A machine's loop devices can differ in it, which changes the time of cold reads. */
const READ_AHEAD_SECTORS = 256;

export interface Requests {
  readonly reads: number;
  readonly readBytes: number;
  readonly writes: number;
  readonly writtenBytes: number;
  readonly flushes: number;
}

function run(file: string, ...args: readonly string[]): string {
  return execFileSync(file, args, { encoding: 'utf8', stdio: 'pipe' }).trim();
}

/** What this machine lacks to make a device, if anything. */
export function missingForDevices(): string | undefined {
  if (process.platform !== 'linux') return 'Linux';
  if (process.geteuid?.() !== 0) return 'root';
  if (!existsSync('/dev/fuse')) return 'FUSE (/dev/fuse)';
  const probes = {
    'the right to mount': ['unshare', '--mount', 'true'],
    'a loop device': ['losetup', '--find'],
    'a C compiler': ['cc', '--version'],
    'libfuse 3.12 with its headers, and pkg-config': ['pkg-config', '--atleast-version=3.12', 'fuse3'],
    'mkfs.ext4': ['mkfs.ext4', '-V'],
  };
  for (const [what, [file = '', ...args]] of Object.entries(probes)) {
    try {
      run(file, ...args);
    } catch (error) {
      return `${what} (${messageOf(error).trim()})`;
    }
  }
  return undefined;
}

/**
 * Executes this program again in a new mount namespace, unless it has one. A namespace that another program creates
 * would otherwise copy the devices' mounts, and keep their page cache across a remount.
 */
export function restartWithOwnMounts(): void {
  if (process.env['BENCH_OWN_MOUNTS'] !== undefined) return;
  process.execve?.('/usr/bin/env', ['env', 'BENCH_OWN_MOUNTS=1', 'unshare', '--mount', ...process.argv], process.env);
}

/** Compiles a C program of this folder into `dir`, and returns its path. */
export function compile(name: 'slow-device' | 'lock-files', dir: string): string {
  const program = join(dir, name);
  const fuse = run('pkg-config', '--cflags', '--libs', 'fuse3').split(/\s+/);
  run('cc', '-std=gnu23', '-O2', '-o', program, join(import.meta.dirname, `${name}.c`), ...fuse);
  return program;
}

export function syncFileSystem(dir: string): void {
  run('sync', '--file-system', dir);
}

export class Device {
  /** The mount point. */
  readonly dir: string;
  readonly #control: string;
  readonly #loop: string;
  readonly #cacheSetting: string;
  readonly #cleanUp = new DisposableStack();

  /** The content takes up to `gibibytes` of memory. */
  constructor(program: string, dir: string, gibibytes: number) {
    const backing = `${dir}.device`;
    this.dir = dir;
    this.#control = join(backing, 'control');
    for (const path of [dir, backing]) mkdirSync(path, { recursive: true });
    try {
      run(program, String(gibibytes), backing);
      this.#cleanUp.defer(() => run('umount', '--lazy', backing));
      this.#loop = run('losetup', '--find', '--show', '--direct-io=on', join(backing, 'disk'));
      this.#cleanUp.defer(() => run('losetup', '--detach', this.#loop));
      this.#cacheSetting = `/sys/block/${basename(this.#loop)}/queue/write_cache`;
      // The next user of the loop device would inherit the setting.
      this.#cleanUp.defer(() => writeFileSync(this.#cacheSetting, 'write back'));
      const readAhead = run('blockdev', '--getra', this.#loop);
      run('blockdev', '--setra', String(READ_AHEAD_SECTORS), this.#loop);
      this.#cleanUp.defer(() => run('blockdev', '--setra', readAhead, this.#loop));
      run('mkfs.ext4', ...MKFS_OPTIONS, this.#loop);
      run('mount', this.#loop, dir);
      this.#cleanUp.defer(() => run('umount', '--lazy', dir));
      this.#cleanUp.defer(() => this.imitate(INSTANT));
    } catch (error) {
      this.close();
      throw error;
    }
  }

  imitate({ readMs, writeMs, flushMs, iops, megabytesPerSecond }: Profile): void {
    writeFileSync(this.#control, [readMs, writeMs, flushMs, iops, megabytesPerSecond].join(' '));
    writeFileSync(this.#cacheSetting, flushMs === 0 ? 'write through' : 'write back');
  }

  /** Returns a function that gives the requests since this call. */
  countRequests(): () => Requests {
    const read = (): number[] => readFileSync(this.#control, 'latin1').split(' ').map(Number);
    const before = read();
    return () => {
      const counts = read().map((count, at) => count - (before[at] ?? NaN));
      const [reads = NaN, readBytes = NaN, writes = NaN, writtenBytes = NaN, flushes = NaN] = counts;
      return { reads, readBytes, writes, writtenBytes, flushes };
    };
  }

  sync(): void {
    syncFileSystem(this.dir);
  }

  /** Empties the page cache of this file system, as a reboot does. No file may be open. */
  remount(): void {
    run('umount', this.dir);
    run('mount', this.#loop, this.dir);
  }

  /** The kernel frees each layer when its last user has ended, so a killed member may still be exiting. */
  close(): void {
    this.#cleanUp.dispose();
  }
}
