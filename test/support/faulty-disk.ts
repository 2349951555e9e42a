/** Data directories that hang, slow down or fill up on request, through a preloaded library (faulty-disk.c). Needs no privileges. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { quorateCommand } from './quorate-process.ts';
import type { Command } from './server-process.ts';

export type DiskFault = 'hung' | 'wal' | 'database' | 'slow' | 'full';

const SOURCE = fileURLToPath(new URL('faulty-disk.c', import.meta.url));

/** Why there can be no faulty disks on this machine; undefined if there can. */
export function faultyDisksUnavailable(): string | undefined {
  if (process.platform !== 'linux') return 'the preloaded library needs Linux';
  return spawnSync('cc', ['--version']).status === 0 ? undefined : 'there is no C compiler (cc)';
}

export class FaultyDisks {
  readonly #root = realpathSync(mkdtempSync(join(tmpdir(), 'faulty-disks-')));
  readonly #library = join(this.#root, 'faulty-disk.so');

  constructor() {
    const args = ['-shared', '-fPIC', '-o', this.#library, SOURCE, '-ldl'];
    const { status, stderr } = spawnSync('cc', args, { encoding: 'utf8' });
    if (status !== 0) throw new Error(`cannot compile ${SOURCE}: ${stderr}`);
  }

  /** Starts quorate with the library. */
  get command(): Command {
    const { file, args } = quorateCommand();
    const variables = [`LD_PRELOAD=${this.#library}`, `FAULTY_DISK=${this.#root}`];
    return { kind: 'quorate', file: 'env', args: [...variables, file, ...args] };
  }

  readonly dataDir = (name: string): string => join(this.#root, name);

  /** The returned function ends the fault. */
  inject(name: string, fault: DiskFault): () => void {
    const flag = join(this.#root, `${name}.${fault}`);
    writeFileSync(flag, '');
    return () => rmSync(flag, { force: true });
  }

  remove(): void {
    rmSync(this.#root, { recursive: true, force: true });
  }
}
