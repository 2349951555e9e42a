/**
 * Random changes to users, roles and permissions, and requests by those users, must have the same outcomes on etcd and
 * quorate.
 */
import { afterEach, describe, expect, test } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import { AuthClient, type Permission } from '../support/auth-client.ts';
import { ETCD, lacks } from '../support/needs.ts';
import { startQuorate } from '../support/quorate-process.ts';
import { RawClient, RpcError } from '../support/raw-client.ts';
import { etcdIsAtLeast, startEtcd } from '../support/real-etcd.ts';
import type { ServerProcess } from '../support/server-process.ts';
import { campaignSeed } from '../support/test-length.ts';

/** SEED and AUTH_OPS select a different run. */
const SEED = campaignSeed('differential auth', 1);
const RUNS = [SEED, SEED + 1];
const OPERATIONS = Number(process.env['AUTH_OPS'] ?? 400);
const USERS = ['u0', 'u1', 'u2', 'root'];
const ROLES = ['r0', 'r1', 'r2', 'root'];
const PASSWORDS = ['p0', 'p1'];
const KEYS = ['a', 'b', 'c', 'd', 'e', 'f'];
/**
 * Until its next backend commit, up to 100 ms later, etcd sometimes grants a permission that was revoked long ago. On
 * 3.5.30 this affects half of the runs of seed 1 with 3,000 operations, and none with this flag.
 */
const FAST_COMMIT_FLAG = '--backend-batch-interval=1ms';
const PERMISSIONS_MAX = 12;
const LEASES = [11, 12, 13];

/** One request: its service, method and user (undefined for an anonymous request). */
interface Step {
  readonly service: string;
  readonly method: string;
  readonly request: object;
  readonly as: string | undefined;
}

/** Whether a request has a range that ends before it begins, also in a txn. */
function hasInvertedRange(request: object): boolean {
  const { key = '', range_end: end = '' } = request as { key?: string; range_end?: string };
  if (KEYS.includes(end) && end <= key) return true;
  return Object.values(request).some((value) => typeof value === 'object' && hasInvertedRange(value as object));
}

