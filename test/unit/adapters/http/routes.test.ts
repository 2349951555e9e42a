import { expect, test } from 'vitest';
import { cleanPath } from '#adapters/http/routes.ts';

test.each([
  ['/health', '/health'],
  ['/', '/'],
  ['//', '/'],
  ['', '/'],
  ['health', '/health'],
  ['//health', '/health'],
  ['/v3//kv/range', '/v3/kv/range'],
  ['/v3/', '/v3/'],
  ['/v3//', '/v3/'],
  ['/./health', '/health'],
  ['/a/../health', '/health'],
  ['/../../etc', '/etc'],
  ['/a/.', '/a'],
  ['/a/..', '/'],
  ['/a/...', '/a/...'],
  ['/.well-known/x', '/.well-known/x'],
  ['//evil.example/x', '/evil.example/x'],
])('cleans the path %j to %j', (path, expected) => {
  expect(cleanPath(path)).toBe(expected);
});
