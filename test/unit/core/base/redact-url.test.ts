import { expect, test } from 'vitest';
import { redactUrl } from '#core/base/redact-url.ts';
import * as fc from '../../../support/fast-check.ts';

test.each([
  '',
  'file:///mnt/backup/team@prod',
  's3://bucket/team@prod',
  's3://bucket/prod?endpoint=https://s3.example:9000&region=eu-west-1&addressing=path',
  's3://bucket?endpoint=http://[::1]:9000/',
  'a=http://10.0.0.1:2380,b=http://10.0.0.2:2380',
])('%j has no secret and is unchanged', (url) => {
  expect(redactUrl(url)).toBe(url);
});

test.each([
  ['s3://id:SECRET@b/p', 's3://***@b/p'],
  ['s3://SECRET@b/p', 's3://***@b/p'],
  ['s3://id:SE/CR@ET@b/p', 's3://***@b/p'],
  ['s3://id:SE?CRET@b/p', 's3://***'],
  ['id:SECRET@b/p', '***@b/p'],
  ['--backup-to=s3://id:SECRET@b/p', '--backup-to=s3://***@b/p'],
  ['s3://b/p?region=r&secret_key=SECRET', 's3://b/p?region=r&secret_key=***'],
  ['s3://b/p?SECRET', 's3://b/p?***'],
  ['s3://b/p?region=r;key=SECRET', 's3://b/p?region=***'],
  ['s3://b/p#SECRET', 's3://b/p#***'],
  ['s3://b/p?endpoint=http://id:SE/CRET@h:9000', 's3://b/p?endpoint=http://***@h:9000'],
  ['s3://b/p?endpoint=http%3A%2F%2Fid%3ASECRET%40h', 's3://b/p?endpoint=http://***@h'],
  ['s3://b/p?endpoint=http://h?token=SECRET', 's3://b/p?endpoint=***'],
])('%s is redacted to %s', (url, redacted) => {
  expect(redactUrl(url)).toBe(redacted);
});

test('no part of a secret is left, whatever punctuation it contains', async () => {
  const punctuation = fc.string({ unit: fc.constantFrom('/', '+', '@', ':', '?', '#', '%', '&', ' '), maxLength: 4 });
  await fc.assert(
    fc.property(punctuation, (middle) => {
      const secret = `XX${middle}XX`;
      expect(redactUrl(`s3://id:${secret}@b/p?region=r`)).not.toContain('X');
      expect(redactUrl(`s3://b/p?secret_key=${secret}`)).not.toContain('X');
      expect(redactUrl(`s3://b/p?endpoint=http://id:${secret}@h`)).not.toContain('X');
    }),
    { numRuns: 2000 },
  );
});