class Generator {
  readonly #random: SeededRandom;
  /** An upper bound on each role's number of permissions. */
  readonly #granted = new Map<string, number>();

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
  }

  next(): Step {
    const kind = this.#random.below(100);
    const as = kind % 20 === 0 ? undefined : this.#pick(USERS);
    if (kind < 45) return { service: 'KV', ...this.#kv(), as };
    if (kind < 55) return { service: 'Lease', ...this.#lease(), as };
    // Mostly as root, so that the changes succeed.
    const administrator = this.#random.below(8) === 0 ? as : 'root';
    const step = { service: 'Auth', ...this.#admin(), as: administrator };
    return step.method === 'RoleGrantPermission' ? this.#within(step) : step;
  }

  /**
   * Go's sort is unstable above 12 elements, which leaves the order of permissions on one key undefined. A role is
   * therefore deleted before it has that many.
   */
  #within(step: Step): Step {
    const { name } = step.request as { name: string };
    const granted = (this.#granted.get(name) ?? 1) + 1;
    this.#granted.set(name, granted > PERMISSIONS_MAX ? 0 : granted);
    return granted > PERMISSIONS_MAX ? { ...step, method: 'RoleDelete', request: { role: name }, as: 'root' } : step;
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#random.below(items.length)] as T;
  }

  #end(): string {
    return this.#pick(['', '', '\0', ...KEYS]);
  }

  #put(): object {
    const lease = this.#random.below(3) === 0 ? this.#pick(LEASES) : 0;
    return { key: this.#pick(KEYS), value: 'v', lease, prev_kv: this.#random.below(3) === 0 };
  }

  #kv(): { method: string; request: object } {
    const range = { key: this.#pick(KEYS), range_end: this.#end() };
    const prev_kv = this.#random.below(3) === 0;
    switch (this.#random.below(4)) {
      case 0:
        return { method: 'Range', request: { ...range, serializable: this.#random.below(3) === 0 } };
      case 1:
        return { method: 'Put', request: this.#put() };
      case 2:
        return { method: 'DeleteRange', request: { ...range, prev_kv } };
      default:
        return { method: 'Txn', request: this.#txn(range, prev_kv) };
    }
  }

  #txn(range: object, prev_kv: boolean): object {
    const nested = { success: [{ request_delete_range: { ...range, prev_kv } }] };
    const ops = [{ request_range: range }, { request_put: this.#put() }, { request_txn: nested }];
    const compare = this.#random.below(2) === 0 ? [] : [{ key: this.#pick(KEYS), range_end: this.#end() }];
    return { compare, success: [this.#pick(ops)], failure: this.#random.below(2) === 0 ? [] : [this.#pick(ops)] };
  }

  #lease(): { method: string; request: object } {
    const ID = this.#pick(LEASES);
    switch (this.#random.below(4)) {
      case 0:
        return { method: 'LeaseGrant', request: { ID, TTL: 100_000 } };
      case 1:
        return { method: 'LeaseRevoke', request: { ID } };
      case 2:
        return { method: 'LeaseTimeToLive', request: { ID, keys: this.#random.below(2) === 0 } };
      default:
        return { method: 'LeaseLeases', request: {} };
    }
  }

  #admin(): { method: string; request: object } {
    const name = this.#pick(USERS);
    const role = this.#pick(ROLES);
    const password = this.#pick(PASSWORDS);
    const range = { key: this.#pick(KEYS), range_end: this.#end() };
    const perm = { permType: this.#pick(['READ', 'WRITE', 'READWRITE']), ...range };
    const all: [number, string, object][] = [
      [4, 'UserAdd', { name, password, options: { no_password: this.#random.below(6) === 0 } }],
      [1, 'UserDelete', { name }],
      [2, 'UserChangePassword', { name, password }],
      [5, 'UserGrantRole', { user: name, role: this.#random.below(4) === 0 ? role : this.#pick(['r0', 'r1', 'r2']) }],
      [2, 'UserRevokeRole', { name, role }],
      [1, 'UserGet', { name }],
      [1, 'UserList', {}],
      [2, 'RoleAdd', { name: role }],
      [1, 'RoleDelete', { role }],
      // RoleGet of root differs between etcd versions.
      [2, 'RoleGet', { role: role === 'root' ? 'r0' : role }],
      [1, 'RoleList', {}],
      [8, 'RoleGrantPermission', { name: role === 'root' ? 'r1' : role, perm }],
      [2, 'RoleRevokePermission', { role, ...range }],
      [1, 'AuthStatus', {}],
      [1, 'AuthEnable', {}],
    ];
    const deck = all.flatMap(([weight, method, request]) =>
      Array.from({ length: weight }, () => ({ method, request })),
    );
    return this.#pick(deck);
  }
}

/** One of the two servers, and its users' tokens. */
class Side {
  readonly server: ServerProcess;
  readonly #client: RawClient;
  readonly #tokens = new Map<string, string>();

  constructor(server: ServerProcess) {
    this.server = server;
    this.#client = new RawClient(server.endpoint);
  }

  async begin(): Promise<void> {
    const auth = new AuthClient(this.#client);
    await auth.addUser('root', 'p0');
    await auth.give('root', 'root');
    for (const i of [0, 1, 2]) {
      await auth.addUser(`u${i}`, 'p0');
      await auth.give(`u${i}`, `r${i}`, { permType: 'READWRITE', key: 'a', range_end: 'c' });
    }
    await auth.call('AuthEnable');
  }

  /** Returns the outcome as text, without the fields that always differ between servers. */
  async step({ service, method, request, as }: Step): Promise<string> {
    const token = as === undefined ? undefined : await this.#tokenOf(as);
    if (as !== undefined && token === undefined) return 'not logged in';
    const options = token === undefined ? {} : { metadata: { token } };
    const outcome = await shownOf(this.#client.unary(`etcdserverpb.${service}`, method, request, options));
    if (as !== undefined && outcome.includes('invalid auth token')) this.#tokens.delete(as);
    return outcome;
  }

  /** The permissions of all the user's roles, each as its type, key and range end. */
  async permissionsOf(name: string): Promise<string[][]> {
    const root = new AuthClient(this.#client, await this.#tokenOf('root'));
    const user = await root.call<{ roles: string[] }>('UserGet', { name }).catch(refused);
    const roles = (user?.roles ?? []).map((role) =>
      root.call<{ perm: Required<Permission>[] }>('RoleGet', { role }).catch(refused),
    );
    return (await Promise.all(roles))
      .flatMap((role) => role?.perm ?? [])
      .map(({ permType, key, range_end }) => [permType, ...[key, range_end].map((end) => Buffer.from(end).toString())]);
  }

  async hash(): Promise<string> {
    const token = await this.#tokenOf('root');
    const { hash, header } = await this.#client.hashKv(0, { metadata: { token: token ?? '' } });
    return `${hash} at ${header.revision}`;
  }

  async stop(): Promise<void> {
    this.#client.close();
    await this.server.stop();
  }

  /** Logs in with the user's current password. Undefined if no password works. */
  async #tokenOf(name: string): Promise<string | undefined> {
    for (const password of PASSWORDS) {
      if (this.#tokens.has(name)) break;
      const response = new AuthClient(this.#client).login(name, password);
      const token = await response.then(({ options }) => options.metadata?.['token'], refused);
      if (token !== undefined) this.#tokens.set(name, token);
    }
    return this.#tokens.get(name);
  }
}

function refused(error: unknown): undefined {
  if (!(error instanceof RpcError)) throw error;
}

async function shownOf(call: Promise<object>): Promise<string> {
  try {
    const { header, TTL, leases, ...rest } = (await call) as Record<string, unknown>;
    const ids = (leases as { ID: bigint }[] | undefined)?.map(({ ID }) => ID).sort((a, b) => Number(a - b));
    const shown = { revision: (header as { revision: bigint }).revision, found: TTL === undefined || TTL !== -1n, ids };
    return JSON.stringify({ ...shown, ...withoutHeaders(rest) }, (_, value: unknown) =>
      typeof value === 'bigint' ? String(value) : value,
    );
  } catch (error) {
    if (!(error instanceof RpcError)) throw error;
    return `${error.code} ${error.message}`;
  }
}

/** The keys of a lease are unordered. */
function withoutHeaders({ keys, ...rest }: Record<string, unknown>): object {
  const sorted = (keys as Uint8Array[] | undefined)?.map((key) => Buffer.from(key).toString('latin1')).sort();
  return { ...rest, keys: sorted };
}

/** etcd 3.7 changed the order of permissions on one key, which decides an inverted range. quorate keeps the earlier one. */
async function dependsOnVersion(etcd: Side, { service, request, as }: Step): Promise<boolean> {
  if (!etcdIsAtLeast('3.7') || service !== 'KV' || as === undefined || !hasInvertedRange(request)) return false;
  const byKey = Map.groupBy(await etcd.permissionsOf(as), ([, key]) => key);
  return [...byKey.values()].some((permissions) => new Set(permissions.map(([, , end]) => end)).size > 1);
}

describe.skipIf(lacks(ETCD))('random auth changes and requests', () => {
  let sides: Side[] = [];

  afterEach(async () => {
    await Promise.all(sides.map((side) => side.stop()));
    sides = [];
  });

  async function start(): Promise<[Side, Side]> {
    const flags = ['--bcrypt-cost=4'];
    const servers = await Promise.all([startEtcd({ flags: [...flags, FAST_COMMIT_FLAG] }), startQuorate({ flags })]);
    sides = servers.map((server) => new Side(server));
    await Promise.all(sides.map((side) => side.begin()));
    return sides as [Side, Side];
  }

  test('quorate decides an inverted range as etcd 3.5 and 3.6 do, and unlike 3.7', async () => {
    const [etcd, quorate] = await start();
    const grants = ['af', 'ae', 'b', 'd', 'f'].map(([key, range_end = '']): Step => {
      const request = { name: 'r1', perm: { permType: 'READ', key, range_end } };
      return { service: 'Auth', method: 'RoleGrantPermission', request, as: 'root' };
    });
    const isDenied = async (side: Side): Promise<boolean> => {
      await side.step({
        service: 'Auth',
        method: 'RoleRevokePermission',
        request: { role: 'r1', key: 'a', range_end: 'c' },
        as: 'root',
      });
      for (const step of grants) await side.step(step);
      await side.step({ service: 'Auth', method: 'UserGrantRole', request: { user: 'u1', role: 'r2' }, as: 'root' });
      const outcome = await side.step({
        service: 'KV',
        method: 'Range',
        request: { key: 'e', range_end: 'a' },
        as: 'u1',
      });
      return outcome === '7 etcdserver: permission denied';
    };
    expect(await isDenied(quorate)).toBe(true);
    expect(await isDenied(etcd)).toBe(!etcdIsAtLeast('3.7'));
  });

  test.each(RUNS)('have the same outcomes on etcd and quorate (seed %i)', { timeout: 600_000 }, async (seed) => {
    const [etcd, quorate] = await start();
    const generator = new Generator(seed);
    const seen = new Map<string, number>();
    for (let i = 0; i < OPERATIONS; i++) {
      const step = generator.next();
      if (await dependsOnVersion(etcd, step)) continue;
      const [expected, found] = await Promise.all([etcd.step(step), quorate.step(step)]);
      const context =
        found === expected ? '' : `${i} ${JSON.stringify([step, await etcd.permissionsOf(step.as ?? '')])}: `;
      expect(context + found).toBe(context + expected);
      const what = /^\d/.test(expected) ? expected : 'OK';
      seen.set(what, (seen.get(what) ?? 0) + 1);
    }
    expect(await quorate.hash()).toBe(await etcd.hash());
    // The run must have exercised both successes and denials.
    expect(seen.get('OK')).toBeGreaterThan(OPERATIONS / 4);
    expect(seen.get('7 etcdserver: permission denied')).toBeGreaterThan(OPERATIONS / 40);
  });
});
