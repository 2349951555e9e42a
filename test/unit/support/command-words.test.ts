import { expect, it } from 'vitest';
import { commandWords } from '../../../scripts/cluster/command-words.ts';

it('splits a command at spaces', () => {
  expect(commandWords(' node  dist/quorate.mjs ')).toEqual(['node', 'dist/quorate.mjs']);
  expect(commandWords('')).toEqual([]);
  expect(commandWords()).toEqual([]);
});

it('accepts a JSON array, whose words may contain spaces', () => {
  expect(commandWords(JSON.stringify(['/my folder/node', '--flag', 'a b']))).toEqual([
    '/my folder/node',
    '--flag',
    'a b',
  ]);
});
