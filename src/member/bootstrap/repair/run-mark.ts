/**
 * The file `member/running`, which a requested stop removes. Damage that is read through LMDB's memory map kills the process
 * without a trace, and this file makes a later start verify the database. Its length counts the runs since the last clean stop
 * or complete verification. It is not synced, and a failure to write it is ignored: a full disk must not prevent a start.
 */
import type { DataDirectory } from '../directory/data-directory.ts';

/** Assumed if the count is unreadable. It is enough to have a database of any size verified. */
export const UNKNOWN_EXITS = 2;

export class RunMark {
  /** The consecutive runs before this one that ended abnormally. */
  readonly abnormalExits: number;
  readonly #directory: DataDirectory;
  /** This run must not create the file again. */
  #isEnded = false;
  #isKept = false;

  constructor(directory: DataDirectory, isUnreadable: boolean = false) {
    this.#directory = directory;
    this.abnormalExits = isUnreadable ? UNKNOWN_EXITS : (directory.read('running') ?? 0);
  }

  begin(): void {
    this.#set(this.abnormalExits + 1);
  }

  /** The earlier exits had another cause than damage that is still there. */
  verified(): void {
    this.#set(1);
  }

  /** The start was refused. */
  undo(): void {
    this.#set(this.abnormalExits);
    this.#isEnded = true;
  }

  /** This run has failed. It counts as an abnormal exit, even if the member is then stopped in order. */
  keep(): void {
    this.#isEnded = true;
    this.#isKept = true;
  }

  end(): void {
    if (!this.#isKept) this.#write(0);
    this.#isEnded = true;
  }

  /**
   * Like end(), for a process that was asked to stop and may exit before it has closed its files. Earlier exits are forgotten
   * too: a supervisor may have ended this start because the verification takes longer than it waits.
   */
  async stopRequested(): Promise<void> {
    if (this.#isEnded) return;
    this.#isEnded = true;
    await this.#directory.removeInBackground('running');
  }

  #set(runs: number): void {
    if (!this.#isEnded) this.#write(runs);
  }

  #write(runs: number): void {
    try {
      if (runs === 0) this.#directory.remove('running');
      else this.#directory.write('running', runs);
    } catch {
      // See above.
    }
  }
}
