/** Translates a stack trace of the bundle into source files and lines. Loading a source map is slow, so only a crash does it. */
import { readFileSync } from 'node:fs';
import { SourceMap, type SourceMapPayload } from 'node:module';

/** A position in a part of the bundle, whose name ends in the hash of its content. The folder may contain spaces. */
const POSITION = /(?:\/.*\/)?([\w.-]+-[0-9a-f]{8}\.c?js):(\d+):(\d+)(?=\)?$)/gm;

/** A position stays as it is if its map is not beside the bundle, as after an upgrade. */
export function sourceStack(stack: string): string {
  const maps = new Map<string, SourceMap | undefined>();
  return stack.replaceAll(POSITION, (position: string, file: string, line: string, column: string) => {
    if (!maps.has(file)) maps.set(file, loadMap(file));
    const entry = maps.get(file)?.findEntry(Number(line) - 1, Number(column) - 1);
    if (entry === undefined || !('originalSource' in entry)) return position;
    return `${entry.originalSource}:${entry.originalLine + 1}:${entry.originalColumn + 1}`;
  });
}

function loadMap(file: string): SourceMap | undefined {
  try {
    return new SourceMap(JSON.parse(readFileSync(new URL(`${file}.map`, import.meta.url), 'utf8')) as SourceMapPayload);
  } catch {
    return undefined;
  }
}
