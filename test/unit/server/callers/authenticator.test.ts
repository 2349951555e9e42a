/** Identifying callers, including those whose token this member has not applied yet. */
import { describe, expect, test } from 'vitest';
import { AuthStore } from '#core/auth/auth-store.ts';
import { SimpleTokens } from '#core/auth/simple-tokens.ts';
import { Authenticator } from '#server/callers/authenticator.ts';
import { SELF, type Caller } from '#server/callers/caller.ts';
import { SimpleTokenProvider } from '#server/callers/token-provider.ts';

const WAIT_MS = 100;

/** A member whose clock and applied index the test controls. */
class Rig {
  readonly store = new AuthStore({ put: () => {}, delete: () => {}, rows: () => [] });
  readonly tokens = new SimpleTokens({ ttlMs: 1_000_000, tokensMax: 100_000 });
  readonly authenticator: Authenticator;
  nowMs = 0;
  appliedIndex = 10;
  #paused: (() => void)[] = [];

  constructor(certificateNames = true) {
    const provider = new SimpleTokenProvider({
      tokens: this.tokens,
      monotonicMs: () => this.nowMs,
      newPrefix: () => 'prefix',
      appliedIndex: () => this.appliedIndex,
      pause: () => new Promise((resolve) => void this.#paused.push(resolve)),
      waitMs: WAIT_MS,
    });
    this.authenticator = new Authenticator({ store: this.store, tokens: provider, certificateNames });
    this.store.addUser('root', new Uint8Array());
    this.store.grantRole('root', 'root');
    this.store.enable();
  }

  async advance(ms: number): Promise<void> {
    this.nowMs += ms;
    for (const resume of this.#paused.splice(0)) resume();
    await new Promise((resolve) => setImmediate(resolve));
  }
}

function caller(token?: string, commonName?: string): Caller {
  return { token, commonName, cancelled: false };
}

describe('a caller', () => {
  test('is anonymous while authentication is disabled, whatever credentials it presents', () => {
    const { authenticator, store } = new Rig();
    store.disable();
    for (const identity of [caller(), caller('x'), caller(undefined, 'root'), SELF]) {
      expect(authenticator.identify(identity)).toEqual({ username: '', revision: 0 });
    }
  });

  test('is identified by its token, otherwise by its certificate, and otherwise is anonymous', () => {
    const { authenticator, store, tokens } = new Rig();
    const { revision } = store;
    tokens.assign('a.3', 'u', 0);
    expect(authenticator.identify(caller('a.3', 'cn'))).toEqual({ username: 'u', revision });
    expect(authenticator.identify(caller(undefined, 'cn'))).toEqual({ username: 'cn', revision });
    expect(authenticator.identify(caller())).toEqual({ username: '', revision: 0 });
    expect(authenticator.identify(SELF)).toEqual({ username: 'root', revision });
    for (const token of ['', 'b.3', 'a.2', 'a']) {
      expect(() => authenticator.identify(caller(token, 'cn'))).toThrow('etcdserver: invalid auth token');
    }
    const without = new Rig(false);
    expect(without.authenticator.identify(caller(undefined, 'root'))).toEqual({ username: '', revision: 0 });
  });

  test('gets "revision of auth store is old" if the auth store changed since it was identified', () => {
    const { authenticator, store } = new Rig();
    const identity = { username: 'u', revision: store.revision };
    authenticator.checkFresh(identity);
    store.addRole('r');
    expect(() => authenticator.checkFresh(identity)).toThrow('etcdserver: revision of auth store is old');
    authenticator.checkFresh({ username: '', revision: 0 });
  });
});

describe('a token whose entry this member has not applied yet', () => {
  test('is accepted once the entry is applied', async () => {
    const rig = new Rig();
    const found = rig.authenticator.identify(caller('a.19'));
    expect(found).toBeInstanceOf(Promise);
    await rig.advance(10);
    rig.tokens.assign('a.19', 'u', rig.nowMs);
    rig.appliedIndex = 20;
    await rig.advance(10);
    expect(await found).toEqual({ username: 'u', revision: rig.store.revision });
  });

  test('is rejected after a timeout, or when the request is cancelled', async () => {
    const rig = new Rig();
    const late = Promise.resolve(rig.authenticator.identify(caller('a.19'))).catch(String);
    const gone = { token: 'a.19', commonName: undefined, cancelled: false };
    const left = Promise.resolve(rig.authenticator.identify(gone)).catch(String);
    gone.cancelled = true;
    await rig.advance(10);
    expect(await left).toContain('invalid auth token');
    await rig.advance(WAIT_MS);
    expect(await late).toContain('invalid auth token');
  });

  test('is refused with "too many requests" once 65,536 such tokens are waiting', async () => {
    const rig = new Rig();
    const waiting = Array.from({ length: 65_536 }, () => rig.authenticator.identify(caller('a.999')));
    for (const found of waiting) void Promise.resolve(found).catch(() => {});
    await expect(rig.authenticator.identify(caller('a.999'))).rejects.toThrow('too many requests');
  });
});
