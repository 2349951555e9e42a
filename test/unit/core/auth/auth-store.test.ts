import { beforeEach, describe, expect, test } from 'vitest';
import { AuthStore, type AuthTable, type AuthTables } from '#core/auth/auth-store.ts';
import { NOBODY } from '#core/auth/auth-info.ts';
import { compareBytes } from '#core/base/bytes.ts';
import { decodeRole, decodeUser, PermissionType } from '#core/gen/authpb.ts';

const bytes = (text: string): Uint8Array => Buffer.from(text, 'latin1');
const HASH = bytes('$2a$10$hash');
const END = new Uint8Array(0);

class MemoryTables implements AuthTables {
  readonly tables = { auth: new Map<string, Uint8Array>(), authUsers: new Map(), authRoles: new Map() };

  put(table: AuthTable, key: Uint8Array, value: Uint8Array): void {
    this.tables[table].set(Buffer.from(key).toString('latin1'), value);
  }

  delete(table: AuthTable, key: Uint8Array): void {
    this.tables[table].delete(Buffer.from(key).toString('latin1'));
  }

  rows(table: AuthTable): { key: Uint8Array; value: Uint8Array }[] {
    const rows = [...this.tables[table]].map(([key, value]) => ({ key: bytes(key), value: value as Uint8Array }));
    return rows.sort((a, b) => compareBytes(a.key, b.key));
  }
}

let tables: MemoryTables;
let store: AuthStore;

beforeEach(() => {
  tables = new MemoryTables();
  store = new AuthStore(tables);
});

function enableAuth(): void {
  store.addUser('root', HASH);
  store.grantRole('root', 'root');
  store.enable();
}

describe('the auth store', () => {
  test('starts empty, disabled and at revision 1, without writing any row', () => {
    expect([store.enabled, store.revision, store.userNames(), store.roleNames()]).toEqual([false, 1, [], []]);
    expect(tables.rows('auth')).toEqual([]);
  });

  test("writes rows in etcd's encoding", () => {
    enableAuth();
    store.addRole('r');
    store.grantPermission('r', { permType: PermissionType.WRITE, key: bytes('k'), rangeEnd: bytes('l') });
    expect(tables.tables.auth.get('authEnabled')).toEqual(new Uint8Array([1]));
    expect(tables.tables.auth.get('authRevision')).toEqual(new Uint8Array([0, 0, 0, 0, 0, 0, 0, 5]));
    // Name, password, roles, and options that are present but empty.
    expect(Buffer.from(tables.tables.authUsers.get('root')).toString('latin1')).toBe(
      '\n\x04root\x12\x0b$2a$10$hash\x1a\x04root"\x00',
    );
    expect(Buffer.from(tables.tables.authRoles.get('r')).toString('latin1')).toBe(
      '\n\x01r\x12\x08\b\x01\x12\x01k\x1a\x01l',
    );
  });

  test('reads back what it wrote', () => {
    enableAuth();
    store.addUser('bare', undefined);
    store.addRole('r');
    store.grantPermission('r', { permType: PermissionType.READ, key: bytes('k'), rangeEnd: END });
    store.grantRole('bare', 'r');
    const again = new AuthStore(tables);
    expect([again.enabled, again.revision]).toEqual([true, store.revision]);
    expect(again.credentialsOf('bare')).toEqual({ passwordHash: END, hasNoPassword: true });
    expect(again.credentialsOf('root')).toEqual({ passwordHash: new Uint8Array(HASH), hasNoPassword: false });
    again.checkRead({ username: 'bare', revision: again.revision }, bytes('k'), END);
    expect(() => again.checkWrite({ username: 'bare', revision: again.revision }, bytes('k'), END)).toThrow('denied');
  });

  test('increments its revision once per change, but not for rejected or no-op requests', () => {
    enableAuth();
    const before = store.revision;
    store.enable();
    store.grantRole('root', 'root');
    expect(() => store.addUser('root', HASH)).toThrow('user name already exists');
    expect(() => store.deleteUser('nobody')).toThrow('user name not found');
    expect(store.revision).toBe(before);
    store.addRole('r');
    store.addUser('u', HASH);
    store.grantRole('u', 'r');
    expect(store.revision).toBe(before + 3);
    // One increment, although the role is also removed from its users.
    store.deleteRole('r');
    expect(store.rolesOf('u')).toEqual([]);
    expect(store.revision).toBe(before + 4);
    store.disable();
    store.disable();
    expect(store.revision).toBe(before + 5);
  });

  test('sorts names by UTF-8 bytes, including characters outside the BMP', () => {
    const names = ['b', 'a', '\u{1f600}', '\uffee', 'é'];
    for (const name of names) store.addUser(name, HASH);
    expect(store.userNames()).toEqual(['a', 'b', 'é', '\uffee', '\u{1f600}']);
  });

  test('changes a password, except for a user without one', () => {
    store.addUser('u', HASH);
    store.addUser('bare', undefined);
    store.changePassword('u', bytes('other'));
    store.changePassword('bare', bytes('other'));
    expect(store.credentialsOf('u')?.passwordHash).toEqual(bytes('other'));
    expect(store.credentialsOf('bare')?.passwordHash).toEqual(END);
  });

  test('replaces a permission that is granted again only if it is the first one for its key, as etcd does', () => {
    store.addRole('r');
    const grant = (permType: number, key: string, end: string): void =>
      store.grantPermission('r', { permType, key: bytes(key), rangeEnd: bytes(end) });
    grant(PermissionType.READ, 'b', 'd');
    grant(PermissionType.READ, 'b', 'c');
    grant(PermissionType.READ, 'a', '');
    grant(PermissionType.WRITE, 'b', 'd');
    // etcd checks only the first permission of the key, and otherwise adds a new one.
    grant(PermissionType.WRITE, 'b', 'c');
    const shown = store.permissionsOf('r').map(({ permType, key, rangeEnd }) => [permType, key, rangeEnd].join('/'));
    expect(shown).toEqual(['0/97/', '1/98/100', '0/98/99', '1/98/99']);
    expect(decodeRole(tables.tables.authRoles.get('r')).keyPermission).toHaveLength(4);
    store.revokePermission('r', bytes('b'), bytes('c'));
    expect(store.permissionsOf('r')).toHaveLength(2);
  });

  test('copies keys instead of retaining the request buffer', () => {
    store.addRole('r');
    const key = Buffer.from('k');
    store.grantPermission('r', { permType: PermissionType.READ, key, rangeEnd: END });
    key.fill(0);
    expect(store.permissionsOf('r')[0]?.key).toEqual(new Uint8Array([0x6b]));
  });

  test('does not add options to a stored user record that has none', () => {
    tables.put('authUsers', bytes('old'), bytes('\n\x03old\x12\x01x'));
    const again = new AuthStore(tables);
    again.grantRole('old', 'root');
    expect(decodeUser(tables.tables.authUsers.get('old')).options).toBeUndefined();
  });
});

