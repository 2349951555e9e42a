/** Sends random requests of three users, and predicts from a model of the store what an audit must show for them. */
import { expect } from 'vitest';
import type { SeededRandom } from '#core/base/random.ts';
import type { ChangeRecord } from '#tools/cli/audit/report.ts';
import { AuthClient } from '../../support/auth-client.ts';
import { pick } from '../../support/pick.ts';
import { RpcError, type CallOptions, type RawClient } from '../../support/raw-client.ts';
import { until } from '../../support/until.ts';
import { under } from '../../support/values.ts';

export type Expected = Omit<ChangeRecord, 'time'>;

/** Occurs in every value and password. */
export const SECRET = 'top-secret';
const TENANTS = ['a', 'b'] as const;
const USERS = ['root', ...TENANTS] as const;
/** More keys than a member deletes in one step. */
const BULK_TXNS = 5;

export class AuditModel {
  readonly expected: Expected[] = [];
  revision = 1;
  /** Requests that were denied, failed or had no effect. */
  withoutEffect = 0;
  readonly #client: RawClient;
  readonly #random: SeededRandom;
  /** Each key's lease, or 0n. */
  readonly #keys = new Map<string, bigint>();
  readonly #sessions = new Map<string, AuthClient>();
  /** The tenants whose role has its permission. */
  readonly #permitted = new Set<string>();
  #guest: 'absent' | 'present' | 'with role' = 'absent';

  constructor(client: RawClient, random: SeededRandom) {
    this.#client = client;
    this.#random = random;
  }

  optionsOf(user: string): CallOptions {
    return this.#session(user).options;
  }

  async setUp(): Promise<void> {
    await this.#client.put({ key: '/open', value: SECRET });
    this.#wrote(null, [['/open', 0n]]);
    for (const name of USERS) {
      await this.#auth(null, 'UserAdd', { name, password: SECRET }, { action: 'user-added', targetUser: name });
      await this.#auth(null, 'RoleAdd', { name }, { action: 'role-added', role: name });
      const granted = { action: 'role-granted', targetUser: name, role: name } as const;
      await this.#auth(null, 'UserGrantRole', { user: name, role: name }, granted);
    }
    await this.#auth(null, 'AuthEnable', {}, { action: 'auth-enabled' });
    for (const name of USERS) this.#sessions.set(name, await this.#session(null).login(name, SECRET));
    // Every kind of change occurs, whatever the seed.
    for (const tenant of [...TENANTS, 'a', 'a']) await this.#togglePermission(tenant);
    for (let step = 0; step < 3; step++) await this.#changeGuest('root');
  }

  /** Includes an expiry, a compaction and a large deletion. */
  async run(steps: number): Promise<void> {
    for (let step = 0; step < steps; step++) {
      const user = pick(this.#random, USERS);
      const owner =
        user !== 'root' && pick(this.#random, [true, true, true, false]) ? user : pick(this.#random, TENANTS);
      const key = (): string => `/${owner}/${pick(this.#random, ['1', '10', '11', '2', '3'])}`;
      await pick(this.#random, [
        () => this.#put(user, key()),
        () => this.#put(user, key()),
        () => this.#delete(user, key()),
        () => this.#txn(user, key(), key(), `/${owner}/t`),
        () => this.#txn(user, key(), key(), `/${owner}/t`),
        () => this.#lease(user, [key(), key()], 'revoke'),
        () => this.#changeGuest(user),
        () => this.#togglePermission(owner, this.#permitted.has(owner) ? user : 'root'),
      ])();
    }
    await this.#lease('root', ['/a/brief'], 'expire');
    for (let txn = 0; txn < BULK_TXNS; txn++) {
      const keys = Array.from({ length: 120 }, (_, at) => `/b/bulk/${txn}/${at}`);
      await this.#client.txn({ success: keys.map((key) => ({ request_put: { key } })) }, this.optionsOf('root'));
      this.#wrote(
        'root',
        keys.map((key) => [key, 0n]),
      );
    }
    await this.#delete('root', '/b/bulk/');
    const { header } = await this.#client.compact({ revision: this.revision }, this.optionsOf('root'));
    expect(Number(header.revision)).toBe(this.revision);
  }

  async disableAuth(): Promise<void> {
    await this.#auth('root', 'AuthEnable', {}, 'no effect');
    await this.#auth('root', 'AuthDisable', {}, { action: 'auth-disabled' });
    await this.#client.put({ key: '/open', value: SECRET });
    this.#wrote(null, [['/open', 0n]]);
  }

