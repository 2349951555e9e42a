/** Compares two values line by line. */
import { diffArrays } from 'diff';
import { keyText, safeText } from '#core/base/key-text.ts';
import { utf8Decode } from '#core/base/utf8.ts';
import { isPacked } from './kubernetes.ts';
import { prettyJson } from './value-text.ts';

/** Bounds the time of a comparison. With more changed lines, the whole value is shown as replaced. */
const EDITS_MAX = 2000;
const CONTEXT_LINES = 3;

export interface DiffLine {
  /** `skipped` stands for a run of unchanged lines. */
  readonly kind: 'same' | 'removed' | 'added' | 'skipped';
  readonly text: string;
}

/** Empty if the values are equal. */
export function diffValues(before: Uint8Array, after: Uint8Array): DiffLine[] {
  // Indenting hides a change that affects only the white space.
  for (const indents of [true, false]) {
    const lines = diffLines(linesOf(before, indents), linesOf(after, indents));
    if (lines.some(({ kind }) => kind !== 'same')) return withContext(lines);
  }
  return [];
}

function linesOf(value: Uint8Array, indents: boolean): string[] {
  const text = isPacked(value) || value.length === 0 ? undefined : utf8Decode(value);
  if (text === undefined) return binaryLines(value);
  // Invisible characters are escaped, so that a change of them shows.
  return ((indents ? prettyJson(text) : undefined) ?? text)
    .split('\n')
    .map((line) => line.replaceAll(/[^\t]+/g, safeText));
}

/** A line ends after each printable run, such as a string in protobuf. In a hex dump, one insertion would shift all rows. */
function binaryLines(value: Uint8Array): string[] {
  const isPrintable = (byte = 0): boolean => byte >= 0x20 && byte < 0x7f;
  const lines: string[] = [];
  for (let start = 0, end = 1; end <= value.length; end++) {
    if (end < value.length && (!isPrintable(value[end - 1]) || isPrintable(value[end]))) continue;
    lines.push(keyText(value.subarray(start, end)));
    start = end;
  }
  return lines;
}

export function diffLines(before: string[], after: string[]): DiffLine[] {
  const changes = diffArrays(before, after, { maxEditLength: EDITS_MAX });
  if (changes === undefined) return [...marked('removed', before), ...marked('added', after)];
  return changes.flatMap(({ added, removed, value }) => marked(added ? 'added' : removed ? 'removed' : 'same', value));
}

function marked(kind: DiffLine['kind'], texts: readonly string[]): DiffLine[] {
  return texts.map((text) => ({ kind, text }));
}

function withContext(lines: readonly DiffLine[]): DiffLine[] {
  const shown: DiffLine[] = [];
  for (const [at, line] of lines.entries()) {
    const near = lines.slice(Math.max(0, at - CONTEXT_LINES), at + CONTEXT_LINES + 1);
    if (near.some(({ kind }) => kind !== 'same')) shown.push(line);
    else if (shown.at(-1)?.kind !== 'skipped') shown.push({ kind: 'skipped', text: '…' });
  }
  return shown;
}
