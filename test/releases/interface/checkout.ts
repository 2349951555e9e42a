import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Command } from '../../support/server-process.ts';

/** A built checkout of quorate: this one, or that of a release. Paths are relative to its root. */
export class Checkout {
  readonly root: string;
  readonly command: Command;

  constructor(root: string, command: Command) {
    this.root = root;
    this.command = command;
  }

  text(path: string): string {
    return readFileSync(join(this.root, path), 'utf8');
  }

  /** `T` is the type of this checkout's module; a release must have the parts that the caller uses. */
  async module<T>(path: string): Promise<T> {
    return (await import(pathToFileURL(join(this.root, path)).href)) as T;
  }
}

/** The first group of each match. */
export function captures(text: string, pattern: RegExp): string[] {
  return Array.from(text.matchAll(pattern), (match) => match[1] ?? '');
}
