/** A temporary folder in which cluster commands run, within the test's process. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { runQuorate, type CommandResult } from '../../../support/run-subcommand.ts';

export class Folder {
  readonly dir: string = mkdtempSync(join(tmpdir(), "quorate 100% 'files'-"));

  constructor() {
    onTestFinished(() => rmSync(this.dir, { recursive: true }));
  }

  run(...words: string[]): Promise<CommandResult> {
    return runQuorate(...words, '--dir', this.dir);
  }

  read(name: string): string {
    return readFileSync(join(this.dir, name), 'utf8');
  }

  /** Returns the path. */
  write(name: string, content: string | Buffer): string {
    writeFileSync(join(this.dir, name), content);
    return join(this.dir, name);
  }
}
