import { readFileSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';

const REWRITE = process.env['REWRITE'] === '1';

/** The system on which a transcript's commands run. */
interface Script {
  /** Runs a command and returns its output. */
  run(line: string): string;
}

/**
 * Each .txt file in `folder` is a transcript: blocks of commands, a line `----`, and their output. REWRITE=1 records
 * the current output as expected, to be reviewed as a diff.
 */
export function describeTranscripts(folder: string, filesMin: number, newScript: () => Script): void {
  describe('transcripts', () => {
    const files = readdirSync(folder).filter((name) => name.endsWith('.txt'));

    test('the folder contains the expected number of transcripts', () => {
      expect(files.length).toBeGreaterThanOrEqual(filesMin);
    });

    test.each(files)('replaying %s gives the recorded output', (name) => {
      const path = join(folder, name);
      const expected = readFileSync(path, 'utf8');
      const actual = replay(newScript(), expected);
      if (REWRITE) writeFileSync(path, actual);
      expect(actual).toBe(REWRITE ? actual : expected);
    });
  });
}

/** Runs all blocks of `text`, and returns it with the current output. */
function replay(script: Script, text: string): string {
  const blocks = text.trimEnd().split(/\n{2,}/);
  const replayed = blocks.map((block) => {
    const commands = block.split('\n----')[0] as string;
    const lines = commands.split('\n').filter((line) => line.trim() !== '' && !line.startsWith('#'));
    if (lines.length === 0) return commands;
    return `${commands}\n----\n${lines.map((line) => script.run(line)).join('\n')}`;
  });
  return `${replayed.join('\n\n')}\n`;
}
