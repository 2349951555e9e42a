/** Authorization with auth enabled: each request is sent anonymously, as a user, with an invalid token and as root. */
import { beforeEach, expect, it } from 'vitest';
import { AuthClient } from '../../support/auth-client.ts';
import { expectError, expectStatus, Status } from '../../support/expect-error.ts';
import { http } from '../../support/http.ts';
import type { CallOptions, RawClient } from '../../support/raw-client.ts';
import { RpcError } from '../../support/raw-client.ts';
import { describeTargets, type Target } from '../../support/target.ts';
import { OPEN_END, text } from '../../support/values.ts';

const FLAGS = { flags: ['--bcrypt-cost=4'] };

/** The test users. Permissions: read and write on own/, read only on read/, write only on write/. */
class Users {
  readonly target: Target;
  readonly anonymous: AuthClient;
  readonly root: AuthClient;
  readonly user: AuthClient;
  /** May read and write everything, and is not root. */
  readonly worker: AuthClient;

  private constructor(target: Target, root: AuthClient, user: AuthClient, worker: AuthClient) {
    this.target = target;
    this.anonymous = new AuthClient(target.client);
    this.root = root;
    this.user = user;
    this.worker = worker;
  }

  static async gather(target: Target): Promise<Users> {
    const anonymous = new AuthClient(target.client);
    await anonymous.addUser('root', 'toor');
    await anonymous.give('root', 'root');
    await anonymous.addUser('user', 'secret');
    await anonymous.give(
      'user',
      'role',
      { permType: 'READWRITE', key: 'own/', range_end: 'own0' },
      { permType: 'READ', key: 'read/', range_end: 'read0' },
      { permType: 'WRITE', key: 'write/', range_end: 'write0' },
    );
    await anonymous.addUser('worker', 'work');
    await anonymous.give('worker', 'all', { permType: 'READWRITE', key: '\0', range_end: OPEN_END });
    await anonymous.call('AuthEnable');
    const root = await anonymous.login('root', 'toor');
    return new Users(target, root, await anonymous.login('user', 'secret'), await anonymous.login('worker', 'work'));
  }

  get client(): RawClient {
    return this.target.client;
  }
}

type Call = (client: RawClient, options: CallOptions) => Promise<unknown>;

/** The call's error message, or 'OK'. */
async function outcome(call: Promise<unknown>): Promise<string> {
  try {
    await call;
    return 'OK';
  } catch (error) {
    if (!(error instanceof RpcError)) throw error;
    // Up to 3.5, some internal errors are returned unwrapped.
    return error.message.replace(/^(?:etcdserver|auth): /, '');
  }
}

const EMPTY_NAME = 'user name is empty';
const BAD_TOKEN = 'invalid auth token';
const DENIED = 'permission denied';

const put = (key: string, more: object = {}) => ({ request_put: { key, ...more } });
const unary =
  (service: string, method: string, request: object): Call =>
  (client, options) =>
    client.unary(`etcdserverpb.${service}`, method, request, options);

async function first<T>(stream: { next(): Promise<T>; cancel(): void }): Promise<T> {
  try {
    return await stream.next();
  } finally {
    stream.cancel();
  }
}