describe('the auth store with a user who may read one key', () => {
  const contents = (of: AuthStore): unknown => ({
    state: [of.enabled, of.revision],
    users: of.userNames().map((name) => [name, of.rolesOf(name), of.credentialsOf(name)?.passwordHash.join()]),
    roles: of.roleNames().map((name) => [name, of.permissionsOf(name).length]),
  });
  const user = () => ({ username: 'u', revision: store.revision });

  beforeEach(() => {
    enableAuth();
    store.addUser('u', HASH);
    store.addRole('r');
    store.grantRole('u', 'r');
    store.grantPermission('r', { permType: PermissionType.READ, key: bytes('k'), rangeEnd: END });
  });

  test.each<[string, () => void]>([
    ['deleteUser', () => store.deleteUser('u')],
    ['changePassword', () => store.changePassword('u', bytes('other'))],
    ['revokeRole', () => store.revokeRole('u', 'r')],
    ['deleteRole', () => store.deleteRole('r')],
    ['revokePermission', () => store.revokePermission('r', bytes('k'), END)],
    ['disable', () => store.disable()],
  ])('%s is stored, and outdates the earlier revision', (_, change) => {
    const { revision } = store;
    const follower = new AuthStore(tables);
    change();
    expect(store.revision).toBe(revision + 1);
    follower.reload();
    expect(contents(follower)).toEqual(contents(store));
  });

  test('reload() forgets what the tables no longer hold', () => {
    for (const rows of Object.values(tables.tables)) rows.clear();
    store.reload();
    expect(contents(store)).toEqual({ state: [false, 1], users: [], roles: [] });
  });

  test('the version counts the enabling of auth', () => {
    store.disable();
    const { version } = store;
    store.enable();
    expect(store.version).toBeGreaterThan(version);
  });

  test('root cannot be locked out', () => {
    store.addRole('root');
    expect(() => store.deleteUser('root')).toThrow('invalid auth management');
    expect(() => store.deleteRole('root')).toThrow('invalid auth management');
    expect(() => store.revokeRole('root', 'root')).toThrow('invalid auth management');
    store.disable();
    store.revokeRole('root', 'root');
    expect(() => store.enable()).toThrow('root user does not have root role');
  });

  test('a permission for an empty range is refused', () => {
    const permission = { permType: PermissionType.READ, key: bytes('k'), rangeEnd: bytes('k') };
    expect(() => store.grantPermission('r', permission)).toThrow('invalid auth management');
  });

  test('the readable parts of a range exclude keys that the user may only write', () => {
    store.grantPermission('r', { permType: PermissionType.WRITE, key: bytes('w'), rangeEnd: END });
    expect(store.readableParts(user(), bytes('a'), bytes('l'))).toHaveLength(1);
    expect(() => store.readableParts(user(), bytes('l'), bytes('z'))).toThrow('permission denied');
  });

  test('a role can stand in for root only where the check names it', () => {
    expect(() => store.checkAdmin(user(), 'r')).not.toThrow();
    expect(() => store.checkAdmin(user(), 'other')).toThrow('permission denied');
  });
});

