/** `quorate copy`, `restore --prefix` and `undo --rewind` on real servers, under authentication. */
import { cpSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import { Connection } from '#tools/cli/client/connection.ts';
import { connectionSettings } from '#tools/cli/client/options.ts';
import { withRenewals } from '#tools/cli/copy/lease-renewer.ts';
import { LiveCluster } from '#tools/cli/undo/live-cluster.ts';
import { AuthClient } from '../../support/auth-client.ts';
import { bucketsOf } from '../../support/database-contents.ts';
import { quorateOutput, runQuorate, type CommandResult } from '../../support/run-subcommand.ts';
import { describeTargets, Target } from '../../support/target.ts';
import { campaignSeed } from '../../support/test-length.ts';
import { bytes, text, under } from '../../support/values.ts';
import { BackupDestination } from '../backup/backup-destination.ts';

const TENANTS = ['/t/a/', '/t/a2/', '/t/b/'];
const SEED = campaignSeed('restore of a prefix', 1_112_001);

let backup: BackupDestination;
let source: Target;
let root: string[];
let snapshot: string;
/** The store after each third of a random history. Every value is unique. */
const states: { revision: bigint; keys: Map<string, [value: string, lease: bigint]> }[] = [];
const written: string[] = [];

async function contents({ client }: Target, prefix: string): Promise<Map<string, [string, bigint]>> {
  const { kvs } = await client.range(under(prefix));
  return new Map(kvs.map(({ key, value, lease }) => [text(key).slice(prefix.length), [text(value), lease]]));
}

function expected(state: number, prefix: string): Map<string, [string, bigint]> {
  const entries = [...states[state]!.keys].filter(([key]) => key.startsWith(prefix));
  return new Map(entries.map(([key, rest]) => [key.slice(prefix.length), rest]));
}

const values = (keys: Map<string, [string, bigint]>): Map<string, [string, boolean]> =>
  new Map([...keys].map(([key, [value, lease]]) => [key, [value, lease !== 0n]]));
const copy = (...args: string[]): Promise<CommandResult> => runQuorate('copy', ...root, ...args);

async function writeHistory(): Promise<void> {
  const random = new SeededRandom(SEED);
  const { client } = source;
  const keys = new Map<string, [string, bigint]>();
  for (const ID of [1n, 2n, 3n]) await client.leaseGrant({ ID, TTL: 3600 });
  for (let i = 1; i <= 450; i++) {
    const tenant = random.below(TENANTS.length);
    const key = `${TENANTS[tenant]}${random.below(30)}`;
    const [value, lease] = [`<value ${i}>`, random.below(4) === 0 ? BigInt(tenant + 1) : 0n];
    const isDelete = random.below(4) === 0;
    const { revision } = (await (isDelete ? client.deleteRange({ key }) : client.put({ key, value, lease }))).header;
    if (isDelete) keys.delete(key);
    else keys.set(key, [value, lease]);
    written.push(value);
    if (i % 150 === 0) states.push({ revision, keys: new Map(keys) });
    if (i === 200) await client.compact({ revision });
  }
}

beforeAll(async () => {
  backup = await BackupDestination.make();
  source = await Target.start('quorate', { flags: [`--backup-to=${backup.url}`, '--bcrypt-cost=4'] });
  await backup.untilHolds(1);
  await writeHistory();
  const auth = new AuthClient(source.client);
  await auth.addUser('tenant-user', 'secret');
  await auth.give(
    'tenant-user',
    'tenant-role',
    ...['/t/a/', '/own/'].map((prefix) => ({ permType: 'READWRITE' as const, ...under(prefix) })),
  );
  await auth.enableWithRoot('secret');
  source.client.metadata = (await auth.login('root', 'secret')).options.metadata ?? {};
  root = [`--endpoints=${source.server.endpoint}`, '--dial-timeout=30s', '--user=root:secret'];
  await backup.untilHolds((await source.client.put({ key: 'last' })).header.revision);
  snapshot = join(backup.dir, 'snapshot.db');
  await quorateOutput('snapshot', 'save', snapshot, ...root);
});

afterAll(async () => {
  await source.stop();
  await backup.remove();
});

test.each([0, 1, 2])(
  "restore --prefix holds the model's keys at state %i, and no byte of anything else",
  async (state) => {
    const prefix = TENANTS[state]!;
    const dataDir = await backup.restore(`--prefix=${prefix}`, `--at-revision=${states[state]!.revision}`);
    const file = join(dataDir, 'member/snap/db');
    const [stored, kept] = [readFileSync(file, 'latin1'), [...expected(state, prefix).values()]];
    expect(new Set(written.filter((value) => stored.includes(value)))).toEqual(new Set(kept.map(([value]) => value)));
    expect(stored).not.toContain('tenant-user');
    expect(Object.keys(bucketsOf(file)['lease'] ?? {})).toHaveLength(kept.some(([, lease]) => lease !== 0n) ? 1 : 0);
    const restored = await Target.start('quorate', { dataDir });
    try {
      expect(await contents(restored, prefix)).toEqual(expected(state, prefix));
      expect((await restored.client.put({ key: 'next' })).header.revision).toBe(2_000_000_001n);
      const verified = await copy('--verify', `--prefix=${prefix}`, `--dest-endpoints=${restored.server.endpoint}`);
      expect(verified.exitCode, verified.error).toBe(state === 2 ? 0 : 1);
    } finally {
      await restored.stop();
    }
  },
);

test('a store with one prefix takes a move, tells old watchers to list again, and replaces no history of its source', async () => {
  const dataDir = join(backup.dir, 'part');
  await quorateOutput('snapshot', 'restore', snapshot, '--prefix=/t/b/', `--data-dir=${dataDir}`);
  const shared = await BackupDestination.make();
  cpSync(join(backup.dir, 'backup'), join(shared.dir, 'backup'), { recursive: true });
  const part = await Target.start('quorate', { dataDir, flags: [`--backup-to=${shared.url}`] });
  try {
    const moved = await copy('--move', '--prefix=/t/a/', `--dest-endpoints=${part.server.endpoint}`);
    expect(moved).toMatchObject({ exitCode: 0, error: '' });
    for (const prefix of ['/t/a/', '/t/b/']) expect(await contents(part, prefix)).toEqual(expected(2, prefix));
    await expect(part.client.range({ ...under('/t/b/'), revision: states[2]!.revision })).rejects.toThrow('compacted');
    const restore = (): Promise<string> => shared.restore().then(() => 'one history', String);
    await expect.poll(restore).toContain('--generation');
  } finally {
    await part.stop();
    await shared.remove();
  }
});

test('a clone reads the cluster, the backup at a compacted revision, and a snapshot', async () => {
  const at = `--at-revision=${states[0]!.revision}`;
  expect((await copy('--clone', '--prefix=/t/a/', '--dest-prefix=/none/', at)).error).toMatch(/compacted.*--from/);
  for (const [to, state, ...args] of [
    ['/own/', 2, '--user=tenant-user:secret'],
    ['/backup/', 0, `--from=${backup.url}`, at],
    ['/snapshot/', 2, `--from=${snapshot}`],
  ] as const) {
    expect(await copy('--clone', '--prefix=/t/a/', `--dest-prefix=${to}`, ...args)).toMatchObject({
      exitCode: 0,
      error: '',
    });
    const cloned = await contents(source, to);
    expect(values(cloned)).toEqual(values(expected(state, '/t/a/')));
    expect([...cloned.values()].map(([, lease]) => lease)).not.toContain(1n);
  }
  const moved = await copy('--move', '--prefix=/t/a/', '--dest-prefix=/moved/', `--from=${backup.url}`);
  expect(moved).toMatchObject({ exitCode: 0, error: expect.stringContaining('does not show what its cluster wrote') });
  expect(await contents(source, '/moved/')).toEqual(expected(2, '/t/a/'));
});

test.each([
  ['copy --prefix=/t/a/ --dest-prefix=/x/', 'choose one of'],
  ['copy --move --prefix=/t/a --dest-prefix=/x/', 'also covers /t/a2/'],
  ['copy --move --prefix=/t/a/ --dest-prefix=/t/a/x/', 'overlap'],
  ['copy --move --prefix=/t/a/ --dest-prefix=/x/ --dest-endpoints=', 'is empty'],
  ['copy --move --prefix=/t/a/ --dest-prefix=/x/ --at-revision=5', 'newest state'],
  ['copy --clone --prefix=/t/a/ --dest-prefix=/x/ --at-time=1m', 'needs --from'],
  ['copy --clone --prefix=/t/typo/ --dest-prefix=/x/', 'has no keys'],
  ['copy --clone --prefix=/t/a/ --dest-prefix=/t/b/', 'not empty'],
  ['copy --clone --prefix=/t/b/ --dest-prefix=/own/x/ --user=tenant-user:secret', 'permission denied'],
  ['undo --rewind --prefix=/t/a --to-revision=5 --apply', 'also covers /t/a2/'],
  ['undo --rewind --prefix=/t/a/', '--rewind needs'],
])('%s is refused, and writes nothing', async (line, reason) => {
  const [command = '', ...args] = line.split(' ');
  const { revision } = (await source.client.range({ key: 'last' })).header;
  expect((await runQuorate(command, ...root, ...args)).error).toContain(reason);
  expect((await source.client.range({ key: 'last' })).header.revision).toBe(revision);
});

test('restore refuses a prefix without keys, --exact, and several members without a revision', async () => {
  const members = '--initial-cluster=default=http://localhost:2380,other=http://localhost:2381';
  await expect(backup.restore('--prefix=/t/a/', members)).rejects.toThrow('needs --at-revision');
  await backup.restore('--prefix=/t/a/', members, `--at-revision=${states[2]!.revision}`);
  await expect(backup.restore('--prefix=/t/typo/')).rejects.toThrow('no keys under /t/typo/');
  await expect(backup.restore('--prefix=/t/a/', '--exact')).rejects.toThrow('leave out --exact');
});

test('--verify misses a key as long as its lease is alive in the source', async () => {
  const { ID: lease } = await source.client.leaseGrant({ TTL: 3600 });
  await source.client.put({ key: '/leased/key', lease });
  const empty = await Target.start('quorate');
  try {
    const verified = await copy('--verify', '--prefix=/leased/', `--dest-endpoints=${empty.server.endpoint}`);
    expect(verified).toMatchObject({ exitCode: 1, error: expect.stringContaining('lacks /leased/key') });
  } finally {
    await empty.stop();
  }
});

test('--verify accepts another store with the same IDs, keys and revisions as --dest-endpoints', async () => {
  const twins: Target[] = [];
  try {
    for (const name of ['one', 'two']) {
      const dataDir = join(backup.dir, name);
      await quorateOutput('snapshot', 'restore', snapshot, '--prefix=/t/b/', `--data-dir=${dataDir}`);
      twins.push(await Target.start('quorate', { dataDir }));
    }
    const [one, two] = await Promise.all(twins.map(({ client }) => client.range(under('/t/b/'))));
    expect(one).toEqual(two);
    const [from, to] = twins.map(({ server }) => server.endpoint);
    const ends = [`--endpoints=${from}`, `--dest-endpoints=${to}`, '--dial-timeout=30s'];
    expect(await quorateOutput('copy', ...ends, '--verify', '--prefix=/t/b/')).toContain('equals');
  } finally {
    for (const twin of twins) await twin.stop();
  }
});

test('a rewind to a relative time names the revision, and restores it', async () => {
  await backup.untilHolds((await source.client.put({ key: '/r/kept', value: 'old' })).header.revision);
  const args = ['undo', ...root, `--from=${backup.url}`, '--prefix=/r/', '--rewind'];
  const markMs = Date.now();
  await sleep(3000);
  for (const key of ['/r/kept', '/r/newer']) await source.client.put({ key, value: 'new' });
  const plan = await quorateOutput(...args, `--to-time=${Date.now() - markMs}ms`);
  await quorateOutput(...args, '--apply', /(--to-revision=\d+) in place of --to-time/.exec(plan)?.[1] ?? '');
  expect(await contents(source, '/r/')).toEqual(new Map([['kept', ['old', 0n]]]));
});

test('a rewind that fails names the revision to which it can be taken back', async () => {
  const auth = new AuthClient(source.client);
  await auth.addUser('reader', 'secret');
  await auth.give('reader', 'reader-role', { permType: 'READ', ...under('/failed/') });
  const put = async (value: string) => (await source.client.put({ key: '/failed/key', value })).header.revision;
  const [old, latest] = [await put('old'), await put('new')];
  const reader = [`--endpoints=${source.server.endpoint}`, '--user=reader:secret'];
  const result = await runQuorate(
    'undo',
    ...reader,
    '--prefix=/failed/',
    '--rewind',
    `--to-revision=${old}`,
    '--apply',
  );
  expect(result.exitCode).toBe(1);
  expect(result.error).toContain(`To take the rewind back, rewind with --to-revision=${latest}.`);
});

describeTargets('copy', (target) => {
  test('refuses to move to a lower revision, and clones there', async () => {
    const args = ['--prefix=/t/a/', `--dest-endpoints=${target().server.endpoint}`];
    expect((await copy('--move', ...args)).error).toMatch(/silently get nothing.*Nothing was written/);
    expect(await copy('--clone', ...args)).toMatchObject({ exitCode: 0, error: '' });
    expect(values(await contents(target(), '/t/a/'))).toEqual(values(expected(2, '/t/a/')));
  });

  test.each([
    ['--verify', '/self/', 1],
    ['--clone', '/self/inner/', 1],
    ['--move', '/self/moved/', 1],
    ['--clone', '/beside/', 0],
  ])('%s to %s, with the source as --dest-endpoints, exits with %i', async (action, to, exitCode) => {
    const { client, server } = target();
    const { revision } = (await client.put({ key: '/self/key' })).header;
    const ends = [`--endpoints=${server.endpoint}`, `--dest-endpoints=${server.endpoint}`, '--dial-timeout=30s'];
    const result = await runQuorate('copy', ...ends, action, '--prefix=/self/', `--dest-prefix=${to}`);
    expect(result).toMatchObject({ exitCode, error: exitCode === 0 ? '' : expect.stringContaining('same store') });
    if (exitCode !== 0) expect((await client.range({ key: '/self/key' })).header.revision).toBe(revision);
  });

  test('moves more keys and bytes than a txn holds, with a lease', async () => {
    const { client, server } = target();
    const { ID: lease } = await client.leaseGrant({ TTL: 600 });
    for (let from = 0; from < 400; from += 100) {
      const puts = Array.from({ length: 100 }, (_, i) => ({
        key: `/big/${from + i}`,
        value: 'x'.repeat(i * from),
        lease,
      }));
      for (const half of [puts.slice(0, 70), puts.slice(70)])
        await client.txn({ success: half.map((request_put) => ({ request_put })) });
    }
    await quorateOutput(
      'copy',
      `--endpoints=${server.endpoint}`,
      '--dial-timeout=30s',
      '--move',
      '--prefix=/big/',
      '--dest-prefix=/to/',
    );
    expect(await contents(target(), '/to/')).toEqual(await contents(target(), '/big/'));
  });

  test('keeps a lease alive beyond its TTL', async () => {
    const connection = await Connection.open(
      connectionSettings({ endpoints: target().server.endpoint, 'dial-timeout': '30s' }),
    );
    const cluster = new LiveCluster(connection, bytes('any'));
    await withRenewals(cluster, async (keepAlive) => {
      const [renewed, control] = [await cluster.grantLease(0n, 5), await cluster.grantLease(0n, 6)];
      keepAlive(renewed, 5);
      await expect.poll(() => cluster.leaseTtl(control)).toBeUndefined();
      expect(await cluster.leaseTtl(renewed)).toBe(5);
    }).finally(() => connection.close());
  });
});
