/** The Auth service. Every request goes through the Raft log, with passwords replaced by their bcrypt hashes. */
import type { AuthKind, AuthRequest } from '#core/apply/auth-command.ts';
import { composed } from '#core/apply/proposal.ts';
import type { Responses } from '#core/apply/applier.ts';
import type { AuthStore } from '#core/auth/auth-store.ts';
import { Code, EtcdError, etcdError, walDeleted } from '#core/base/etcd-error.ts';
import type {
  AuthenticateRequest,
  AuthenticateResponseInit,
  AuthUserAddRequest,
  AuthUserAddResponseInit,
  AuthUserChangePasswordRequest,
  AuthUserChangePasswordResponseInit,
} from '#core/gen/rpc.ts';
import type { Caller } from '../callers/caller.ts';
import type { Server, ServerCore } from '../core.ts';
import { LimitedLogger } from '../limited-logger.ts';
import { divergingPeer, type EtcdMixDeps } from '../peers/etcd-mix.ts';
import type { PasswordHasher } from '../callers/password-hasher.ts';
import type { TokenProvider } from '../callers/token-provider.ts';

/** User names are truncated to this length in the server's log. */
const NAME_CHARS_MAX = 64;

export interface AuthApiDeps extends Pick<Server, 'core' | 'authenticator' | 'disk' | 'logger'>, EtcdMixDeps {
  readonly store: AuthStore;
  readonly hasher: PasswordHasher;
  readonly tokens: TokenProvider;
  /** Returns cryptographically random letters. */
  readonly randomToken: () => string;
  readonly base64: (bytes: Uint8Array) => string;
}

export class AuthApi {
  readonly #core: ServerCore;
  readonly #deps: AuthApiDeps;
  readonly #refused: LimitedLogger;

  constructor(deps: AuthApiDeps) {
    this.#core = deps.core;
    this.#deps = deps;
    this.#refused = new LimitedLogger(deps.logger, () => deps.clock.monotonicMs());
  }

  /** Requests without a password in them. */
  submit<K extends Exclude<AuthKind, 'authEnable' | 'authenticate' | 'authUserAdd' | 'authUserChangePassword'>>(
    caller: Caller,
    kind: K,
    request: AuthRequest<K>,
  ): Promise<Responses[K]> {
    return this.#propose(caller, kind, request);
  }

  async enable(caller: Caller): Promise<Responses['authEnable']> {
    const divergence = this.#deps.store.enabled ? undefined : await divergingPeer(this.#deps);
    if (divergence !== undefined)
      throw new EtcdError(Code.FailedPrecondition, `cannot enable authentication: ${divergence}, or replace it`);
    return this.#propose(caller, 'authEnable', {});
  }

  async addUser(caller: Caller, request: AuthUserAddRequest): Promise<AuthUserAddResponseInit> {
    await this.#beforeHashing(caller);
    const { name, options, password } = request;
    const hashedPassword = options?.noPassword === true ? '' : await this.#hash(caller, password);
    return this.#propose(caller, 'authUserAdd', { name, options, password: '', hashedPassword });
  }

  async changePassword(
    caller: Caller,
    { name, password }: AuthUserChangePasswordRequest,
  ): Promise<AuthUserChangePasswordResponseInit> {
    await this.#beforeHashing(caller);
    const hashedPassword = password === '' ? '' : await this.#hash(caller, password);
    return this.#propose(caller, 'authUserChangePassword', { name, password: '', hashedPassword });
  }

  /** Rejects with AuthNotEnabled, AuthFailed or TooManyRequests. */
  async authenticate(caller: Caller, { name, password }: AuthenticateRequest): Promise<AuthenticateResponseInit> {
    const { store, tokens, disk } = this.#deps;
    if (disk.isWalDeleted && this.#core.isUnavailable) return this.#authenticateLocally(caller, name, password);
    await this.#core.linearizable();
    for (;;) {
      const { revision } = store;
      await this.#checkPassword(caller, name, password);
      const request = { name, password: '', simpleToken: tokens.newPrefix() };
      const { header, token } = await this.#propose(caller, 'authenticate', request);
      // Check the password again if the auth store changed before the entry was applied.
      if (store.revision === revision) return { header, token: await tokens.issue(name, revision, token ?? '') };
    }
  }

  /** A member that has left Raft serves only its snapshot, so it sends all other users to its peers. */
  async #authenticateLocally(caller: Caller, name: string, password: string): Promise<AuthenticateResponseInit> {
    const { authenticator, randomToken } = this.#deps;
    // The password comes first, so that a client without it does not learn the user's roles.
    await this.#checkPassword(caller, name, password);
    if (!authenticator.maySaveSnapshots(name)) throw walDeleted();
    return { token: authenticator.localTokenFor(name, randomToken()) };
  }

  async #checkPassword(caller: Caller, name: string, password: string): Promise<void> {
    const { store, hasher } = this.#deps;
    if (!store.enabled) throw etcdError('AuthNotEnabled');
    try {
      const credentials = store.credentialsOf(name);
      if (credentials === undefined) {
        await hasher.pretend(name, password, caller);
        throw etcdError('AuthFailed');
      }
      if (credentials.hasNoPassword) {
        const text = 'auth: authentication failed, password was given for no password user';
        throw new EtcdError(Code.Unknown, text);
      }
      if (!(await hasher.matches(name, password, credentials.passwordHash, caller))) throw etcdError('AuthFailed');
    } catch (error) {
      this.#refused.warn('refused a login', { user: name.slice(0, NAME_CHARS_MAX), error: String(error) });
      throw error;
    }
  }

  /**
   * Only an admin may make the server run bcrypt. The local auth state may be stale, so a rejection is checked again
   * after a linearizable read.
   */
  async #beforeHashing(caller: Caller): Promise<void> {
    const { authenticator } = this.#deps;
    try {
      await authenticator.requireAdmin(caller);
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      await this.#core.linearizable();
      await authenticator.requireAdmin(caller);
    }
  }

  async #hash(caller: Caller, password: string): Promise<string> {
    return this.#deps.base64(await this.#deps.hasher.hash(password, caller));
  }

  async #propose<K extends AuthKind>(caller: Caller, kind: K, request: AuthRequest<K>): Promise<Responses[K]> {
    return this.#core.propose(caller, composed<K>({ [kind]: request }));
  }
}
