/** The platform dependencies of auth: bcrypt, random tokens and JWT keys. */
import { messageOf } from '#core/base/thrown.ts';
import { randomBytes } from 'node:crypto';
import type { AuthDeps } from '#core/apply/auth-command.ts';
import { must } from '#core/base/assert.ts';
import type { AuthStore } from '#core/auth/auth-store.ts';
import { SimpleTokens } from '#core/auth/simple-tokens.ts';
import type { AuthConfig, JwtConfig } from '#adapters/config/auth-config.ts';
import { readGivenFile } from '#adapters/platform/given-files.ts';
import { BcryptHasher, bcryptNow } from '#adapters/platform/bcrypt-hasher.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { PasswordHasher } from '#server/callers/password-hasher.ts';
import type { TokenProvider } from '#server/callers/token-provider.ts';

/** Limit on valid simple tokens. Each takes about 200 bytes. */
const SIMPLE_TOKENS_MAX = 250_000;
const PREFIX_LETTERS = 16;
const LETTERS = 'abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ';

export interface AuthPlatform {
  readonly hasher: PasswordHasher;
  readonly hashNow: (password: string) => Uint8Array;
  readonly newTokenPrefix: () => string;
  /** undefined: simple tokens are used. */
  readonly jwt: TokenProvider | undefined;
}

/** Rejects with a one-line Error if a JWT key cannot be used. */
export async function nodeAuthPlatform(config: AuthConfig, clock: Clock): Promise<AuthPlatform> {
  const { token, bcryptCost } = config;
  return {
    jwt: token.kind === 'jwt' ? await openJwt(token, clock) : undefined,
    hasher: new BcryptHasher({ cost: bcryptCost }),
    hashNow: (password) => bcryptNow(password, bcryptCost),
    newTokenPrefix: randomLetters,
  };
}

/** The auth dependencies of the applier. */
export function authParts(store: AuthStore, config: AuthConfig, platform: AuthPlatform): AuthDeps {
  const { token } = config;
  return {
    store,
    tokens: new SimpleTokens({ ttlMs: token.ttlMs, tokensMax: SIMPLE_TOKENS_MAX }),
    hashOf: (base64) => Buffer.from(base64, 'base64'),
    hashNow: platform.hashNow,
  };
}

/** Loads the JWT library only for a server that uses it. */
export async function openJwt(config: JwtConfig, clock: Clock, read: typeof readKey = readKey): Promise<TokenProvider> {
  const { JWT_METHODS, JwtTokens } = await import('#adapters/platform/jwt-tokens.ts');
  try {
    const method = must(
      JWT_METHODS.find((name) => name === config.method),
      'method of signing that the configuration allows',
    );
    return new JwtTokens({
      method,
      publicKey: read(config.publicKeyFile),
      privateKey: read(config.privateKeyFile),
      ttlMs: config.ttlMs,
      wallMs: () => clock.wallMs(),
    });
  } catch (error) {
    const problem = messageOf(error);
    throw new Error(`invalid value for flag --auth-token: ${problem}`, { cause: error });
  }
}

function readKey(file: string | undefined): Uint8Array | undefined {
  return file === undefined ? undefined : readGivenFile(file);
}

/** Uses rejection sampling, so that all letters are equally likely. */
function randomLetters(): string {
  let text = '';
  while (text.length < PREFIX_LETTERS) {
    for (const byte of randomBytes(PREFIX_LETTERS)) {
      if (byte < 4 * LETTERS.length && text.length < PREFIX_LETTERS) text += LETTERS[byte % LETTERS.length];
    }
  }
  return text;
}
