/**
 * Checks the command blocks in docs. Each block is either run verbatim by the test that knows its step
 * (migration.long.test.ts, operations.long.test.ts), or states a prerequisite that tests lack. All blocks must use existing
 * flags.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { optionNames } from '#adapters/config/options.ts';
import { runQuorate } from '../../support/run-subcommand.ts';

const DOCS = join(import.meta.dirname, '../../../docs');
const BLOCK = /(?:<!-- (step|needs): ([^>]+) -->\n\n)?```sh\n(.*?)\n```/gs;

interface Block {
  readonly page: string;
  readonly mark: string | undefined;
  readonly commands: readonly string[];
}

const blocks = [...readdirSync(DOCS), 'internals/kubeadm-steps.md']
  .filter((name) => name.endsWith('.md'))
  .flatMap((page): Block[] =>
    [...readFileSync(join(DOCS, page), 'utf8').matchAll(BLOCK)].map(([, mark, , code = '']) => {
      return { page, mark, commands: code.replaceAll('\\\n', ' ').split('\n') };
    }),
  );

test('every command block in the docs is run by a test, or states why it cannot be', () => {
  expect(blocks.length).toBeGreaterThan(20);
  expect(blocks.filter(({ mark }) => mark === undefined)).toEqual([]);
});

const calls = blocks.flatMap(({ page, commands }) =>
  commands.flatMap((line) => {
    const words = /^\s*quorate (.*)$/.exec(line)?.[1]?.split(/\s+/);
    return words === undefined ? [] : [{ page, words }];
  }),
);

test('every quorate subcommand and flag in the docs exists', async () => {
  expect(calls.length).toBeGreaterThan(5);
  const server = [...optionNames()].map(([name]) => `--${name}`);
  for (const { page, words } of calls) {
    const flags = words.filter((word) => word.startsWith('--')).map((word) => word.replace(/=.*/s, ''));
    const command = words
      .slice(0, ['snapshot', 'certs'].includes(words[0] ?? '') ? 2 : 1)
      .filter((word) => !word.startsWith('-'));
    const known = command.length === 0 ? server : await flagsOf(command);
    expect(
      flags.filter((flag) => !known.includes(flag)),
      `${page}: quorate ${words.join(' ')}`,
    ).toEqual([]);
  }
});

async function flagsOf(command: readonly string[]): Promise<string[]> {
  const { exitCode, out } = await runQuorate(...command, '--help');
  expect(exitCode, command.join(' ')).toBe(0);
  return out.match(/--[a-z][a-z-]*/g) ?? [];
}
