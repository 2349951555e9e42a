/** `quorate usage`, the metrics per prefix and prefix quotas, on real members. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { parse } from 'yaml';
import type { UsageReport } from '#core/ports/usage-report.ts';
import type { TxnRequest } from '../../support/api-messages.ts';
import { AuthClient } from '../../support/auth-client.ts';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { expectError, expectStatus, Status } from '../../support/expect-error.ts';
import { http } from '../../support/http.ts';
import { secretData, storedObject } from '../../support/kubernetes-values.ts';
import { sample, scrape } from '../../support/metrics.ts';
import { promqlUse } from '../../support/promql.ts';
import { quorateCommand, startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { quorateOutput, runQuorate } from '../../support/run-subcommand.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { TestCluster } from '../../support/test-cluster.ts';

const SOON = { timeout: 30_000 };
const RULES = new URL('../../../deploy/prometheus/quorate-rules.yaml', import.meta.url);
const WIDGETS = '/registry/example.com/widgets/';

vi.setConfig({ testTimeout: 120_000, hookTimeout: 120_000 });
withBundleForFile();

async function usage(...args: string[]): Promise<UsageReport> {
  return JSON.parse(await quorateOutput('usage', '-w', 'json', '--dial-timeout=30s', ...args)) as UsageReport;
}

/** The parts of a report that do not depend on time. */
function sizesOf({ prefixes, complete }: UsageReport): unknown {
  const rows = prefixes.flatMap((row) => [row, ...row.children]);
  return [complete, rows.map(({ prefix, keys, liveBytes, historyBytes }) => [prefix, keys, liveBytes, historyBytes])];
}

async function started(flags: string[]): Promise<{ server: ServerProcess; client: RawClient; at: string }> {
  const server = await startQuorate({ flags, readyTimeoutMs: 60_000 });
  const client = new RawClient(server.endpoint);
  onTestFinished(async () => {
    client.close();
    await server.stop();
  });
  return { server, client, at: `--endpoints=${server.endpoint}` };
}

/** Kubernetes' create, with a `revision` of 0, and its update. */
function guardedPut(key: string, revision: number | bigint, value = 'v'): TxnRequest {
  return {
    compare: [{ key, target: 'MOD', result: 'EQUAL', mod_revision: revision }],
    success: [{ request_put: { key, value } }],
    failure: revision === 0 ? [] : [{ request_range: { key } }],
  };
}

function expectQuota(call: Promise<unknown>, message = /prefix quota exceeded/): Promise<void> {
  return expectStatus(call, Status.FailedPrecondition, message);
}

