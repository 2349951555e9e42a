/** `quorate audit` against a model, for a random history of three members with a leader change and two snapshots. */
import { randomBytes } from 'node:crypto';
import { cp, readdir, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { parseObjectName, type ObjectName } from '#adapters/backup/names.ts';
import { SeededRandom } from '#core/base/random.ts';
import { directoryAccess } from '#member/offline/offline-member.ts';
import type { ChangeRecord, Summary } from '#tools/cli/audit/report.ts';
import { http } from '../../support/http.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { runQuorate } from '../../support/run-subcommand.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { campaignSeed } from '../../support/test-length.ts';
import { until } from '../../support/until.ts';
import { AuditModel, SECRET, type Expected } from './audit-model.ts';
import { BackupDestination } from './backup-destination.ts';
import { flipBit } from './sole-member.ts';

const STEPS = 80;
/** An election during the first snapshot would begin a second generation, so the timeout is long. */
const FLAGS = ['--backup-interval=100ms', '--bcrypt-cost=4', '--election-timeout=5000', '--heartbeat-interval=500'];
const ends: (() => Promise<unknown>)[] = [];
let destination: BackupDestination;
let model: AuditModel;
/** A log object between the snapshots, and the second snapshot. */
let middle: Stored;
let second: Stored;
/** A time after the second snapshot, and the changes before it. */
let pause: { time: string; changes: number };
let memberLog: string;
let copies = 0;

type Stored = ObjectName & { readonly name: string };

async function objects(kind: ObjectName['kind']): Promise<Stored[]> {
  const names = (await readdir(join(destination.dir, 'backup'), { recursive: true })).sort();
  const parsed = names.map((name) => ({ ...parseObjectName(name), name }));
  return parsed.filter((each): each is Stored => 'kind' in each && each.kind === kind);
}

/** Copies the backup, and resolves to its directory. */
async function copy(): Promise<string> {
  const dir = join(destination.dir, `copy${++copies}`);
  await cp(join(destination.dir, 'backup'), dir, { recursive: true });
  return dir;
}

interface Audit {
  readonly exitCode: number;
  readonly error: string;
  readonly changes: readonly Expected[];
  readonly summary: Summary;
}

async function audit(...args: string[]): Promise<Audit> {
  const { exitCode, out, error } = await runQuorate('audit', `--from=${destination.url}`, '-w', 'json', ...args);
  expect(out, error).not.toBe('');
  const lines = out.split('\n').map((line) => JSON.parse(line) as ChangeRecord);
  const summary = lines.pop() as unknown as Summary;
  const changes = lines.map(({ time, ...change }) => {
    expect(Date.now() - Date.parse(time)).toBeLessThan(3_600_000);
    return change;
  });
  return { exitCode, error, summary, changes };
}

beforeAll(async () => {
  destination = await BackupDestination.make();
  ends.push(() => destination.remove());
  const cluster = await TestCluster.start(
    ['quorate', 'quorate', 'quorate'],
    [`--backup-to=${destination.url}`, ...FLAGS],
  );
  ends.push(() => cluster.stop());
  const first = await cluster.leader();
  const { client, server } = (await cluster.followers())[0]!;
  await destination.untilHolds(1);
  model = new AuditModel(client, new SeededRandom(campaignSeed('audit', 1_111_001)));
  await model.setUp();
  cluster.useToken(model.optionsOf('root').metadata?.['token']);
  await model.run(STEPS);

  await first.server.kill();
  await until('a new leader', async () => ![0n, first.id].includes((await client.status()).leader));
  const leader = await cluster.leader();
  await model.run(STEPS);
  await destination.untilHolds(model.revision);
  // A leader that misses an object writes a snapshot.
  middle = (await objects('log')).findLast(({ end }) => end.revision < model.revision - 10)!;
  const [path, aside] = [join(destination.dir, 'backup', middle.name), join(destination.dir, 'aside')];
  await rename(path, aside);
  await until('a second snapshot', async () => {
    await http(`${leader.server.clientUrl}/metrics?self-check=true`);
    return (await objects('snapshot')).length > 1;
  });
  await rename(aside, path);
  second = (await objects('snapshot'))[1]!;
  await sleep(5);
  pause = { time: new Date().toISOString(), changes: model.expected.length };
  await sleep(5);

  await model.run(STEPS);
  cluster.useToken(undefined);
  await model.disableAuth();
  await destination.untilHolds(model.revision);
  memberLog = server.logTail(100_000);
  await cluster.stop();
}, 240_000);

afterAll(async () => {
  for (const end of ends.reverse()) await end();
});

test('the audit equals the model, across a leader change and a snapshot, with one restore', async () => {
  const replays = vi.spyOn(directoryAccess, 'replayInPlace');
  const { exitCode, changes, summary } = await audit();
  expect(replays).toHaveBeenCalledTimes(1);
  replays.mockRestore();
  expect(changes).toEqual(model.expected);
  expect({ exitCode, ...summary }).toMatchObject({ exitCode: 0, through: { revision: model.revision }, missing: [] });
  expect(model.withoutEffect).toBeGreaterThan(STEPS / 2);
  expect(new Set(changes.map(({ action }) => action)).size).toBe(14);
  expect(new Set((await objects('log')).map(({ end }) => end.term)).size).toBeGreaterThan(1);
});

test('a period begins at the last snapshot before it, and reads no earlier object', async () => {
  const dir = await copy();
  const earlier = [...(await objects('log')), ...(await objects('snapshot'))].filter(
    ({ end }) => end.index < second.end.index,
  );
  for (const { name } of earlier) await flipBit(join(dir, name));
  const since = await audit(`--from=file://${dir}`, `--since=${pause.time}`);
  expect(since).toMatchObject({ exitCode: 0, error: '', summary: { after: { revision: second.end.revision } } });
  expect(since.changes).toEqual(model.expected.slice(pause.changes));
  expect((await audit(`--until=${pause.time}`)).changes).toEqual(model.expected.slice(0, pause.changes));
});

test.each<[string[], (change: Expected) => boolean]>([
  [['--from-revision=20', '--to-revision=60'], ({ revision }) => revision >= 20 && revision <= 60],
  [
    ['--by=a', '--by=b', '--action=deleted'],
    ({ user, action }) => (user === 'a' || user === 'b') && action === 'deleted',
  ],
  [['--only=auth', '--since=1h'], ({ type }) => type === 'auth'],
  [['--prefix=/b/', '--exclude=/b/bulk/'], ({ key = '' }) => key.startsWith('/b/') && !key.startsWith('/b/bulk/')],
  [['/a/1'], ({ key }) => key === '/a/1' || key === '/a/'],
])('%j selects what the model does', async (args, isSelected) => {
  const { exitCode, changes } = await audit(...args);
  expect(changes).toEqual(model.expected.filter(isSelected));
  expect([exitCode, changes.length > 0]).toEqual([0, true]);
});

test.each(['missing', 'damaged'])('a %s object fails the audit, which names exactly what it lacks', async (fault) => {
  const dir = await copy();
  await (fault === 'missing' ? rm(join(dir, middle.name)) : flipBit(join(dir, middle.name)));
  const before = (await objects('log')).find(({ end }) => middle.kind === 'log' && end.index === middle.first - 1)!;
  const [firstRevision, lastRevision] = [before.end.revision + 1, second.end.revision];
  const { exitCode, error, changes, summary } = await audit(`--from=file://${dir}`, '--only=keys');
  expect([exitCode, summary.missing]).toMatchObject([1, [{ firstRevision, lastRevision, cause: 'in a gap' }]]);
  expect(error).toContain(`lacks revisions ${firstRevision} to ${lastRevision}`);
  const isHeld = ({ type, revision }: Expected): boolean =>
    type === 'key' && (revision < firstRevision || revision > lastRevision);
  expect(changes).toEqual(model.expected.filter(isHeld));
  const outside = await audit(`--from=file://${dir}`, `--to-revision=${firstRevision - 2}`);
  expect(outside).toMatchObject({ exitCode: 0, summary: { missing: [] } });
});

test('a period that reaches beyond either end of the backup fails', async () => {
  const dir = await copy();
  await rm(join(dir, (await objects('snapshot'))[0]!.name));
  const from = `--from=file://${dir}`;
  expect((await audit(from, '--from-revision=7', `--to-revision=${model.revision + 3}`)).summary.missing).toMatchObject(
    [
      { firstRevision: 7, lastRevision: second.end.revision, cause: 'before the oldest snapshot' },
      { firstRevision: model.revision + 1, lastRevision: model.revision + 3, cause: 'after its end' },
    ],
  );
  expect((await audit(from, '--to-revision=9')).error).toContain('lacks revisions 2 to 9');
  expect((await audit(from)).exitCode).toBe(0);
});

test('a period long after the end of a stopped backup fails, and one soon after it warns', async () => {
  const recent = await audit('--since=1ms');
  expect(recent).toMatchObject({
    exitCode: 0,
    changes: [],
    error: expect.stringContaining('Warning: the backup ends at'),
  });
  const now = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 72 * 3_600_000);
  const late = await audit('--since=2h').finally(() => now.mockRestore());
  const missing = [{ firstRevision: model.revision + 1, lastRevision: null, cause: 'after its end' }];
  expect(late).toMatchObject({ exitCode: 1, changes: [], summary: { missing } });
  expect(late.error).toContain(`lacks any change from revision ${model.revision + 1} on`);
});