describe('permission checks', () => {
  const at = (username: string, revision = store.revision) => ({ username, revision });

  test('allow everything while auth is disabled', () => {
    store.checkRead(NOBODY, bytes('k'), END);
    store.checkWrite(NOBODY, bytes('k'), END);
    store.checkAdmin(NOBODY);
    store.checkUser(NOBODY);
  });

  test('check the user name, the auth revision, the user and the key ranges, in this order', () => {
    enableAuth();
    store.addUser('u', HASH);
    const read = (identity: { username: string; revision: number }) => () => store.checkRead(identity, bytes('k'), END);
    expect(read(NOBODY)).toThrow('etcdserver: user name is empty');
    expect(read(at('u', store.revision - 1))).toThrow('etcdserver: revision of auth store is old');
    expect(read(at('gone', store.revision - 1))).toThrow('etcdserver: revision of auth store is old');
    expect(read(at('gone'))).toThrow('etcdserver: permission denied');
    expect(read(at('u'))).toThrow('etcdserver: permission denied');
    // Another member's auth revision may be ahead of this one's.
    expect(read(at('root', store.revision + 1))).not.toThrow();
    expect(() => store.checkAdmin(at('root', 1))).not.toThrow();
    expect(() => store.checkAdmin(at('u'))).toThrow('etcdserver: permission denied');
    expect(() => store.checkAdmin(at('gone'))).toThrow('etcdserver: user name not found');
    expect(() => store.checkAdmin(NOBODY)).toThrow('etcdserver: user name is empty');
  });

  test('follow tables that a snapshot has replaced, after reload()', () => {
    enableAuth();
    store.addUser('u', HASH);
    store.addRole('r');
    store.grantRole('u', 'r');
    store.grantPermission('r', { permType: PermissionType.READ, key: bytes('k'), rangeEnd: END });
    const read = (): void => store.checkRead(at('u'), bytes('k'), END);
    expect(read).not.toThrow();
    new AuthStore(tables).revokePermission('r', bytes('k'), END);
    store.reload();
    expect(read).toThrow('permission denied');
  });

  test('reflect a permission change immediately', () => {
    enableAuth();
    store.addUser('u', HASH);
    store.addRole('r');
    store.grantRole('u', 'r');
    const mayRead = (): boolean => {
      try {
        store.checkRead(at('u'), bytes('k'), END);
        return true;
      } catch {
        return false;
      }
    };
    expect(mayRead()).toBe(false);
    store.grantPermission('r', { permType: PermissionType.READ, key: bytes('k'), rangeEnd: END });
    expect(mayRead()).toBe(true);
    store.grantPermission('r', { permType: PermissionType.WRITE, key: bytes('k'), rangeEnd: END });
    expect(mayRead()).toBe(false);
    store.grantRole('u', 'root');
    expect(mayRead()).toBe(true);
    store.deleteUser('u');
    expect(mayRead()).toBe(false);
  });
});