describe('quorate usage', () => {
  const widget = JSON.stringify({
    apiVersion: 'example.com/v1',
    kind: 'Widget',
    metadata: { managedFields: [{ manager: 'widget-operator\x1b[2J', time: '2026-01-01T00:00:00Z' }] },
    spec: 'x'.repeat(1000),
  });
  const secret = storedObject({
    apiVersion: 'v1',
    kind: 'Secret',
    name: 'db',
    managers: [{ manager: 'helm', timeSeconds: 5 }],
    rest: secretData({ password: 'hunter2'.repeat(300) }),
  });

  async function fill(client: RawClient): Promise<void> {
    await client.put({ key: '/registry/secrets/shop/db', value: secret });
    await client.put({ key: '/odd"\n\x1b[31m/k', value: 'v' });
    for (let n = 0; n < 4; n++) await client.put({ key: '/registry/minions/node-1', value: '0123456' });
    const keys = Array.from({ length: 30 }, (_, n) => `${WIDGETS}ns-${n % 5}/${100 + n}`);
    await Promise.all(keys.map((key) => client.txn(guardedPut(key, 0, widget))));
  }

  test('reports sizes and top keys per prefix, escapes control characters in its output and metrics, and reveals no Secret', async () => {
    const { server, client, at } = await started([]);
    await fill(client);
    const report = await usage(at);
    const liveBytes = 30 * (WIDGETS.length + 8 + widget.length);
    expect(report).toMatchObject({
      complete: true,
      total: { keys: 33 },
      fastestGrowing: { resource: 'widgets.example.com', manager: 'widget-operator\\x1b[2J' },
      prefixes: [
        {
          prefix: WIDGETS,
          keys: 30,
          liveBytes,
          children: [{ keys: 6 }, { keys: 6 }, { keys: 6 }],
          other: { keys: 12 },
        },
        { resource: 'secrets' },
        { resource: 'nodes', keys: 1, liveBytes: 31, historyBytes: 93, children: [] },
        { prefix: '/odd"\\x0a\\x1b[31m/' },
      ],
      busiestKeys: [{ key: '/registry/minions/node-1', updates: 3 }],
    });
    expect(report.largestKeys[0]).toEqual({
      key: '/registry/secrets/shop/db',
      bytes: 25 + secret.length,
      manager: 'helm',
    });
    const table = await quorateOutput('usage', at);
    expect(table).toMatch(
      /^ +30 +36 kB +0 B .* \/registry\/example.com\/widgets\/ \(widgets.example.com\)\n +6 .* {4}ns-\d\/$/m,
    );
    for (const text of ['\x1b', 'hunter2']) expect(table + JSON.stringify(report)).not.toContain(text);
    expect((await usage(at, '--sort=history', '--prefixes=1')).prefixes).toMatchObject([{ resource: 'nodes' }]);
    expect((await usage(at, `--prefix=${WIDGETS}ns-3`)).prefixes).toMatchObject([{ prefix: `${WIDGETS}ns-3/` }]);

    expect(await sample(server.endpoint, 'quorate_prefix_live_bytes', { prefix: WIDGETS })).toBe(liveBytes);
    expect(await sample(server.endpoint, 'quorate_prefix_writes_total', { prefix: '/registry/minions/' })).toBe(4);
    expect((await http(`${server.clientUrl}/metrics`)).body).toContain(
      '_keys{prefix="/odd\\"\\\\x0a\\\\x1b[31m/"} 1\n',
    );
  });

  test('reports the same sizes live, from a snapshot and from the stopped directory, after lease expiry, compaction and a restart', async () => {
    const { server, client, at } = await started([]);
    await fill(client);
    const { ID: lease } = await client.leaseGrant({ TTL: 600 });
    await Promise.all(Array.from({ length: 700 }, (_, n) => client.put({ key: `/registry/events/a/${n}`, lease })));
    const { header } = await client.leaseRevoke(lease);
    const { ID: short } = await client.leaseGrant({ TTL: 3 });
    await client.put({ key: '/registry/events/b/0', lease: short });
    await client.compact({ revision: header.revision, physical: true });
    await client.put({ key: '/registry/minions/node-1', value: 'again' });
    await expect.poll(async () => (await usage(at)).total?.keys, SOON).toBe(33);
    const expected = sizesOf(await usage(at, '--sort=prefix'));

    const dir = tempDir('usage-');
    await quorateOutput('snapshot', 'save', at, join(dir, 'db'));
    const saved = await usage(join(dir, 'db'), '--sort=prefix');
    expect(sizesOf(saved)).toEqual(expected);
    expect(saved.busiestKeys).toEqual([{ key: '/registry/minions/node-1', bytes: 29, updates: 2 }]);
    expect(saved.total).not.toHaveProperty('writesPerSecond');
    expect((await runQuorate('usage', server.dataDir)).error).toContain('--endpoints');
    await server.kill();
    expect(sizesOf(await usage(server.dataDir, '--sort=prefix'))).toEqual(expected);
    await server.restart();
    await expect.poll(async () => sizesOf(await usage(at, '--sort=prefix')), SOON).toEqual(expected);
  });

  test("does not count the marker of a restore's raised revision as a key", async () => {
    const { client, at } = await started([]);
    await client.put({ key: '/app/a', value: 'v' });
    const dir = tempDir('usage-');
    const [file, restored] = [join(dir, 'db'), join(dir, 'restored')];
    await quorateOutput('snapshot', 'save', at, file);
    await quorateOutput('snapshot', 'restore', file, `--data-dir=${restored}`, '--bump-revision=9', '--mark-compacted');
    const { total, largestKeys } = await usage(restored);
    expect(total).toMatchObject({ keys: 1, liveBytes: 7, historyBytes: 0 });
    expect(largestKeys.map(({ key }) => key)).toEqual(['/app/a']);
  });

  test('drills down to any depth and detects other Kubernetes prefixes, live and in a stopped directory', async () => {
    const { server, client, at } = await started([]);
    const roots = ['/clusters/eu/a/', '/clusters/eu/b/', '/registry/', '/registry/nested/'];
    for (const root of roots) await client.put({ key: `${root}secrets/shop/db`, value: 'k8s:enc:aescbc:v1:key1:x' });
    await client.deleteRange({ key: '/clusters/eu/b/secrets/shop/db' });
    for (const key of ['a/b/c/d/1', 'a/b/c/d/2', 'a/b/c/e/1', 'a/b/c/flat', 'a/b/cd/1']) await client.put({ key });
    const [counted] = (await usage(at, '--prefix=a/b/')).prefixes;
    expect(counted?.writesPerSecond).toBeGreaterThan(0);
    expect(await quorateOutput('usage', at, '--prefix=a/b/')).toMatch(/^ +4 .* - +- +- +c\/$/m);
    expect((await usage(at)).warnings).toEqual([expect.stringContaining('/clusters/eu/b/, /registry/nested/: ')]);
    expect(JSON.stringify(await usage(at, '--prefix=/clusters/eu/a/'))).not.toMatch(/eu\/b|nested/);
    for (const source of [at, server.dataDir]) {
      if (source !== at) await server.kill();
      const types = async (...args: string[]): Promise<string[]> =>
        (await usage(source, '--sort=prefix', ...args)).prefixes.flatMap((row) =>
          row.resource === 'secrets' ? [row.prefix] : [],
        );
      expect(await types()).toEqual(roots.map((root) => `${root}secrets/`).sort());
      expect(await types('--etcd-prefix=clusters/eu/a')).toEqual(['/clusters/eu/a/secrets/']);
      expect((await usage(source, '--prefix=a/b/c/')).prefixes).toMatchObject([
        { prefix: 'a/b/c/', keys: 4, children: [{ prefix: 'a/b/c/d/', keys: 2 }, { keys: 1 }], other: { keys: 1 } },
      ]);
      expect(await usage(source, '--prefix=a/b/c/f')).toMatchObject({
        total: { keys: 1 },
        largestKeys: [{ key: 'a/b/c/flat' }],
      });
    }
  });

  test('lists alarms, full quotas and quotas that cover no key at the top of its report', async () => {
    const { server, client, at } = await started([
      '--prefix-quota=/a/=1keys,/typo/=1MB',
      '--resource-type-quota=5%',
      '--auto-disarm=false',
    ]);
    await client.put({ key: '/a/b/c' });
    await client.alarm({ action: 'ACTIVATE', alarm: 'NOSPACE' });
    expect(await quorateOutput('usage', at)).toMatch(
      /^ALARM NOSPACE.*\nFULL: \/a\/ .*\n.*\/typo\/ covers no key.*\n.*--resource-type-quota 5% covers no key/,
    );
    expect(await quorateOutput('usage', at, '--prefix=/a/b/')).toMatch(/^ALARM NOSPACE.*\nFULL: \/a\/ .*\n\n/);
    await server.kill();
    expect((await usage(server.dataDir)).alarms).toEqual(['NOSPACE']);
    await server.restart();
    await expect.poll(() => server.logTail().match(/"a quota covers no key"/g), SOON).toHaveLength(2);
  });

  test('--watch prints one report per interval, and exits when its output is closed', async () => {
    const { client, at } = await started([]);
    const { file, args } = quorateCommand();
    const flags = ['--watch', '--interval=50ms', '--dial-timeout=30s', '-w', 'json'];
    const child = spawn(file, [...args, 'usage', at, ...flags], { stdio: ['ignore', 'pipe', 'inherit'] });
    onTestFinished(() => void child.kill());
    const exit = once(child, 'exit');
    let keys = 0;
    for await (const line of createInterface(child.stdout)) {
      keys = (JSON.parse(line) as UsageReport).total?.keys ?? 0;
      if (keys === 2) break;
      await client.put({ key: `/watched/${keys}` });
    }
    child.stdout.destroy();
    expect([keys, await exit]).toEqual([2, [0, null]]);
  });

  test.for([
    [['--keys=51'], '--keys: it must be a whole number from 0 to 50'],
    [['--watch', 'file'], '--watch needs a running member'],
    [['/no/such/file'], 'no such file'],
  ] as const)('rejects the arguments %j', async ([args, message]) => {
    const { exitCode, error } = await runQuorate('usage', ...args);
    expect(error).toContain(message);
    expect(exitCode).not.toBe(0);
  });

  test('its RPC rejects a malformed query', async () => {
    const { client } = await started([]);
    const call = (json: string): Promise<unknown> =>
      client.unaryBytes('/quorate.Usage/Report', Uint8Array.of(0x0a, json.length, ...Buffer.from(json)));
    await expectStatus(call('{'), Status.InvalidArgument, /not JSON/);
    await expectStatus(call('{"sort":"toString"}'), Status.InvalidArgument, /invalid value for sort/);
  });

  test('denies a non-root user any prefix beyond its read permission, and leaks no other prefix in its report or in /metrics', async () => {
    const { server, client, at } = await started(['--bcrypt-cost=4', '--prefix-quota=/theirs/=1keys']);
    for (const key of ['/mine/a', '/theirs/a', '/tenant-7/a', '/registry/pods/a/b']) await client.put({ key });
    const anonymous = new AuthClient(client);
    await anonymous.addUser('root', 'rootpw');
    await anonymous.call('UserGrantRole', { user: 'root', role: 'root' });
    await anonymous.addUser('ann', 'annpw');
    await anonymous.give('ann', 'mine', { permType: 'READ', key: '/mine/', range_end: '/mine0' });
    await anonymous.call('AuthEnable');
    expect((await runQuorate('usage', at)).error).toContain('user name is empty');
    for (const prefix of ['', '/', '/mine', '/theirs/']) {
      expect((await runQuorate('usage', at, '--user=ann:annpw', `--prefix=${prefix}`)).error).toContain(
        'permission denied',
      );
    }
    const own = await usage(at, '--user=ann:annpw', '--prefix=/mine/');
    expect(own.prefixes).toMatchObject([{ prefix: '/mine/', keys: 1 }]);
    expect(JSON.stringify(own)).not.toMatch(/theirs|tenant|registry|total/);
    expect((await usage(at, '--user=root:rootpw')).total?.keys).toBe(4);
    const { body } = await http(`${server.clientUrl}/metrics`);
    expect(body.match(/(?<=^quorate_prefix_keys).*/gm)).toEqual([
      '{prefix="/registry/pods/"} 1',
      '{prefix="/theirs/"} 1',
      '{prefix="other"} 2',
    ]);
    expect(body).not.toContain('tenant-7');
    // A quota's verdict would show which keys exist.
    const { options } = await anonymous.login('ann', 'annpw');
    await expectError(client.txn(guardedPut('/theirs/b', 0), options), 'PermissionDenied');
  });
});