test('the table, `history` and the log name the user, and show no value and no password', async () => {
  const { out } = await runQuorate('audit', `--from=${destination.url}`);
  expect(out).toMatch(/^2 +20\S+Z +root +permission-granted +role a, READWRITE, prefix \/a\/$/m);
  expect(out).toMatch(/ root +expired or revoked +\/a\/brief$/m);
  const history = await runQuorate('history', '/a/1', `--from=${destination.url}`, '-w', 'json');
  const { versions } = JSON.parse(history.out) as { versions: Expected[] };
  const pairs = (all: readonly Expected[]): unknown[] => all.map(({ revision, user }) => [revision, user]);
  expect(pairs(versions)).toEqual(pairs(model.expected.filter(({ key }) => key === '/a/1')));

  const lines = memberLog.split('\n').filter((line) => line.includes('"caller":"auth"'));
  const logged = lines.map((line) => JSON.parse(line) as Record<string, string>);
  expect(logged.map((line) => [line['by'] ?? null, line['user-name'], line['role-name'], line['key']])).toEqual(
    model.expected
      .filter(({ type }) => type === 'auth')
      .map(({ user, targetUser, role, key }) => [user, targetUser, role, key]),
  );
  // A bcrypt hash, plain and in base64.
  for (const secret of [SECRET, '$2', 'JDJ']) expect(out + history.out + memberLog).not.toContain(secret);
});

