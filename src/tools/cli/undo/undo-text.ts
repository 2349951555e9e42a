/** Formatting that `quorate undo`, `history` and `audit` share. */
import { ROOT } from '#core/auth/auth-info.ts';
import { shellWord } from '#core/base/shell-word.ts';
import type { Writer } from '#core/ports/directory-access.ts';
import { text, type Args } from '../data/command-parts.ts';

export function isJson(args: Args): boolean {
  return text(args, 'write-out') === 'json';
}

/** Quotes the values of options, because operators paste them into a shell. */
export function shellText(options: readonly string[]): string {
  return options.map((option) => option.replace(/(?<==).*/s, shellWord)).join(' ');
}

/** To the second. A time that comes from a stored value may be out of range. */
export function timeText(timeMs: number | undefined): string | undefined {
  const date = new Date(timeMs ?? NaN);
  return Number.isNaN(date.getTime()) ? undefined : date.toISOString().replace(/\.\d+/, '');
}

/** The leader revokes an expired lease as root, or as nobody while auth is off, so its entry looks like a client's. */
export function leaseEnd({ user }: Writer): string {
  return user === ROOT || user === '' ? 'expired or revoked' : 'revoked';
}

/** Fixed widths, so that rows can be printed as they are found. */
export function columns(cells: readonly string[], widths: readonly number[]): string {
  return cells
    .map((cell, at) => cell.padEnd(widths[at] ?? 0))
    .join('  ')
    .trimEnd();
}
