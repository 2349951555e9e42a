import { expect, test } from 'vitest';
import { redactArguments } from '#member/frontend/debug-endpoints.ts';

test.each([
  ['--backup-to s3://id:SEC/RET@b/p', '--backup-to s3://***@b/p'],
  ['-restore-from=s3://b/p?endpoint=http://id:SECRET@h', '-restore-from=s3://b/p?endpoint=http://***@h'],
  ['--discovery-password SECRET --name a', '--discovery-password *** --name a'],
  ['--discovery-password=SECRET a', '--discovery-password=*** a'],
  ['--discovery-endpoints=https://id:SECRET@h', '--discovery-endpoints=https://***@h'],
])('the command line %s is redacted to %s', (line, served) => {
  expect(redactArguments(line.split(' ')).join(' ')).toBe(served);
});

test('arguments without credentials are unchanged', () => {
  const argv = ['/lib/@scope/quorate', '--name=a@b', '--initial-cluster', 'a=http://h:2380,b=http://i:2380'];
  expect(redactArguments(argv)).toEqual(argv);
});