describeTargets(
  'with authentication on',
  (target) => {
    let users: Users;
    /** Leases with a key that the user may write, with a key that the user may not access, and without keys. */
    const leases = { own: 0n, alien: 0n, bare: 0n };

    beforeEach(async () => {
      if (users !== undefined) return;
      users = await Users.gather(target());
      const { client, root } = users;
      for (const name of ['own', 'alien', 'bare'] as const) {
        leases[name] = (await client.leaseGrant({ TTL: 600 }, root.options)).ID;
      }
      await client.put({ key: 'own/leased', lease: leases.own }, root.options);
      await client.put({ key: 'alien/leased', lease: leases.alien }, root.options);
    });

    const keepAlive =
      (id: () => bigint): Call =>
      (client, options) => {
        const stream = client.leaseKeepAlive(options);
        stream.send({ ID: id() });
        return first(stream);
      };

    /** Root-only calls. The last column is the result for root. */
    const administration: readonly (readonly [string, Call, string])[] = [
      ['Compact', (client, options) => client.compact({ revision: 1 }, options), 'OK'],
      ['Alarm (DEACTIVATE)', unary('Maintenance', 'Alarm', { action: 'DEACTIVATE', alarm: 'NOSPACE' }), 'OK'],
      ['Alarm (activating NONE)', unary('Maintenance', 'Alarm', { action: 'ACTIVATE', alarm: 'NONE' }), 'OK'],
      ['Hash', (client, options) => client.hash(options), 'OK'],
      ['HashKV', (client, options) => client.hashKv(0, options), 'OK'],
      ['Defragment', (client, options) => client.defragment(options), 'OK'],
      ['Snapshot', (client, options) => first(client.snapshot(options)), 'OK'],
      ['MoveLeader', (client, options) => client.moveLeader(5, options), 'bad leader transferee'],
      [
        'Downgrade',
        (client, options) => client.downgrade('VALIDATE', '1.2', options),
        'invalid downgrade target version',
      ],
      ['MemberAdd', unary('Cluster', 'MemberAdd', { peerURLs: ['http://127.0.0.1:1'], isLearner: true }), 'OK'],
      ['MemberRemove', unary('Cluster', 'MemberRemove', { ID: 5 }), 'member not found'],
      [
        'MemberUpdate',
        unary('Cluster', 'MemberUpdate', { ID: 5, peerURLs: ['http://127.0.0.1:2'] }),
        'member not found',
      ],
      ['MemberPromote', unary('Cluster', 'MemberPromote', { ID: 5 }), 'member not found'],
      ['AuthEnable', unary('Auth', 'AuthEnable', {}), 'OK'],
      ['UserAdd', unary('Auth', 'UserAdd', { name: '', password: 'x' }), EMPTY_NAME],
      ['UserDelete', unary('Auth', 'UserDelete', { name: 'none' }), 'user name not found'],
      [
        'UserChangePassword',
        unary('Auth', 'UserChangePassword', { name: 'none', password: 'x' }),
        'user name not found',
      ],
      ['UserGrantRole', unary('Auth', 'UserGrantRole', { user: 'none', role: 'role' }), 'user name not found'],
      ['UserRevokeRole', unary('Auth', 'UserRevokeRole', { name: 'none', role: 'role' }), 'user name not found'],
      ['UserList', unary('Auth', 'UserList', {}), 'OK'],
      ['UserGet of another user', unary('Auth', 'UserGet', { name: 'root' }), 'OK'],
      ['RoleAdd', unary('Auth', 'RoleAdd', { name: 'role' }), 'role name already exists'],
      ['RoleDelete', unary('Auth', 'RoleDelete', { role: 'none' }), 'role name not found'],
      ['RoleList', unary('Auth', 'RoleList', {}), 'OK'],
      ['RoleGet of a role that the caller lacks', unary('Auth', 'RoleGet', { role: 'root' }), 'OK'],
      ['RoleGrantPermission', unary('Auth', 'RoleGrantPermission', { name: 'role' }), 'permission not given'],
      [
        'RoleRevokePermission',
        unary('Auth', 'RoleRevokePermission', { role: 'role', key: 'none' }),
        'permission is not granted to the role',
      ],
    ];

    it.each(administration)('%s is refused for every caller except root', async (_, call, asRoot) => {
      const { client, anonymous, user, worker, root } = users;
      const stranger = { metadata: { token: 'made.1' } };
      expect(await outcome(call(client, anonymous.options))).toBe(EMPTY_NAME);
      expect(await outcome(call(client, stranger))).toBe(BAD_TOKEN);
      expect(await outcome(call(client, user.options))).toBe(DENIED);
      expect(await outcome(call(client, worker.options))).toBe(DENIED);
      expect(await outcome(call(client, root.options))).toBe(asRoot);
    });

    /** The last column is the result for the user, if it is not OK. */
    const forUsers: readonly (readonly [string, Call, string?])[] = [
      ['LeaseGrant', (client, options) => client.leaseGrant({ TTL: 60 }, options)],
      ['MemberList', (client, options) => client.memberList({}, options)],
      ['MemberList, linearizable', (client, options) => client.memberList({ linearizable: true }, options)],
      ['Alarm (GET)', unary('Maintenance', 'Alarm', { action: 'GET' })],
      [
        'LeaseRevoke of an unknown lease',
        (client, options) => client.leaseRevoke(5n, options),
        'requested lease not found',
      ],
      ['TimeToLive', (client, options) => client.leaseTimeToLive({ ID: leases.alien }, options)],
      ['TimeToLive of an unknown lease', (client, options) => client.leaseTimeToLive({ ID: 5n, keys: true }, options)],
      [
        'TimeToLive of a lease with permitted keys',
        (client, options) => client.leaseTimeToLive({ ID: leases.own, keys: true }, options),
      ],
      [
        'TimeToLive of a lease with forbidden keys',
        (client, options) => client.leaseTimeToLive({ ID: leases.alien, keys: true }, options),
        DENIED,
      ],
      ['KeepAlive of an unknown lease', keepAlive(() => 5n)],
      ['KeepAlive of a lease without keys', keepAlive(() => leases.bare)],
      ['KeepAlive of a lease with permitted keys', keepAlive(() => leases.own)],
      ['KeepAlive of a lease with forbidden keys', keepAlive(() => leases.alien), DENIED],
      [
        'LeaseRevoke of a lease with forbidden keys',
        (client, options) => client.leaseRevoke(leases.alien, options),
        DENIED,
      ],
      ['LeaseLeases while a lease has forbidden keys', (client, options) => client.leaseLeases(options), DENIED],
      ['UserGet of the caller', unary('Auth', 'UserGet', { name: 'user' })],
      ['UserGet of an unknown user', unary('Auth', 'UserGet', { name: 'none' }), DENIED],
      ["RoleGet of the caller's own role", unary('Auth', 'RoleGet', { role: 'role' })],
      ['RoleGet of an unknown role', unary('Auth', 'RoleGet', { role: 'none' }), DENIED],
    ];

    for (const [what, call, asUser = 'OK'] of forUsers) {
      it(`${what} requires a valid token, and returns "${asUser}" to a non-root user`, async () => {
        const { client, anonymous, user } = users;
        expect(await outcome(call(client, anonymous.options))).toBe(EMPTY_NAME);
        expect(await outcome(call(client, { metadata: { token: 'made' } }))).toBe(BAD_TOKEN);
        expect(await outcome(call(client, user.options))).toBe(asUser);
      });
    }

    it('AuthStatus needs no token since 3.7 and root before, and always rejects an invalid token', async () => {
      const { client, anonymous, user, root } = users;
      const ask = unary('Auth', 'AuthStatus', {});
      const isOpen = target().atLeast('3.7');
      expect(await outcome(ask(client, anonymous.options))).toBe(isOpen ? 'OK' : EMPTY_NAME);
      expect(await outcome(ask(client, user.options))).toBe(isOpen ? 'OK' : DENIED);
      expect(await outcome(ask(client, root.options))).toBe('OK');
      expect(await outcome(ask(client, { metadata: { token: 'made.1' } }))).toBe(BAD_TOKEN);
      const url = `${target().server.clientUrl}/v3/auth/status`;
      const { status, body } = await http(url, { method: 'POST', body: '{}' });
      expect(status).toBe(isOpen ? 200 : 400);
      if (isOpen) expect(JSON.parse(body)).toMatchObject({ enabled: true });
      const refused = await http(url, { method: 'POST', body: '{}', headers: { Authorization: 'made.1' } });
      expect(refused).toMatchObject({ status: 401, body: expect.stringContaining(BAD_TOKEN) });
    });

    it('Status is refused without a token; a non-root user may call it since 3.6, and only root before', async () => {
      const { client, anonymous, user, root } = users;
      expect(await outcome(client.status(anonymous.options))).toBe(EMPTY_NAME);
      expect(await outcome(client.status(user.options))).toBe(target().atLeast('3.6') ? 'OK' : DENIED);
      expect(await outcome(client.status(root.options))).toBe('OK');
    });

    const onKeys: readonly (readonly [string, Call, string?])[] = [
      ['a Range over exactly the permitted prefix', (c, o) => c.range({ key: 'own/', range_end: 'own0' }, o)],
      [
        'a Range that ends beyond the permitted prefix',
        (c, o) => c.range({ key: 'own/', range_end: 'own1' }, o),
        DENIED,
      ],
      [
        'an open-ended Range from the permitted prefix',
        (c, o) => c.range({ key: 'own/', range_end: OPEN_END }, o),
        DENIED,
      ],
      ['a serializable Range of a forbidden key', (c, o) => c.range({ key: 'alien/a', serializable: true }, o), DENIED],
      ['an empty Range inside the permitted prefix', (c, o) => c.range({ key: 'own/b', range_end: 'own/a' }, o)],
      [
        'an empty Range whose range_end is outside the permitted prefix',
        (c, o) => c.range({ key: 'own/b', range_end: 'a' }, o),
      ],
      [
        'an empty Range whose key is outside the permitted prefix',
        (c, o) => c.range({ key: 'z', range_end: 'own/a' }, o),
        DENIED,
      ],
      ['a Put of a write-only key', (c, o) => c.put({ key: 'write/a' }, o)],
      ['a Put with prev_kv of a write-only key', (c, o) => c.put({ key: 'write/a', prev_kv: true }, o), DENIED],
      ['a Put with ignore_value of a write-only key', (c, o) => c.put({ key: 'write/a', ignore_value: true }, o)],
      ['a Put on a lease with permitted keys', (c, o) => c.put({ key: 'own/a', lease: leases.own }, o)],
      ['a Put on a lease with forbidden keys', (c, o) => c.put({ key: 'own/a', lease: leases.alien }, o), DENIED],
      ['a DeleteRange of write-only keys', (c, o) => c.deleteRange({ key: 'write/', range_end: 'write0' }, o)],
      [
        'a DeleteRange with prev_kv of a write-only key',
        (c, o) => c.deleteRange({ key: 'write/a', prev_kv: true }, o),
        DENIED,
      ],
      ['a read-only Txn on a readable key', (c, o) => c.txn({ success: [{ request_range: { key: 'read/a' } }] }, o)],
      [
        'a read-only Txn on a forbidden key',
        (c, o) => c.txn({ success: [{ request_range: { key: 'alien/a' } }] }, o),
        DENIED,
      ],
      [
        'a read-only Txn that compares a forbidden key',
        (c, o) => c.txn({ compare: [{ key: 'alien/a' }], success: [{ request_range: { key: 'read/a' } }] }, o),
        DENIED,
      ],
      ['a Txn that puts a permitted key', (c, o) => c.txn({ success: [put('own/a')] }, o)],
      [
        'a Txn with a forbidden operation in the branch that is not taken',
        (c, o) => c.txn({ success: [put('own/a')], failure: [put('read/a')] }, o),
        DENIED,
      ],
      [
        'a Txn that puts a write-only key with prev_kv',
        (c, o) => c.txn({ success: [put('write/a', { prev_kv: true })] }, o),
        DENIED,
      ],
      [
        'a Txn that puts on a lease with forbidden keys',
        (c, o) => c.txn({ success: [put('own/a', { lease: leases.alien })] }, o),
        DENIED,
      ],
      [
        'a nested Txn that deletes a write-only key with prev_kv',
        (c, o) => {
          const success = [{ request_delete_range: { key: 'write/a', prev_kv: true } }];
          return c.txn({ success: [{ request_txn: { success } }] }, o);
        },
        DENIED,
      ],
      [
        'a nested Txn that compares a key without read permission',
        (c, o) => c.txn({ success: [{ request_txn: { compare: [{ key: 'alien/a' }], success: [put('own/a')] } }] }, o),
        DENIED,
      ],
    ];

    for (const [what, call, asUser = 'OK'] of onKeys) {
      it(`${what} returns "${asUser}" to a user with limited key permissions`, async () => {
        const { client, anonymous, user, worker } = users;
        expect(await outcome(call(client, anonymous.options))).toBe(EMPTY_NAME);
        expect(await outcome(call(client, user.options))).toBe(asUser);
        expect(await outcome(call(client, worker.options))).toBe('OK');
      });
    }

    it('an empty Txn is allowed without a token', async () => {
      expect(await outcome(users.client.txn({}, users.anonymous.options))).toBe('OK');
    });

    it('a refused watch reports the auth error in cancel_reason, and the stream stays open', async () => {
      const { client, user, anonymous } = users;
      const reasonFor = async (options: CallOptions): Promise<string> => {
        const stream = client.watch(options);
        stream.send({ create_request: { key: 'alien/a' } });
        return (await first(stream)).cancel_reason;
      };
      const reason = (code: string, message: string): string =>
        `rpc error: code = ${code} desc = etcdserver: ${message}`;
      expect(await reasonFor(anonymous.options)).toBe(reason('InvalidArgument', EMPTY_NAME));
      expect(await reasonFor({ metadata: { token: 'made.1' } })).toBe(reason('Unauthenticated', BAD_TOKEN));
      expect(await reasonFor(user.options)).toBe(reason('PermissionDenied', DENIED));
      const stream = client.watch(user.options);
      for (const key of ['alien/a', 'own/w', 'write/w']) stream.send({ create_request: { key } });
      expect((await stream.next()).watch_id).toBe(-1n);
      expect(await stream.next()).toMatchObject({ watch_id: 0n, canceled: false });
      expect((await stream.next()).watch_id).toBe(-1n);
      await client.put({ key: 'own/w', value: 'seen' }, user.options);
      expect((await stream.next()).events.map(({ kv }) => text(kv.value))).toEqual(['seen']);
      stream.cancel();
    });

    it('accepts a token in the `token` or `authorization` header, and prefers `token`', async () => {
      const { client, user } = users;
      const token = user.options.metadata?.['token'] ?? '';
      expect(token).toMatch(/^[a-zA-Z]{16}\.\d+$/);
      const range = (metadata: Record<string, string>): Promise<unknown> =>
        client.range({ key: 'own/a' }, { metadata });
      await range({ authorization: token });
      await range({ token, authorization: 'made.1' });
      await expectError(range({ token: 'made.1', authorization: token }), 'InvalidAuthToken');
      await expectError(range({ token: '' }), 'InvalidAuthToken');
      if (target().atLeast('3.6')) await range({ authorization: `Bearer ${token}` });
    });

    it('a request whose token names a future Raft index blocks until its deadline', async () => {
      const far = { metadata: { token: 'abcdefghijklmnop.999999' }, timeoutMs: 300 };
      const askedMs = performance.now();
      const error: unknown = await users.client.range({ key: 'own/a' }, far).catch((reason: unknown) => reason);
      expect(performance.now() - askedMs).toBeGreaterThan(250);
      // The client or the server may notice the deadline first. A server whose wait is cancelled reports an invalid
      // token.
      expect([Status.DeadlineExceeded, Status.Canceled, Status.Unauthenticated]).toContain((error as RpcError).code);
    });

    it('UserAdd refuses a password longer than 72 bytes before it validates the user name', async () => {
      const long = 'bcrypt: password length exceeds 72 bytes';
      await expectStatus(users.root.addUser('', 'x'.repeat(73)), Status.Unknown, long);
      await expectStatus(users.root.addUser('long', 'é'.repeat(37)), Status.Unknown, long);
      await users.root.addUser('long', 'é'.repeat(36));
      await users.anonymous.login('long', 'é'.repeat(36));
      await expectError(users.anonymous.login('long', 'é'.repeat(35)), 'AuthFailed');
    });

    it('a user created with an empty password can log in, but not after the password is changed to empty', async () => {
      await users.root.addUser('blank', '');
      await users.anonymous.login('blank', '');
      await expectError(users.anonymous.login('blank', 'x'), 'AuthFailed');
      await users.root.call('UserChangePassword', { name: 'blank', password: '' });
      await expectError(users.anonymous.login('blank', ''), 'AuthFailed');
    });

    it('granting and revoking permissions takes effect immediately for an existing token', async () => {
      const { client, root, anonymous } = users;
      await root.addUser('temp', 'x');
      await root.call('RoleAdd', { name: 'temp' });
      const temp = await anonymous.login('temp', 'x');
      const range = (): Promise<string> => outcome(client.range({ key: 'temp/a' }, temp.options));
      expect(await range()).toBe(DENIED);
      await root.call('UserGrantRole', { user: 'temp', role: 'temp' });
      expect(await range()).toBe(DENIED);
      await root.call('RoleGrantPermission', { name: 'temp', perm: { permType: 'READ', key: 'temp/a' } });
      expect(await range()).toBe('OK');
      await root.call('RoleRevokePermission', { role: 'temp', key: 'temp/a' });
      expect(await range()).toBe(DENIED);
      await root.call('RoleDelete', { role: 'temp' });
      expect((await root.call<{ roles: string[] }>('UserGet', { name: 'temp' })).roles).toEqual([]);
      await root.call('UserGrantRole', { user: 'temp', role: 'root' });
      expect(await range()).toBe('OK');
      await root.call('UserDelete', { name: 'temp' });
      expect(await range()).toBe(BAD_TOKEN);
    });

    it('allows a Range that spans adjacent permissions from several roles, but not one that spans a gap', async () => {
      const { client, root, anonymous } = users;
      await root.addUser('patch', 'x');
      const pieces = [
        ['patch-1', 'p1', 'p3'],
        ['patch-2', 'p3', 'p5'],
        ['patch-3', 'p6', 'p7'],
      ] as const;
      for (const [role, key, range_end] of pieces) await root.give('patch', role, { permType: 'READ', key, range_end });
      const { options } = await anonymous.login('patch', 'x');
      expect(await outcome(client.range({ key: 'p1', range_end: 'p5' }, options))).toBe('OK');
      expect(await outcome(client.range({ key: 'p2', range_end: 'p4' }, options))).toBe('OK');
      expect(await outcome(client.range({ key: 'p1', range_end: 'p6' }, options))).toBe(DENIED);
      expect(await outcome(client.range({ key: 'p1', range_end: 'p7' }, options))).toBe(DENIED);
    });
  },
  FLAGS,
);