  #session(user: string | null): AuthClient {
    return this.#sessions.get(user ?? '') ?? new AuthClient(this.#client);
  }

  #may(user: string, key: string): boolean {
    return user === 'root' || (this.#permitted.has(user) && key.startsWith(`/${user}/`));
  }

  /** Resolves to `succeeds`, once the server has agreed. */
  async #send(succeeds: boolean, request: Promise<unknown>): Promise<boolean> {
    if (succeeds) await request;
    else await expect(request).rejects.toBeInstanceOf(RpcError);
    if (!succeeds) this.withoutEffect++;
    return succeeds;
  }

  /** One revision. A lease of undefined deletes the key. */
  #wrote(user: string | null, writes: readonly [string, bigint | undefined][], more: Partial<Expected> = {}): void {
    const effective = writes.filter(([key, lease]) => lease !== undefined || this.#keys.has(key));
    if (effective.length === 0) this.withoutEffect++;
    else this.revision++;
    for (const [key, lease] of effective) {
      const action = lease === undefined ? 'deleted' : this.#keys.has(key) ? 'modified' : 'created';
      this.expected.push({ type: 'key', revision: this.revision, user, action, key, ...more });
      if (lease === undefined) this.#keys.delete(key);
      else this.#keys.set(key, lease);
    }
  }

  #deletions(isDeleted: (key: string, lease: bigint) => boolean): [string, undefined][] {
    const keys = [...this.#keys].filter(([key, lease]) => isDeleted(key, lease)).map(([key]) => key);
    return keys.sort().map((key) => [key, undefined]);
  }

  async #put(user: string, key: string, lease = 0n): Promise<void> {
    const request = this.#client.put({ key, value: SECRET, lease }, this.optionsOf(user));
    if (await this.#send(this.#may(user, key), request)) this.#wrote(user, [[key, lease]]);
  }

  async #delete(user: string, prefix: string): Promise<void> {
    const request = this.#client.deleteRange(under(prefix), this.optionsOf(user));
    if (await this.#send(this.#may(user, prefix), request))
      this.#wrote(
        user,
        this.#deletions((key) => key.startsWith(prefix)),
      );
  }

  /** If `absent` does not exist, writes two keys. Otherwise it deletes one of them, or does nothing. */
  async #txn(user: string, absent: string, first: string, second: string): Promise<void> {
    const deletes = pick(this.#random, [true, false]);
    const txn = {
      compare: [{ key: absent, target: 'VERSION', result: 'EQUAL', version: 0 } as const],
      success: [first, second].map((key) => ({ request_put: { key, value: SECRET } })),
      failure: deletes ? [{ request_delete_range: { key: second } }] : [],
    };
    if (!(await this.#send(this.#may(user, first), this.#client.txn(txn, this.optionsOf(user))))) return;
    if (this.#keys.has(absent)) this.#wrote(user, deletes ? [[second, undefined]] : []);
    else
      this.#wrote(user, [
        [first, 0n],
        [second, 0n],
      ]);
  }

  async #lease(user: string, keys: readonly string[], end: 'revoke' | 'expire'): Promise<void> {
    const options = this.optionsOf(user);
    const { ID } = await this.#client.leaseGrant({ TTL: end === 'expire' ? 2 : 600 }, options);
    // Under load, a short lease may be gone before its key is written.
    const isWritten = await this.#putAll(user, keys, ID, end === 'expire');
    if (!isWritten) return this.#lease(user, keys, end);
    if (end === 'revoke') await this.#client.leaseRevoke(ID, options);
    else await until('an expiry', async () => (await this.#client.range({ key: keys[0] ?? '' }, options)).count === 0n);
    const cause = user === 'root' ? 'expired or revoked' : 'revoked';
    this.#wrote(
      user,
      this.#deletions((_, lease) => lease === ID),
      { cause, lease: ID.toString(16) },
    );
  }

  async #putAll(user: string, keys: readonly string[], lease: bigint, mayExpire: boolean): Promise<boolean> {
    try {
      for (const key of keys) await this.#put(user, key, lease);
      return true;
    } catch (error) {
      if (mayExpire && String(error).includes('lease not found')) return false;
      throw error;
    }
  }

  async #auth(
    user: string | null,
    method: string,
    request: object,
    outcome: Omit<Expected, 'type' | 'revision' | 'user'> | 'fails' | 'no effect',
  ): Promise<boolean> {
    const succeeds = outcome !== 'fails' && (user === null || user === 'root');
    if (!(await this.#send(succeeds, this.#session(user).call(method, request))) || typeof outcome === 'string')
      return false;
    this.expected.push({ type: 'auth', revision: this.revision, user, ...outcome });
    return true;
  }

  async #togglePermission(role: string, user = 'root'): Promise<void> {
    const range = under(`/${role}/`);
    const shown = { role, key: `/${role}/`, rangeEnd: `/${role}0` };
    if (this.#permitted.has(role)) {
      const revoked = { action: 'permission-revoked', ...shown } as const;
      if (await this.#auth(user, 'RoleRevokePermission', { role, ...range }, revoked)) this.#permitted.delete(role);
      return;
    }
    const granted = { action: 'permission-granted', permission: 'READWRITE', ...shown } as const;
    await this.#auth(user, 'RoleGrantPermission', { name: role, perm: { permType: 'READWRITE', ...range } }, granted);
    this.#permitted.add(role);
  }

  async #changeGuest(user: string): Promise<void> {
    const [name, role, targetUser] = ['guest', 'spare', 'guest'];
    if (this.#guest === 'absent') {
      await this.#auth(user, 'UserDelete', { name }, 'fails');
      if (await this.#auth(user, 'UserAdd', { name, password: SECRET }, { action: 'user-added', targetUser }))
        this.#guest = 'present';
    } else if (this.#guest === 'present') {
      await this.#auth(
        user,
        'UserChangePassword',
        { name, password: SECRET },
        { action: 'password-changed', targetUser },
      );
      if (!(await this.#auth(user, 'RoleAdd', { name: role }, { action: 'role-added', role }))) return;
      await this.#auth(user, 'UserGrantRole', { user: name, role }, { action: 'role-granted', targetUser, role });
      await this.#auth(user, 'UserGrantRole', { user: name, role }, 'no effect');
      this.#guest = 'with role';
    } else if (await this.#auth(user, 'UserRevokeRole', { name, role }, { action: 'role-revoked', targetUser, role })) {
      await this.#auth(user, 'RoleDelete', { role }, { action: 'role-deleted', role });
      await this.#auth(user, 'UserDelete', { name }, { action: 'user-deleted', targetUser });
      this.#guest = 'absent';
    }
  }
}
