import { afterEach, describe, expect, test } from 'vitest';
import { BcryptHasher, bcryptNow, type BcryptOptions } from '#adapters/platform/bcrypt-hasher.ts';
import { WAITER_BYTES } from '#server/callers/fair-semaphore.ts';

const COST = 4;
const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1');

const hashers: BcryptHasher[] = [];
function hasher(options: Partial<BcryptOptions> = {}): BcryptHasher {
  const made = new BcryptHasher({ cost: COST, threads: 1, ...options });
  hashers.push(made);
  return made;
}

afterEach(async () => {
  await Promise.all(hashers.splice(0).map((made) => made.stop()));
});

describe('bcrypt', () => {
  test("creates hashes in etcd's format, each with its own salt", async () => {
    const bcrypt = hasher();
    const [one, two] = await Promise.all([bcrypt.hash('secret'), bcrypt.hash('secret')]);
    expect(text(one)).toMatch(/^\$2a\$04\$[./A-Za-z0-9]{53}$/);
    expect(text(one)).not.toBe(text(two));
    expect(text(bcryptNow('secret', COST))).toMatch(/^\$2a\$04\$/);
    for (const hash of [one, two, bcryptNow('secret', COST)]) {
      expect(await bcrypt.matches('u', 'secret', hash)).toBe(true);
      expect(await bcrypt.matches('u', 'Secret', hash)).toBe(false);
    }
  });

  test("verifies hashes from Go's bcrypt, and the $2b$ variant", async () => {
    const bcrypt = hasher();
    const go = '$2a$10$XajjQvNhvvRt5GSeFk1xFeyqRrsxkhBkUiQeg0dt.wU1qD4aFDcga';
    expect(await bcrypt.matches('u', 'allmine', Buffer.from(go))).toBe(true);
    expect(await bcrypt.matches('u', 'allmines', Buffer.from(go))).toBe(false);
    const other = go.replace('$2a$', '$2b$');
    expect(await bcrypt.matches('u', 'allmine', Buffer.from(other))).toBe(true);
  });

  test.each(['', 'x', '$2a$04$', '$2a$99$......................', '$9z$04$'.padEnd(60, '.')])(
    'no password matches the invalid hash %j',
    async (hash) => expect(await hasher().matches('u', '', Buffer.from(hash))).toBe(false),
  );

  test('rejects passwords longer than 72 bytes', async () => {
    await expect(hasher().hash('x'.repeat(73))).rejects.toThrow('bcrypt: password length exceeds 72 bytes');
    await expect(hasher().hash('é'.repeat(37))).rejects.toThrow('bcrypt: password length exceeds 72 bytes');
    await hasher().hash('é'.repeat(36));
  });
});

describe('a burst of logins', () => {
  test('of 1,000 with the same user and password fits a queue of two, whether the password is right or wrong', async () => {
    const bcrypt = hasher({ waitingBytesMax: 2 * WAITER_BYTES });
    const hash = bcryptNow('secret', COST);
    for (const password of ['secret', 'wrong']) {
      const logins = Array.from({ length: 1000 }, () => bcrypt.matches('u', password, hash));
      expect(new Set(await Promise.all(logins)).size).toBe(1);
      expect(await bcrypt.matches('u', password, hash)).toBe(password === 'secret');
    }
  });

  test('with many passwords is queued, and does not delay a login on another connection', async () => {
    const bcrypt = hasher();
    const hash = bcryptNow('secret', COST);
    let checked = 0;
    const guesses = Array.from({ length: 300 }, (_, i) =>
      bcrypt.matches('u', `guess ${i}`, hash, { cancelled: false, connection: 'a' }).finally(() => checked++),
    );
    expect(await bcrypt.matches('u', 'secret', hash, { cancelled: false, connection: 'b' })).toBe(true);
    expect(checked).toBeLessThan(10);
    expect(new Set(await Promise.all(guesses))).toEqual(new Set([false]));
  });

  test('of different users gets "too many requests" once the queue reaches its memory limit', async () => {
    const bcrypt = hasher({ waitingBytesMax: 8 * WAITER_BYTES });
    const hash = bcryptNow('secret', COST);
    const results = await Promise.allSettled(Array.from({ length: 50 }, (_, i) => bcrypt.matches(`u${i}`, 'x', hash)));
    expect(results.filter(({ status }) => status === 'fulfilled')).toHaveLength(9);
    expect(results.at(-1)).toMatchObject({ reason: { message: 'etcdserver: too many requests' } });
  });

  test('rejects the queued logins of clients that have left, but serves another client that waits with the same password', async () => {
    const bcrypt = hasher();
    const hash = bcryptNow('secret', COST);
    const leaving = { cancelled: false };
    const results = Promise.allSettled([
      bcrypt.matches('running', 'secret', hash),
      bcrypt.matches('alone', 'secret', hash, leaving),
      bcrypt.matches('shared', 'secret', hash, leaving),
      bcrypt.matches('shared', 'secret', hash),
    ]);
    leaving.cancelled = true;
    expect((await results).map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'rejected', 'fulfilled']);
  });

  test('does not block the event loop', async () => {
    const bcrypt = hasher();
    const slow = bcrypt.matches('u', 'x', bcryptNow('y', 11));
    let ticks = 0;
    let isDone = false;
    const count = (): void => {
      ticks++;
      if (!isDone) setTimeout(count, 1);
    };
    count();
    await slow;
    isDone = true;
    expect(ticks).toBeGreaterThan(10);
  });

  test('a cached match is not used after a password change', async () => {
    const bcrypt = hasher();
    const before = bcryptNow('old', COST);
    expect(await bcrypt.matches('u', 'old', before)).toBe(true);
    expect(await bcrypt.matches('u', 'old', bcryptNow('new', COST))).toBe(false);
  });
});

test('the dummy password check for an unknown user resolves without a result', async () => {
  await expect(hasher().pretend('u', '')).resolves.toBeUndefined();
});

test('pending and later calls are rejected after stop()', async () => {
  const bcrypt = hasher();
  const waiting = Promise.allSettled([bcrypt.hash('a'), bcrypt.hash('b')]);
  await bcrypt.stop();
  for (const result of await waiting)
    expect(result).toMatchObject({ reason: { message: 'etcdserver: server stopped' } });
  await expect(bcrypt.hash('c')).rejects.toThrow('server stopped');
});
