/** `quorate undo` and `quorate history` with a continuous backup, after the live history has been compacted. */
import { randomBytes } from 'node:crypto';
import { cp, mkdir, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { freePort } from '../../support/free-port.ts';
import { storedObject } from '../../support/kubernetes-values.ts';
import { runQuorate, type CommandResult } from '../../support/run-subcommand.ts';
import { Target } from '../../support/target.ts';
import { text, under } from '../../support/values.ts';
import { BackupDestination } from './backup-destination.ts';
import { flipBit } from './sole-member.ts';

/** More than a slice of the replayed history holds. */
const KEYS = 1100;
/** Both servers advertise it, so that they have the same cluster ID. A sole member never dials it. */
const PEER_URL = `http://127.0.0.1:${await freePort()}`;
const PEER = [
  '--name=same',
  `--initial-advertise-peer-urls=${PEER_URL}`,
  `--initial-cluster=same=${PEER_URL}`,
  '--initial-cluster-token=same',
];

let keys: BackupDestination;
let destination: BackupDestination;
let own: Target;
let keyFlag: string;
let generation: string;
let before: number;
let beforeTime: string;

function undo(target: Target, ...args: string[]): Promise<CommandResult> {
  return runQuorate(
    'undo',
    `--endpoints=${target.server.endpoint}`,
    '--dial-timeout=30s',
    `--from=${destination.url}`,
    keyFlag,
    ...args,
  );
}

async function deleteAndCompact(): Promise<void> {
  await own.client.deleteRange(under('app/'));
  await own.client.compact({ revision: (await own.client.put({ key: 'later' })).header.revision });
}

async function countOf(target: Target): Promise<number> {
  return Number((await target.client.range({ ...under('app/'), count_only: true })).count);
}

beforeAll(async () => {
  keys = await BackupDestination.make();
  const keyFile = join(keys.dir, 'key');
  await writeFile(keyFile, randomBytes(32));
  await mkdir(join(keys.dir, 'tmp'));
  keyFlag = `--key-file=${keyFile}`;
  destination = await BackupDestination.make({ keyFlags: [keyFlag] });
  own = await Target.start('quorate', {
    flags: [...PEER, `--backup-to=${destination.url}`, `--backup-key-file=${keyFile}`],
  });
  await destination.untilHolds(1);
  await own.client.put({ key: 'witness', value: 'own' });
  for (let from = 0; from < KEYS; from += 100) {
    await own.client.txn({
      success: Array.from({ length: 100 }, (_, i) => ({ request_put: { key: `app/${from + i}`, value: 'first' } })),
    });
  }
  await own.client.txn({
    compare: [{ key: 'witness', target: 'VERSION', version: 9 }],
    success: [{ request_put: { key: 'app/0', value: 'never' } }],
  });
  before = Number((await own.client.put({ key: 'app/0', value: 'second' })).header.revision);
  await destination.untilHolds(before);
  beforeTime = new Date().toISOString();
  await sleep(5);
  await deleteAndCompact();
  await destination.untilHolds(before + 2);
  generation = `--generation=${(await destination.lines())[0]!.generation}`;
});

afterAll(async () => {
  await own.stop();
  await destination.remove();
  await keys.remove();
});

test('`undo` lists a compacted deletion and its time from the backup', async () => {
  const { out } = await undo(own);
  expect(out).toMatch(new RegExp(`^20\\S+Z +${KEYS} .* --prefix=app/ --to-revision=${before}$`, 'm'));
});

test('`history` reads the backup without a server, and omits a txn that failed', async () => {
  const { out } = await runQuorate('history', 'app/0', `--from=${destination.url}`, keyFlag);
  expect(out).toMatch(
    new RegExp(
      `DETAILS\\n3 +20\\S+ +- +created +1 +5 B\\n${before} +20\\S+ +- +modified +2 +6 B\\n${before + 1} +20\\S+ +- +deleted\\nSearched`,
    ),
  );
  expect((await runQuorate('history', 'app/0', `--from=${destination.url}`)).error).toContain('give its key file');
});

test.each(['revision', 'time', 'row'])(
  '`undo` restores keys from the backup to a %s, can be repeated, and leaves no temporary files',
  async (kind) => {
    const args = ['--prefix=app/', kind === 'time' ? `--to-time=${beforeTime}` : `--to-revision=${before}`, '--apply'];
    if (kind === 'row') args.push(`--deletion=${before + 1}`);
    vi.stubEnv('TMPDIR', join(keys.dir, 'tmp'));
    const results = [await undo(own, ...args), await undo(own, ...args)];
    vi.unstubAllEnvs();
    expect(results).toMatchObject([
      { exitCode: 0, error: '', out: expect.stringContaining(`revision ${before}, from backup generation`) },
      { exitCode: 0, out: expect.stringContaining(`Skipped ${KEYS}: already restored`) },
    ]);
    expect(await countOf(own)).toBe(KEYS);
    expect(text((await own.client.range({ key: 'app/0' })).kvs[0]!.value)).toBe('second');
    expect(await readdir(join(keys.dir, 'tmp'))).toEqual([]);
    await deleteAndCompact();
  },
);

test('`undo` restores a Kubernetes namespace whose termination spans several compactions', async () => {
  const [namespace, claim] = ['/t/namespaces/shop', '/t/persistentvolumeclaims/shop/data'];
  const object = { apiVersion: 'v1', kind: 'Thing', name: 'a' };
  const [active, terminating] = [storedObject(object), storedObject({ ...object, deletionSeconds: 1 })];
  for (const value of [active, terminating, terminating]) {
    for (const key of [namespace, claim])
      await own.client.compact({ revision: (await own.client.put({ key, value })).header.revision });
  }
  for (const key of [claim, namespace]) await own.client.deleteRange({ key });
  const row = /--etcd-prefix=\/t .*/.exec((await undo(own)).out)![0].split(' ');
  expect(await undo(own, ...row, '--apply')).toMatchObject({ exitCode: 0, error: '' });
  expect((await own.client.range(under('/t/'))).kvs.map(({ value }) => text(value))).toEqual(
    [active, active].map(text),
  );
});

test('`undo` refuses a damaged or incomplete backup instead of restoring an older state', async () => {
  const copy = join(keys.dir, 'copy');
  await destination.untilHolds((await own.client.status()).header.revision);
  await cp(join(destination.dir, 'backup'), copy, { recursive: true });
  const logs = (await readdir(copy, { recursive: true })).filter((name) => name.includes('/log-')).sort();
  const args = [`--from=file://${copy}`, generation, '--prefix=app/', `--to-revision=${before}`, '--apply'];
  await flipBit(join(copy, logs[0]!));
  expect(await undo(own, ...args)).toMatchObject({ exitCode: 1, error: expect.stringContaining('damaged') });
  await rm(join(copy, logs[0]!));
  expect(await undo(own, ...args)).toMatchObject({ exitCode: 1, error: expect.stringContaining('does not hold') });
  expect((await undo(own, `--from=file://${copy}`, generation)).error).toContain('has a gap');
  expect(await countOf(own)).toBe(0);
});

test("`undo` refuses another cluster's backup, even with the same cluster ID, unless --allow-other-cluster is given", async () => {
  await using other = await Target.start('quorate', { flags: PEER });
  expect(other.clusterId).toBe(own.clusterId);
  const args = ['--prefix=app/', `--to-revision=${before}`, '--apply'];
  expect((await undo(other, ...args, generation)).error).toContain(`has not reached revision ${before}`);
  await other.client.put({ key: 'witness', value: 'other' });
  for (let i = 0; i < before; i++) await other.client.put({ key: 'x' });
  await other.client.compact({ revision: before + 1 });
  expect((await undo(other, ...args)).error).toMatch(new RegExp(`is not writing to this backup.*${generation}`));
  expect((await undo(other, ...args, generation)).error).toContain('they disagree about witness');
  expect(await countOf(other)).toBe(0);
  expect((await undo(other, ...args, generation, '--allow-other-cluster')).exitCode).toBe(0);
  expect(await countOf(other)).toBe(KEYS);
});
