/** Formatting that `quorate undo` and `quorate history` share. */
import { shellWord } from '#core/base/shell-word.ts';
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

/** Fixed widths, so that rows can be printed as they are found. */
export function columns(cells: readonly string[], widths: readonly number[]): string {
  return cells
    .map((cell, at) => cell.padEnd(widths[at] ?? 0))
    .join('  ')
    .trimEnd();
}
