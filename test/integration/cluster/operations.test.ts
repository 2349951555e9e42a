/** Runs the procedures of docs/operations.md verbatim. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { downgradeTo } from '../../support/cluster-version.ts';
import { type GuideMember, MigrationGuide } from '../../support/migration-guide.ts';
import { RawClient } from '../../support/raw-client.ts';
import { etcdBinDir, etcdSeries, NO_ETCD } from '../../support/real-etcd.ts';
import { until } from '../../support/until.ts';

vi.setConfig({ testTimeout: 180_000 });

const available = etcdBinDir() !== undefined;
if (!available) console.warn(`skipped, except for quorum loss: ${NO_ETCD}`);

const member = (name: string, host: number): GuideMember => ({ name, host, kind: 'quorate' });
const [n1, n2, n3] = [member('n1', 1), member('n2', 2), member('n3', 3)];
const ALL = [n1, n2, n3];

let guide: MigrationGuide;

withBundleForFile();

beforeEach(async () => {
  guide = await MigrationGuide.create({}, 'operations.md');
  await Promise.all(ALL.map((each) => guide.found(each, ALL)));
});
afterEach(async (context) => {
  if (context.task.result?.state === 'fail') console.error(guide.transcript);
  await guide.end();
});

async function withClient<T>(at: GuideMember, body: (client: RawClient) => Promise<T>): Promise<T> {
  const client = new RawClient(guide.endpoint(at));
  return body(client).finally(() => client.close());
}

const put = (at: GuideMember, keys: readonly string[]): Promise<void> =>
  withClient(at, async (client) => {
    for (const key of keys) await client.put({ key, value: 'x' });
  });

const keysOf = (at: GuideMember): Promise<string[]> =>
  withClient(at, async (client) => {
    const { kvs } = await client.range({ key: 'k', range_end: 'l' });
    return kvs.map(({ key }) => Buffer.from(key).toString());
  });

/** The page's example is for n1. The other members differ only in the first line. */
async function onEach(step: string, start: string, kind: GuideMember['kind']): Promise<void> {
  const starts: Promise<void>[] = [];
  for (const { name, host } of ALL) {
    await guide.run(step, (code) => code.replace('NEW=n1 HOST=10.0.0.1\n', `NEW=${name} HOST=10.0.0.${host}\n`));
    const again = `${name} again`;
    starts.push(guide.start(start, { name: again, host, kind }));
    // Wait until the process has read the variables that the step set.
    await until(`${again} has begun`, async () => guide.isRunning(again) && guide.log(again) !== '');
  }
  await Promise.all(starts);
}

/** Leaves two members with all writes, one of which is lost, and one lagging member. */
async function lose(): Promise<string[]> {
  const before = Array.from({ length: 20 }, (_, i) => `k${i + 10}`);
  const after = Array.from({ length: 10 }, (_, i) => `k${i + 40}`);
  await put(n1, before);
  await guide.kill('n2');
  // If n2 was the leader, a put that n1 still forwards to it times out.
  await until('n1 serves without n2', async () => (await keysOf(n1)).length === before.length);
  await put(n1, after);
  // Kill both at once: the last write is acknowledged, but no WAL records it as committed yet.
  await Promise.all([guide.kill('n1'), guide.kill('n3')]);
  rmSync(join(guide.dir, 'n3'), { recursive: true });
  return [...before, ...after];
}

test('the runbook for quorum loss by snapshot and restore loses no acknowledged write', async () => {
  const keys = await lose();
  expect(await guide.run('newest')).toContain(`newest: ${guide.dir}/n1\n`);
  await guide.run('save');
  await onEach('restore', 'start', 'quorate');
  for (const each of ALL) expect(await keysOf(each)).toEqual(keys);
  await put(n2, ['k99']);
  expect(await keysOf(n3)).toEqual([...keys, 'k99']);
});

test('the runbook for quorum loss by --force-new-cluster loses no acknowledged write', async () => {
  const keys = await lose();
  await guide.run('newest');
  await guide.start('force', { ...n1, name: 'n1 again' });
  await put(n1, ['k99']);
  expect(await keysOf(n1)).toEqual([...keys, 'k99']);
});

describe.skipIf(!available)('runbooks that use etcd and its tools', () => {
  const isOf36 = available && etcdSeries() === '3.6';
  if (isOf36) console.info('skipped: back to etcd: 3.6 starts only on what a cluster of 3.6 has saved');

  test.skipIf(isOf36)('a cluster moves back to etcd through a snapshot', async () => {
    const keys = await lose();
    await guide.run('newest');
    await guide.run('save');
    await onEach('restore-etcd', 'start-etcd', 'etcd');
    for (const each of ALL) expect(await keysOf(each)).toEqual(keys);
  });

  test('a cluster moves back to etcd by converting a data directory', async () => {
    await put(n1, ['k1']);
    const urls = ALL.map((each) => `http://${guide.endpoint(each)}`);
    await withClient(n1, (client) => downgradeTo(etcdSeries(), client, urls));
    await guide.kill('n1', 'SIGTERM');
    await guide.run('to-etcd');
    await guide.start('start-converted', { ...n1, name: 'n1 again', kind: 'etcd' });
    await put(n2, ['k2']);
    expect(await keysOf(n1)).toEqual(['k1', 'k2']);
  });

  test('the runbook for replacing a killed member gives its successor all keys', async () => {
    await put(n1, ['k1', 'k2']);
    await guide.kill('n3');
    await guide.run('replace');
    await guide.start('start-replaced', { ...n3, name: 'n3 again' });
    expect(await keysOf(n3)).toEqual(['k1', 'k2']);
  });
});

test('every step of docs/operations.md is covered by these tests', () => {
  expect(guide.stepNames.sort()).toEqual(
    'force newest replace restore restore-etcd save start start-converted start-etcd start-replaced to-etcd'.split(' '),
  );
});
