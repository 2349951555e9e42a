/**
 * Keeps other processes out of a data directory from the first step of a start, although `member/` may not exist yet
 * and a restore may replace it.
 *
 * Invariants:
 * - From acquire() to release(), the start holds the outer lock (outer-lock.ts), the member's locks
 *   (storage/directory-lock.ts), or both.
 * - `member/` is created or replaced only under the outer lock.
 *
 * The outer lock is released as soon as the member's locks are held. Only a process that is killed before then, as in a
 * restore, leaves its file behind. etcdutl refuses to restore there until it is removed.
 */
import { assert, must } from '#core/base/assert.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Logger } from '#core/ports/logger.ts';
import { sleep } from '#server/sleep.ts';
import { DirectoryInUseError, DirectoryLock } from '#adapters/storage/directory-lock.ts';
import type { DataDirectory } from './data-directory.ts';

const POLL_MS = 100;

/** The outer lock cannot be created. It has no `cause`, because a failed open would be retried as a read failure. */
export class UnwritableDirectoryError extends Error {
  override readonly name = 'UnwritableDirectoryError';
}

export interface LockPlatform {
  /** Returns the PID that holds an flock on a file, as etcd does on its database. Default: no check. */
  readonly flockHolder?: ((path: string) => number | undefined) | undefined;
  /** See outer-lock.ts. Default: none, for a directory that no restore can reach. */
  readonly takeOuterLock?: ((dataDir: string) => () => void) | undefined;
}

export interface StartLockDeps {
  readonly platform: LockPlatform;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

export class StartLock {
  readonly #directory: DataDirectory;
  readonly #deps: StartLockDeps;
  #releaseOuter: (() => void) | undefined;
  #member: DirectoryLock | undefined;

  constructor(directory: DataDirectory, deps: StartLockDeps) {
    this.#directory = directory;
    this.#deps = deps;
  }

  get member(): DirectoryLock {
    return must(this.#member, "the member's locks");
  }

  get holdsMember(): boolean {
    return this.#member !== undefined;
  }

  /** Waits until no other process uses the directory. One may still be exiting, as in a container being replaced. */
  acquire(): Promise<void> {
    const { files, memberDir } = this.#directory;
    let isServed = false;
    return this.#whenFree(() => {
      // While a server runs there, poll its locks, so that waiting does not keep creating the outer lock's file.
      if (isServed && files.exists(memberDir)) this.#lockMember().release();
      isServed = false;
      this.#takeOuterIfWritable();
      if (!files.exists(memberDir)) return;
      isServed = true;
      try {
        this.#member = this.#lockMember();
      } finally {
        this.#dropOuter();
      }
    });
  }

  /** Exchanges the outer lock for the member's locks, once `member/` exists. */
  async enterMember(): Promise<void> {
    await this.#whenFree(() => (this.#member ??= this.#lockMember()));
    this.#dropOuter();
  }

  /** Exchanges the member's locks for the outer lock, so that `member/` may be replaced. */
  async leaveMember(): Promise<void> {
    await this.#whenFree(() => this.#takeOuter());
    assert(this.#releaseOuter !== undefined, 'a restore needs the outer lock');
    this.#dropMember();
  }

  release(): void {
    this.#dropMember();
    this.#dropOuter();
  }

  /** An existing member must also start on a full volume, and where only `member/` is writable. */
  #takeOuterIfWritable(): void {
    const { files, memberDir } = this.#directory;
    try {
      this.#takeOuter();
    } catch (error) {
      if (!(error instanceof UnwritableDirectoryError && files.exists(memberDir))) throw error;
    }
  }

  #takeOuter(): void {
    this.#releaseOuter ??= this.#deps.platform.takeOuterLock?.(this.#directory.dataDir);
  }

  #dropOuter(): void {
    this.#releaseOuter?.();
    this.#releaseOuter = undefined;
  }

  #lockMember(): DirectoryLock {
    const { files, memberDir, walDir } = this.#directory;
    return new DirectoryLock({ files, memberDir, walDir, flockHolder: this.#deps.platform.flockHolder });
  }

  #dropMember(): void {
    this.#member?.release();
    this.#member = undefined;
  }

  async #whenFree(take: () => unknown): Promise<void> {
    const { clock, logger, signal } = this.#deps;
    for (let isFirst = true; ; isFirst = false) {
      try {
        return void take();
      } catch (error) {
        if (!(error instanceof DirectoryInUseError)) throw error;
        if (isFirst) logger.warn(`${error.message}; waiting until that has ended`);
      }
      await sleep(clock, POLL_MS, signal);
    }
  }
}
