import { expect, test, vi } from 'vitest';
import { indexOfToken, simpleToken, SimpleTokens } from '#core/auth/simple-tokens.ts';

const TTL_MS = 1000;

function tokensUpTo(tokensMax: number): SimpleTokens {
  return new SimpleTokens({ ttlMs: TTL_MS, tokensMax });
}

test('a simple token ends in its log index minus one, and parsing the token returns the log index', () => {
  expect(simpleToken('abc', 31)).toBe('abc.30');
  expect(indexOfToken('abc.30')).toBe(31);
});

test.each(['', 'abc', 'abc.', 'abc.x', 'abc.-1', 'abc.1.2', 'abc.99999999999999999999', 'abc.1 '])(
  '%j is not a valid token',
  (text) => expect(indexOfToken(text)).toBeUndefined(),
);

test('using a token extends its TTL, and the token expires after a full TTL without use', () => {
  const tokens = tokensUpTo(10);
  tokens.assign('a.1', 'u', 0);
  expect(tokens.use('a.1', 900)).toBe('u');
  expect(tokens.use('a.1', 1800)).toBe('u');
  expect(tokens.use('a.1', 2800)).toBeUndefined();
  expect(tokens.use('a.1', 2800)).toBeUndefined();
});

test('expired tokens are removed at the next login', () => {
  const tokens = tokensUpTo(10);
  for (let i = 0; i < 5; i++) tokens.assign(`a.${i}`, 'u', i);
  tokens.use('a.0', 500);
  tokens.assign('a.9', 'u', 1200);
  expect(tokens.size).toBe(2);
});

test('the least recently used token is evicted at the limit', () => {
  const tokens = tokensUpTo(2);
  tokens.assign('a.1', 'u', 0);
  tokens.assign('a.2', 'u', 1);
  tokens.use('a.1', 2);
  tokens.assign('a.3', 'u', 3);
  expect(['a.1', 'a.2', 'a.3'].map((token) => tokens.use(token, 4))).toEqual(['u', undefined, 'u']);
});

test('tokens can be invalidated per user or all at once', () => {
  const tokens = tokensUpTo(10);
  tokens.assign('a.1', 'u', 0);
  tokens.assign('a.2', 'v', 0);
  tokens.invalidateUser('u');
  expect(tokens.use('a.1', 1)).toBeUndefined();
  expect(tokens.use('a.2', 1)).toBe('v');
  tokens.clear();
  expect(tokens.use('a.2', 1)).toBeUndefined();
});

test('using a token leaves no deleted entry in a hash table, where it would slow the next lookup', () => {
  const tokens = tokensUpTo(10);
  for (const token of ['a.1', 'a.2']) tokens.assign(token, 'u', 0);
  const deletes = vi.spyOn(Map.prototype, 'delete');
  const users = [tokens.use('a.1', 1), tokens.use('a.2', 2)];
  const { length } = deletes.mock.calls;
  deletes.mockRestore();
  expect({ users, deletes: length }).toEqual({ users: ['u', 'u'], deletes: 0 });
});
