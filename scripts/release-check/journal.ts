/** Records each finished part with the sources that it tested, so that an interrupted check can continue. */
import { execFileSync } from 'node:child_process';
import { createHash, hash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { PartResult } from './report.ts';

interface PartRecord {
  readonly sources: string;
  readonly result: PartResult;
}

export class Journal {
  readonly dir: string;
  readonly #repo: string;

  constructor(repo: string) {
    this.#repo = repo;
    this.dir = join(repo, '.cache/release-check');
  }

  /** The part's result on the present sources. A failure counts too, because a new seed could hide it. */
  recall(name: string): PartResult | undefined {
    if (!existsSync(this.#fileOf(name))) return undefined;
    const { sources, result } = JSON.parse(readFileSync(this.#fileOf(name), 'utf8')) as PartRecord;
    return sources === this.#sources() ? { ...result, isResumed: true } : undefined;
  }

  /** Runs the part. It leaves no record if it is interrupted or skipped, or if the sources change meanwhile. */
  record(name: string, run: () => PartResult): PartResult {
    const [file, sources] = [this.#fileOf(name), this.#sources()];
    mkdirSync(this.dir, { recursive: true });
    rmSync(file, { force: true });
    const startMs = performance.now();
    const result = { ...run(), seconds: (performance.now() - startMs) / 1000 };
    if (result.outcome === 'skipped' || sources !== this.#sources()) return result;
    writeFileSync(`${file}.tmp`, JSON.stringify({ sources, result } satisfies PartRecord), { flush: true });
    renameSync(`${file}.tmp`, file);
    return result;
  }

  #fileOf(name: string): string {
    return join(this.dir, `${name}.result.json`);
  }

  /** A digest of all files that git does not ignore, whether committed or not. */
  #sources(): string {
    const args = ['ls-files', '-z', '--cached', '--others', '--exclude-standard'];
    const names = execFileSync('git', args, { cwd: this.#repo, encoding: 'utf8', maxBuffer: Infinity }).split('\0');
    const digest = createHash('sha256');
    for (const name of names.sort()) {
      const path = join(this.#repo, name);
      if (statSync(path, { throwIfNoEntry: false })?.isFile())
        digest.update(`${name}\0${hash('sha256', readFileSync(path))}`);
    }
    return digest.digest('hex');
  }
}
