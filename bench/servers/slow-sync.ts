/** Delays the syncs of a member, quorate or etcd, through the wrapper in slow-sync.c. */
import { spawnSync } from 'node:child_process';
import { rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

export const SYNC_DELAY_MS = 500;

export class SlowSync {
  readonly #program: string;

  private constructor(dir: string) {
    this.#program = join(dir, 'slow-sync');
  }

  /** Compiles the wrapper into `dir`. Returns the reason if this machine cannot run it. */
  static create(dir: string): SlowSync | string {
    const slowSync = new SlowSync(dir);
    const compile = ['cc', '-std=gnu23', '-pthread', '-o', slowSync.#program, join(import.meta.dirname, 'slow-sync.c')];
    for (const [file = '', ...args] of [compile, [...slowSync.wrapper(0), 'true']]) {
      const { status, error, stderr } = spawnSync(file, args, { encoding: 'utf8' });
      if (status !== 0) return `syncs cannot be delayed here: ${error?.message ?? stderr}`;
    }
    return slowSync;
  }

  /** The command prefix of the member with this number. */
  wrapper(member: number): readonly string[] {
    return [this.#program, this.#controlFile(member), String(SYNC_DELAY_MS)];
  }

  /** Rejects if no sync was delayed, because `work` has then measured a healthy disk. */
  async during<T>(member: number, work: () => Promise<T>): Promise<T> {
    const file = this.#controlFile(member);
    writeFileSync(file, '');
    try {
      const result = await work();
      if (statSync(file).size === 0) throw new Error('no sync of the slow member was delayed');
      return result;
    } finally {
      rmSync(file, { force: true });
    }
  }

  #controlFile(member: number): string {
    return `${this.#program}.${member}`;
  }
}
