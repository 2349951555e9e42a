/**
 * Runs the procedures by hand of docs/operations.md and docs/restore.md on plain processes, without TLS or a service manager.
 * test/systemd/runbook.test.ts runs all their blocks on the shipped unit.
 */
import { appendFileSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { stringify } from 'yaml';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { type GuideMember, MigrationGuide, readSteps } from '../../support/migration-guide.ts';
import { ETCD, lacks } from '../../support/needs.ts';
import { RawClient } from '../../support/raw-client.ts';
import { until } from '../../support/until.ts';

vi.setConfig({ testTimeout: 180_000 });

const member = (name: string, host: number): GuideMember => ({ name, host, kind: 'quorate' });
const [q1, q2, q3] = [member('q1', 11), member('q2', 12), member('q3', 13)];
const ALL = [q1, q2, q3];
const STEPS = readSteps('operations.md', 'restore.md');
const STAND_INS = `unset ETCDCTL_CACERT ETCDCTL_CERT ETCDCTL_KEY
systemctl() { :; }; install() { :; }; chown() { :; }; runuser() { "\${@:4}"; }`;

let guide: MigrationGuide;

withBundleForFile();

beforeEach(async () => {
  guide = await MigrationGuide.create({}, 'operations.md');
  await Promise.all(ALL.map(bootstrap));
});
afterEach(async (context) => {
  if (context.task.result?.state === 'fail') console.error(guide.transcript);
  await guide.end();
});

const configOf = ({ name }: GuideMember): string => join(guide.dir, name, 'quorate.yaml');
const peerUrlOf = (at: GuideMember): string => `http://${guide.endpoint(at).replace(/2379$/, '2380')}`;
const start = (at: GuideMember, name = `${at.name} again`): Promise<void> => guide.startConfigured(name, configOf(at));

function bootstrap(at: GuideMember): Promise<void> {
  const options = {
    name: at.name,
    'data-dir': join(guide.dir, at.name, 'data'),
    'listen-client-urls': `http://${guide.endpoint(at)}`,
    'advertise-client-urls': `http://${guide.endpoint(at)}`,
    'listen-peer-urls': peerUrlOf(at),
    'initial-advertise-peer-urls': peerUrlOf(at),
    'initial-cluster': ALL.map((each) => `${each.name}=${peerUrlOf(each)}`).join(),
    'initial-cluster-state': 'new',
  };
  mkdirSync(join(guide.dir, at.name));
  writeFileSync(configOf(at), stringify(options, { lineWidth: 0 }));
  return start(at, at.name);
}

/** Runs steps in one shell, with the member's folder for its configuration and its data. */
function run({ name }: GuideMember, ...steps: string[]): Promise<string> {
  const code = steps.map((step) => STEPS.get(step) ?? expect.fail(`no step ${step}`));
  return guide.run('variables', (variables) =>
    [variables, STAND_INS, ...code]
      .join('\n')
      .replaceAll('https:', 'http:')
      .replaceAll(/\/(?:etc|var\/lib)\/quorate/g, `/var/lib/${name}`)
      .replaceAll('/root/', '/var/backups/')
      .replace(/ --backup \S+/, ''),
  );
}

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

/** Leaves two members with all writes, one of which is lost, and one lagging member. */
async function lose(): Promise<string[]> {
  const before = Array.from({ length: 20 }, (_, i) => `k${i + 10}`);
  const after = Array.from({ length: 10 }, (_, i) => `k${i + 40}`);
  await put(q1, before);
  await guide.kill('q2');
  // If q2 was the leader, a put that q1 still forwards to it times out.
  await until('q1 serves without q2', async () => (await keysOf(q1)).length === before.length);
  await put(q1, after);
  // Kill both at once: the last write is acknowledged, but no WAL records it as committed yet.
  await Promise.all([guide.kill('q1'), guide.kill('q3')]);
  rmSync(join(guide.dir, 'q3/data'), { recursive: true });
  return [...before, ...after];
}

test('the runbook for quorum loss by snapshot and restore loses no acknowledged write', async () => {
  const keys = await lose();
  const positionOf = async (at: GuideMember): Promise<number[]> =>
    (/│ +(\d+) │ +(\d+) │/.exec(await run(at, 'newest')) ?? []).slice(1).map(Number);
  const [[term1 = 0, index1 = 0], [term2 = 0, index2 = 0]] = [await positionOf(q1), await positionOf(q2)];
  expect(term1 - term2 || index1 - index2).toBeGreaterThan(0);
  await run(q1, 'save');
  for (const each of ALL) await run(each, 'prepare', 'restore-snapshot', 'start');
  await Promise.all(ALL.map((each) => start(each)));
  for (const each of ALL) expect(await keysOf(each)).toEqual(keys);
  await put(q2, ['k99']);
  expect(await keysOf(q3)).toEqual([...keys, 'k99']);
});

test('--force-new-cluster on the newest survivor loses no acknowledged write', async () => {
  const keys = await lose();
  appendFileSync(configOf(q1), 'force-new-cluster: true\n');
  await start(q1);
  await put(q1, ['k99']);
  expect(await keysOf(q1)).toEqual([...keys, 'k99']);
});

test.skipIf(lacks(ETCD))('the runbook for replacing a killed member gives its successor all keys', async () => {
  await put(q1, ['k1', 'k2']);
  await guide.kill('q3');
  await run(q1, 'replace');
  await run(q3, 'rejoin');
  await start(q3);
  expect(await keysOf(q3)).toEqual(['k1', 'k2']);
});
