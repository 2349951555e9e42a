import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { diffLines, diffValues } from '../../../src/ui/value-diff.ts';

const SIGNS = { same: ' ', removed: '-', added: '+', skipped: '' };

test('a difference holds both versions', async () => {
  const lines = fc.array(fc.constantFrom('a', 'b', 'c'));
  const large = (text: string): string[] => Array.from({ length: 3000 }, (_, at) => text + at);
  await fc.assert(
    fc.property(lines, lines, (before, after) => {
      const without = (other: string): string[] =>
        diffLines(before, after).flatMap(({ kind, text }) => (kind === other ? [] : text));
      expect([without('added'), without('removed')]).toEqual([before, after]);
    }),
    { examples: [[large('a'), large('b')]] },
  );
});

test.for([
  ['a', 'a', []],
  ['', 'a', ['+a']],
  ['a\nb\nc', 'x\nb\ny', ['-a', '+x', ' b', '-c', '+y']],
  ['1\n2\n3\n4\n5\n6', '1\n2\n3\n4\n5', ['…', ' 3', ' 4', ' 5', '-6']],
  ['{"a":1}', '{"a":2}', [' {', '-  "a": 1', '+  "a": 2', ' }']],
  ['{"a":1}', '{"a": 1}', ['-{"a":1}', '+{"a": 1}']],
  ['a', 'a\r', ['-a', '+a\\x0d']],
  ['k8s\0web\x01v1', 'k8s\0web\x01v2', [' k8s', ' \\x00web', '-\\x01v1', '+\\x01v2']],
] as const)('from %j to %j', ([before, after, expected]) => {
  expect(diffValues(Buffer.from(before), Buffer.from(after)).map(({ kind, text }) => SIGNS[kind] + text)).toEqual(
    expected,
  );
});
