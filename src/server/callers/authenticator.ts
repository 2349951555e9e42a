/**
 * Identifies callers from their credentials and checks their permissions. While auth is off, it only tests one flag.
 */
import { NOBODY, ROOT, type AuthInfo } from '#core/auth/auth-info.ts';
import type { AuthStore } from '#core/auth/auth-store.ts';
import { EtcdError, etcdError } from '#core/base/etcd-error.ts';
import type { KeyInterval } from '#core/auth/key-interval.ts';
import { authorizeRange } from '#core/apply/authorize.ts';
import type { RangeRequest } from '#core/gen/rpc.ts';
import type { UserUsage } from '#core/ports/usage-report.ts';
import { SELF, type Caller } from './caller.ts';
import type { Identity, TokenProvider } from './token-provider.ts';
import { UserTraffic } from './user-traffic.ts';

export interface AuthenticatorDeps {
  readonly store: AuthStore;
  readonly tokens: TokenProvider;
  /** Whether the common name of a verified certificate is a user's name (client-cert-auth). */
  readonly certificateNames: boolean;
  /** Users with this role may take snapshots. */
  readonly snapshotRole?: string | undefined;
  /** Whether a range that exceeds the user's permissions returns its readable parts instead of an error. */
  readonly partialRanges?: boolean;
}

export interface PermittedRange {
  readonly who: AuthInfo;
  /** The readable parts of the range, in key order. undefined: all of it. */
  readonly parts: readonly KeyInterval[] | undefined;
}

export class Authenticator {
  readonly traffic: UserTraffic;
  readonly #deps: AuthenticatorDeps;
  /** The users of the tokens that only this member knows. At most one token per user. */
  #localTokens: Map<string, string> | undefined;

  constructor(deps: AuthenticatorDeps) {
    this.#deps = deps;
    this.traffic = new UserTraffic(deps.store);
  }

  get enabled(): boolean {
    return this.#deps.store.enabled;
  }

  /** NOBODY without credentials, and while auth is off. Throws (or rejects with) InvalidAuthToken. A token wins over a certificate. */
  identify(caller: Caller): AuthInfo | Promise<AuthInfo> {
    const { store, tokens, certificateNames } = this.#deps;
    if (!store.enabled) return NOBODY;
    if (caller === SELF) return this.self();
    const { token, commonName } = caller;
    if (token !== undefined) {
      const username = this.#localTokens?.get(token);
      if (username !== undefined) return this.#accept(caller, { username, revision: store.revision });
      const found = tokens.identify(token, store.revision, caller);
      return found instanceof Promise ? found.then((who) => this.#accept(caller, who)) : this.#accept(caller, found);
    }
    if (certificateNames && commonName !== undefined)
      return this.#accept(caller, { username: commonName, revision: store.revision });
    return NOBODY;
  }

  #accept(caller: Caller, who: Identity): AuthInfo {
    if (who === undefined) throw etcdError('InvalidAuthToken');
    caller.identified?.(this.traffic.accountOf(who.username));
    return who;
  }

  /** For the log. Empty unless the credentials identify a user without a wait. */
  nameOf(caller: Caller): string {
    try {
      const who = this.identify(caller);
      if (!(who instanceof Promise)) return who.username;
      who.catch(() => {});
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
    }
    return '';
  }

  /** For entries that this server makes itself. */
  self(): AuthInfo {
    const { store } = this.#deps;
    return store.enabled ? { username: ROOT, revision: store.revision } : NOBODY;
  }

  /** Identifies the caller and runs `check` on it. Rejects with InvalidAuthToken, or with the error of `check`. */
  async permit(caller: Caller, check: (store: AuthStore, who: AuthInfo) => void): Promise<AuthInfo> {
    const { store } = this.#deps;
    if (!store.enabled) return NOBODY;
    const who = await this.identify(caller);
    check(store, who);
    return who;
  }

  /** Like permit(), and counts a read of the user. */
  permitRead(caller: Caller, check: (store: AuthStore, who: AuthInfo) => void): Promise<AuthInfo> {
    return this.permit(caller, (store, who) => {
      check(store, who);
      this.traffic.accountOf(who.username).reads++;
    });
  }

  /** Rejects with UserEmpty, UserNotFound, PermissionDenied or InvalidAuthToken. */
  async requireAdmin(caller: Caller): Promise<void> {
    if (this.enabled) await this.permit(caller, (store, who) => store.checkAdmin(who));
  }

  /**
   * Rejects like permit() if the caller may not read the range. With `partialRanges`, returns the readable parts
   * instead, if there are any.
   */
  async permitRange(caller: Caller, request: RangeRequest): Promise<PermittedRange> {
    let parts: PermittedRange['parts'];
    const who = await this.permitRead(caller, (store, user) => {
      if (this.#deps.partialRanges) parts = store.readableParts(user, request.key, request.rangeEnd);
      else authorizeRange(store, user, request);
    });
    return { who, parts };
  }

  /** Like requireAdmin(), but also admits users with the snapshot role. */
  async requireSnapshots(caller: Caller): Promise<void> {
    if (this.enabled) await this.permit(caller, (store, who) => store.checkAdmin(who, this.#deps.snapshotRole));
  }

  /** undefined unless `who` has the role root: a tenant must not learn the figures of others. */
  usersFor(who: AuthInfo, windowSeconds: number): UserUsage[] | undefined {
    return this.#deps.store.hasRole(who.username, ROOT) ? this.traffic.report(windowSeconds) : undefined;
  }

  maySaveSnapshots(username: string): boolean {
    const { store, snapshotRole = ROOT } = this.#deps;
    return store.hasRole(username, ROOT) || store.hasRole(username, snapshotRole);
  }

  /**
   * For a member that has left Raft. Its passwords may be outdated, so no other member must accept the token, as all
   * would accept a JWT. `fresh` is a random text.
   */
  localTokenFor(username: string, fresh: string): string {
    this.#localTokens ??= new Map();
    const [token = fresh] = this.#localTokens.entries().find(([, holder]) => holder === username) ?? [];
    this.#localTokens.set(token, username);
    return token;
  }

  /** Rejects with UserEmpty or InvalidAuthToken. */
  async requireUser(caller: Caller): Promise<void> {
    if (this.enabled) await this.permit(caller, (store, who) => store.checkUser(who));
  }

  /** Call after a read. Throws AuthOldRevision if the auth store has changed since the read was authorized. */
  checkFresh(who: AuthInfo): void {
    if (who.revision !== 0 && who.revision !== this.#deps.store.revision) throw etcdError('AuthOldRevision');
  }
}