test('the audit continues into the generation that a new key begins', { timeout: 120_000 }, async () => {
  const own = await BackupDestination.make();
  ends.push(() => own.remove());
  const keyFile = join(own.dir, 'key');
  await writeFile(keyFile, randomBytes(32).toString('hex'), { mode: 0o600 });
  const server = await startQuorate({ flags: [`--backup-to=${own.url}`, ...FLAGS] });
  ends.push(() => server.stop());
  const writeAndStop = async (key: string, generations: number): Promise<void> => {
    await until(
      'a snapshot',
      async () =>
        (await readdir(own.dir, { recursive: true })).filter(
          (name) => parseObjectName(name.replace('backup/', ''))?.kind === 'snapshot',
        ).length === generations,
    );
    const client = new RawClient(server.endpoint);
    await client.put({ key });
    client.close();
    server.signal('SIGTERM');
    await server.exited();
  };
  await writeAndStop('plain', 1);
  await server.restart([`--backup-key-file=${keyFile}`]);
  await writeAndStop('line\nbreak', 2);
  const args = ['audit', `--from=${own.url}`, `--key-file=${keyFile}`];
  expect(await runQuorate(...args)).toMatchObject({
    exitCode: 1,
    out: '',
    error: expect.stringContaining('not encrypted'),
  });
  const { exitCode, out } = await runQuorate(...args, '--key-file=none');
  expect([exitCode, out]).toEqual([
    0,
    expect.stringMatching(/created +plain\n3 .* created +line\\x0abreak\n2 changes/),
  ]);
});

test.each([
  [['--by='], '--by is empty'],
  [['--since=yesterday'], 'invalid argument "yesterday" for --since'],
  [['--since=1m', '--until=1h'], '--since is later than --until'],
  [['--only=auth', '--action=deleted'], 'excludes every --action'],
  [[`--from=${import.meta.filename}`], 'needs a backup URL'],
])('%j is refused', async (args, text) => {
  const { exitCode, out, error } = await runQuorate('audit', `--from=${destination.url}`, ...args);
  expect([exitCode > 0, out, error]).toEqual([true, '', expect.stringContaining(text)]);
});