describe('prefix quotas', () => {
  test('a full prefix rejects exactly the requests that would create a key', async () => {
    const { server, client, at } = await started(['--prefix-quota=/full/=2keys', '--prefix-quota=/bytes/=1kB']);
    const { header } = await client.txn(guardedPut('/full/a', 0));
    await client.put({ key: '/full/b' });
    const message =
      /^quorate: prefix quota exceeded: \/full\/ holds 2 keys and its limit is 2 \(--prefix-quota 2keys\)/;
    await expectQuota(client.txn(guardedPut('/full/c', 0)), message);
    await expectQuota(client.put({ key: '/full/c' }));
    const create = { request_put: { key: '/full/c' } };
    const unlessEmpty = [
      { key: '/full/', range_end: '/full0', target: 'VERSION', result: 'GREATER', version: 0 },
    ] as const;
    await expectQuota(client.txn({ compare: [...unlessEmpty], success: [{ request_put: { key: '/free' } }, create] }));
    await expectQuota(client.txn({ ...guardedPut('/full/a', 0), failure: [{ request_txn: { success: [create] } }] }));
    expect((await client.range({ key: '/free' })).kvs).toEqual([]);

    expect((await client.txn(guardedPut('/full/a', header.revision, 'larger'))).succeeded).toBe(true);
    // The create of an existing object, and the update of a deleted one, get their usual responses.
    expect((await client.txn(guardedPut('/full/a', 0))).succeeded).toBe(false);
    expect((await client.txn(guardedPut('/full/gone', header.revision))).succeeded).toBe(false);
    expect((await client.txn({ compare: [...unlessEmpty], failure: [create] })).succeeded).toBe(true);
    await expectError(client.put({ key: '/full/c', ignore_value: true }), 'KeyNotFound');
    await client.put({ key: '/full/b', value: 'update' });
    await client.put({ key: '/fuller/c' });

    await client.put({ key: '/bytes/a', value: 'x'.repeat(992) });
    await expectQuota(client.put({ key: '/bytes/b' }), /\/bytes\/ holds 1000 bytes and its limit is 1000/);
    await client.put({ key: '/bytes/a', value: 'history does not count' });
    await client.put({ key: '/bytes/b' });

    expect(await quorateOutput('usage', at)).toContain('2 keys  2 keys  /full/ (FULL: rejects new keys)');
    expect(await sample(server.endpoint, 'quorate_prefix_quota_rejections_total')).toBe(5);
    expect(await sample(server.endpoint, 'quorate_prefix_quota_used_ratio', { prefix: '/full/' })).toBe(1);
    const { groups } = parse(readFileSync(RULES, 'utf8')) as { groups: { rules: { alert: string; expr: string }[] }[] };
    const rules = groups.flatMap((group) => group.rules).filter(({ alert }) => alert.startsWith('quoratePrefix'));
    const families = await scrape(server.endpoint);
    expect(rules).toHaveLength(3);
    const metrics = rules.flatMap(({ expr }) => promqlUse(expr).selectors.map(({ metric }) => metric));
    expect(metrics.filter((metric) => !families.has(metric))).toEqual([]);

    await client.deleteRange({ key: '/full/a' });
    await client.put({ key: '/full/c' });
  });

  test('with --kubernetes-prefix, resource type quotas and metrics apply under the given prefixes instead of /registry', async () => {
    const roots = ['--kubernetes-prefix=kubernetes.io', '--kubernetes-prefix=/clusters/a/'];
    const { server, client } = await started([...roots, '--quota-backend-bytes=20000000', '--resource-type-quota=1%']);
    const value = 'x'.repeat(200_000);
    for (const prefix of ['/kubernetes.io/pods/', '/clusters/a/example.com/widgets/']) {
      await client.put({ key: `${prefix}ns/1`, value });
      await expectQuota(client.put({ key: `${prefix}ns/2` }));
      expect(await sample(server.endpoint, 'quorate_prefix_keys', { prefix })).toBe(1);
    }
    for (const name of ['1', '2']) await client.put({ key: `/registry/pods/ns/${name}`, value });
  });

  test("a tenant at its quota still accepts kube-apiserver's internal keys, up to a bounded number and size", async () => {
    const { client } = await started(['--prefix-quota=/tenant/=1keys']);
    await client.put({ key: '/tenant/full' });
    const success = ['a', 'b'].map((name) => ({ request_put: { key: `/tenant/masterleases/${name}` } }));
    await expectQuota(client.txn({ success }));
    for (const path of ['leases/kube-system/other', 'leases/shop/apiserver-1', 'pods/masterleases/1']) {
      await expectQuota(client.put({ key: `/tenant/${path}` }));
    }
    for (const prefix of ['/tenant/masterleases/', '/tenant/leases/kube-system/apiserver-']) {
      await expectQuota(client.put({ key: `${prefix}large`, value: 'x'.repeat(5000) }));
      const creates = Array.from({ length: 70 }, (_, n) => client.txn(guardedPut(`${prefix}${n}`, 0)));
      expect((await Promise.allSettled(creates)).filter(({ status }) => status === 'fulfilled')).toHaveLength(64);
      await expectQuota(client.put({ key: `${prefix}70` }));
    }
  });

  test('--resource-type-quota=25% rejects creates of a type at that share of the backend quota, while other keys are still accepted', async () => {
    const { client } = await started([`--quota-backend-bytes=${8 * 1024 ** 2}`, '--resource-type-quota=25%']);
    const value = 'x'.repeat(100_000);
    const create = (n: number): Promise<unknown> => client.txn(guardedPut(`${WIDGETS}ns-${n}/w`, 0, value));
    for (let n = 0; n < 21; n++) await create(n);
    await expectQuota(create(21), /widgets\/ holds \d+ bytes and its limit is 2097152 \(--resource-type-quota 25%\)/);
    await client.txn(guardedPut('/registry/example.com/gadgets/ns/g', 0, value));
    for (let n = 0; n < 25; n++) await client.put({ key: `/no-resource/${n}`, value });
    expect((await client.alarm({ action: 'GET' })).alarms).toEqual([]);
  });
});

