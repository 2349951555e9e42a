import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { BackupLine } from '#tools/cli/data/list-backups.ts';
import { quorateOutput } from '../../support/run-subcommand.ts';
import { until } from '../../support/until.ts';

export interface BackupDestinationOptions {
  /** The backup's URL. Default: a temporary directory. */
  readonly url?: string;
  /** The flags for reading an encrypted backup. */
  readonly keyFlags?: readonly string[];
}

/** A backup destination, and a directory for what is restored from it. */
export class BackupDestination {
  readonly dir: string;
  readonly url: string;
  readonly #keyFlags: readonly string[];
  #restored = 0;

  private constructor(dir: string, { url, keyFlags }: BackupDestinationOptions) {
    this.dir = dir;
    this.url = url ?? pathToFileURL(join(dir, 'backup')).href;
    this.#keyFlags = keyFlags ?? [];
  }

  static async make(options: BackupDestinationOptions = {}): Promise<BackupDestination> {
    const dir = await mkdtemp(join(tmpdir(), 'quorate-backup-'));
    if (options.url === undefined) await mkdir(join(dir, 'backup'), 0o700);
    return new BackupDestination(dir, options);
  }

  async remove(): Promise<void> {
    await rm(this.dir, { recursive: true, force: true });
  }

  async lines(...flags: readonly string[]): Promise<BackupLine[]> {
    return JSON.parse(
      await quorateOutput('backups', this.url, '-w', 'json', ...this.#keyFlags, ...flags),
    ) as BackupLine[];
  }

  /** Resolves when the backup holds this revision. */
  async untilHolds(revision: bigint | number): Promise<void> {
    await until(`revision ${revision} in the backup`, async () => {
      const last = (await this.lines()).at(-1);
      return last !== undefined && last.toRevision >= Number(revision);
    });
  }

  /** Restores into a new data directory, and returns that. */
  async restore(...flags: readonly string[]): Promise<string> {
    const dataDir = join(this.dir, `restored${++this.#restored}`);
    await quorateOutput('restore', '--from', this.url, '--data-dir', dataDir, ...this.#keyFlags, ...flags);
    return dataDir;
  }
}

/** HashKV of a restored data directory that has not been started yet. */
export async function hashOfDirectory(dataDir: string): Promise<{ hash: number; hashRevision: number }> {
  const file = join(dataDir, 'member', 'snap', 'db');
  return JSON.parse(await quorateOutput('hashkv', file, '-w', 'json')) as { hash: number; hashRevision: number };
}
