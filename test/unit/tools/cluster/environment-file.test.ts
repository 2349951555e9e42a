/** The commands read backup.env as the member does, or refuse the line. */
import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { environmentText, parseEnvironment } from '#tools/cluster/environment-file.ts';

const ODD = "a\"b$c`d\\e 'f'\n#g";

test.each([
  ['A="s/3+=" \n', 's/3+='],
  ['A=s/3+= \t\n', 's/3+='],
  ['  A=s', 's'],
  ["\n# A=old\n\t\nA='a $b \\' \n\n", 'a $b \\'],
  ['A=old\nA=new\n', 'new'],
  ['A=\n', ''],
  ['A=a\\ b\\\nc\n', 'a bc'],
  ['A="a\\nb\\\nc"\n', 'a\\nbc'],
  ['A=http://user:p%40ss@[::1]:3128/#x,*.example\n', 'http://user:p%40ss@[::1]:3128/#x,*.example'],
  [environmentText({ A: ODD }), ODD],
])('%j is read as a shell reads it', (text, value) => {
  expect(parseEnvironment('backup.env', text)).toEqual({ A: value });
  expect(execFileSync('sh', ['-c', `${text}\nprintf %s "$A"`], { encoding: 'utf8' })).toBe(value);
});

test.each([
  ['export A=secret', 'begins with export'],
  ['A = secret', 'no space around the ='],
  ['A= secret', 'no space around the ='],
  ['A="secret" # new', 'a line of its own'],
  ['A=secret # new', 'a line of its own'],
  ['A=“secret”', 'typographic quotes'],
  ['A=secret\u00a0', 'no-break space'],
  ['A: secret', 'NAME="value"'],
  ['A="secret', 'single quotes'],
  ['A="secret$1"', 'single quotes'],
  ['A=secret words', 'single quotes'],
  ['A=~/secret', 'single quotes'],
])('%j is refused by its line number, without its value', (line, cause) => {
  const parse = (): unknown => parseEnvironment('backup.env', `B="1"\n\n${line}\nC="2"\n`);
  expect(parse).toThrow(/^cannot read line 3 of backup.env: (?!.*secret)/);
  expect(parse).toThrow(cause);
});