describe('prefix quotas in a cluster', () => {
  let cluster: TestCluster;
  beforeAll(async () => {
    const flags = ['--snapshot-count=20', '--experimental-snapshot-catchup-entries=5', '--prefix-quota=/full/=50keys'];
    cluster = await TestCluster.start(['quorate', 'quorate', 'quorate'], flags, { readyTimeoutMs: 60_000 });
  });
  afterAll(async () => cluster?.stop());

  test('a member that installs a snapshot recounts its usage and enforces the quota', async () => {
    const [follower] = await cluster.followers();
    const leader = await cluster.leader();
    if (follower === undefined) throw new Error('no follower');
    await leader.client.put({ key: '/gone/a', value: 'v' });
    follower.server.signal('SIGSTOP');
    // More than the leader buffers for a follower.
    const value = new Uint8Array(1_000_000);
    for (let n = 0; n < 100; n++) await leader.client.put({ key: '/large/a', value });
    await leader.client.deleteRange({ key: '/gone/a' });
    const { header } = await leader.client.deleteRange({ key: '/large/a' });
    await leader.client.compact({ revision: header.revision, physical: true });
    for (let n = 0; n < 50; n++) await leader.client.put({ key: `/full/${n}` });
    follower.server.signal('SIGCONT');
    await expect.poll(() => follower.server.logTail(200), SOON).toContain('taking over a snapshot from the leader');
    const of = async ({ endpoint }: ServerProcess): Promise<unknown> => sizesOf(await usage(`--endpoints=${endpoint}`));
    await expect.poll(() => of(follower.server), SOON).toEqual(await of(leader.server));
    await expectQuota(follower.client.put({ key: '/full/new' }));
    await follower.client.put({ key: '/full/49', value: 'update' });
  });
});
