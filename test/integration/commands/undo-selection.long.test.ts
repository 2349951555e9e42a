/** Which keys `quorate undo` selects: other Kubernetes prefixes, several namespaces, and snapshots as the source. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import type { DeletionList } from '#tools/cli/undo/list-deletions.ts';
import type { PlanReport } from '#tools/cli/undo/plan-report.ts';
import { runQuorate, type CommandResult } from '../../support/run-subcommand.ts';
import { describeTargets, Target } from '../../support/target.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { keysOf, under } from '../../support/values.ts';

const ENCRYPTED = 'k8s:enc:aesgcm:v1:k:x';
const dir = tempDir('quorate-undo-', afterAll);

function run({ server }: Target, ...args: readonly string[]): Promise<CommandResult> {
  return runQuorate(...args, `--endpoints=${server.endpoint}`, '--dial-timeout=30s');
}

async function putAll({ client }: Target, keys: readonly string[]): Promise<number> {
  const success = keys.map((key) => ({ request_put: { key, value: ENCRYPTED } }));
  return Number((await client.txn({ success })).header.revision);
}

describeTargets('undo', (target) => {
  const undo = (...args: readonly string[]): Promise<CommandResult> => run(target(), 'undo', ...args);
  const json = async <T>(...args: readonly string[]): Promise<T> =>
    JSON.parse((await undo('-w', 'json', ...args)).out) as T;
  const stored = async (prefix: string): Promise<string[]> => keysOf(await target().client.range(under(prefix)));
  const deleteEach = async (keys: readonly string[]): Promise<void> => {
    for (const key of keys) await target().client.deleteRange({ key });
  };

  test('restores all keys of one range delete from the listed options, although the keys have no common prefix', async () => {
    const keys = Array.from({ length: 12 }, (_, i) => `${i}x`);
    await putAll(target(), keys);
    await target().client.deleteRange({ key: '0', range_end: ':' });
    const [row] = (await json<DeletionList>()).deletions;
    expect(await json(...row!.options, '--apply')).toMatchObject({ applied: { done: 12 } });
  });

  test("writes under only one of a Kubernetes cluster's prefixes, and prints the command for the other", async () => {
    const [namespace, route] = ['/kubernetes.io/namespaces/shop', '/openshift.io/routes/shop/web'];
    const own = ['/kubernetes.io/acme.io/widgets/shop/w', '/kubernetes.io/serviceaccounts/shop/default', namespace];
    const revision = await putAll(target(), [...own, route]);
    await putAll(target(), [namespace]);
    await deleteEach([route, ...own]);
    expect((await undo('-n', 'shop', `--to-revision=${revision}`)).out).toMatch(
      /recreate 3,[^]*quorate undo --endpoints=.* --etcd-prefix=\/openshift.io --namespace=shop --to-revision=/,
    );
    const { deletions, omitted } = await json<DeletionList>();
    expect(omitted.small).toBe(1);
    const { related } = await json<PlanReport>(...deletions.at(-1)!.options, '--apply');
    expect(await stored('/')).toEqual(own.toSorted());
    expect((await runQuorate('undo', ...related[0]!.options, '--apply')).exitCode).toBe(0);
    expect(await stored('/openshift.io/')).toEqual([route]);
  });

  test('demands --etcd-prefix if two Kubernetes prefixes match, then restores several namespaces except --exclude keys', async () => {
    const paths = ['namespaces/a', 'namespaces/b', 'secrets/a/s', 'secrets/b/s', 'namespaces/c'];
    const keys = ['/hosted/one/', '/hosted/two/'].flatMap((root) => paths.map((path) => root + path));
    const args = ['-n', 'a', '-n', 'b', `--to-revision=${await putAll(target(), keys)}`, '--apply'];
    await target().client.deleteRange(under('/hosted/'));
    expect((await undo(...args)).error).toContain('add --etcd-prefix=/hosted/one or --etcd-prefix=/hosted/two');
    const result = await undo(...args, '--etcd-prefix=/hosted/one', `--exclude=${keys[3]}`, '--exclude=typo');
    expect(result.out).toMatch(/Skipped 1: excluded[^]*Omitted 4: under another/);
    expect(result.error).toContain('--exclude typo has no effect');
    expect(await stored('/hosted/')).toEqual(keys.slice(0, 3));
  });

  test('finds a Kubernetes prefix that sorts after many other keys', async () => {
    const keys = [...Array.from({ length: 20 }, (_, i) => `/mixed/${i}`), '/mixed/z/namespaces/a'];
    const revision = await putAll(target(), keys);
    await deleteEach(keys.slice(-1));
    expect(await json('--prefix=/mixed/', `--to-revision=${revision}`)).toMatchObject({
      etcdPrefix: '/mixed/z',
      related: [],
    });
  });

  test('reports that --limit truncated its list of deletions, and restores several deletions given as a --deletion revision range', async () => {
    const keys = ['/calico/ipam/host/n1/block', '/calico/ipam/handle/n1', '/calico/nodes/n1'];
    const revision = await putAll(target(), [...keys, '/calico/nodes/n2']);
    await deleteEach([...keys, '/calico/nodes/n2']);
    expect((await undo('--prefix=/calico/', '--limit=1')).out).toContain('cut off: --limit=3 shows 2 more');
    await undo('--prefix=/calico/', `--deletion=${revision + 1}-${revision + 3}`, '--apply');
    expect(await stored('/calico/')).toEqual(keys.toSorted());
  });

  test.each([
    [['undo', '--since=2h'], '--since has no effect without --from'],
    [['undo', '--revert-modified'], '--revert-modified has no effect on the list'],
    [['undo', '--prefix=1', '--to-revision=2', '--planned-at=2'], '--planned-at has no effect without'],
    [['undo', '--prefix=1', '--prefix=2'], 'only the last --prefix'],
    [['history', '1x', '--key-file=none'], '--key-file has no effect without --from'],
  ])('warns that an option in %j has no effect', async (args, warning) => {
    expect(await run(target(), ...args)).toMatchObject({ exitCode: 0, error: expect.stringContaining(warning) });
  });

  test("restores keys from the server's own snapshot, but not from a damaged one", async () => {
    const file = join(dir, `${target().kind}.db`);
    const revision = await putAll(target(), ['s/a', 's/b']);
    await run(target(), 'snapshot', 'save', file);
    await target().client.deleteRange(under('s/'));
    await target().client.compact({ revision: await putAll(target(), ['later']) });
    const args = [`--from=${file}`, '--prefix=s/', '--apply'];
    expect((await undo(...args, `--to-revision=${revision + 1}`)).error).toContain(`holds revisions 1 to ${revision}`);
    expect(await undo(...args)).toMatchObject({ exitCode: 0, error: expect.stringContaining('deleted on purpose') });
    expect(await stored('s/')).toEqual(['s/a', 's/b']);
    expect((await json<DeletionList>(`--from=file://${file}`)).deletions).toHaveLength(2);
    const history = await runQuorate('history', 's/a', `--from=${file}`, '-w', 'json');
    expect(JSON.parse(history.out)).toMatchObject({ versions: [{ revision, change: 'created' }] });
    const bytes = readFileSync(file);
    bytes.write('K', bytes.lastIndexOf(ENCRYPTED));
    writeFileSync(file, bytes);
    expect(await undo(...args)).toMatchObject({ exitCode: 1, error: expect.stringContaining('expected sha256') });
  });

  test('warns of an active NOSPACE alarm in its plan, and reports the failed writes of --apply in its JSON output', async () => {
    const args = ['--prefix=full', `--to-revision=${await putAll(target(), ['full'])}`];
    await deleteEach(['full']);
    await target().client.alarm({ action: 'ACTIVATE', alarm: 'NOSPACE', memberID: target().memberId });
    expect((await undo(...args)).error).toContain('the NOSPACE alarm is active');
    expect(await json(...args, '--apply')).toMatchObject({
      applied: { done: 0, error: expect.stringContaining('space') },
    });
  });
});

test('an undo plan warns if the keys to restore lie under a prefix quota that is full', async () => {
  await using target = await Target.start('quorate', { flags: ['--prefix-quota=/q/=2keys'] });
  const args = ['undo', '--prefix=/q/old/', `--to-revision=${await putAll(target, ['/q/old/a'])}`];
  await target.client.deleteRange(under('/q/'));
  expect((await run(target, ...args)).error).toBe('');
  await putAll(target, ['/q/b', '/q/c']);
  expect((await run(target, ...args)).error).toContain('the prefix quota of /q/ is 2 keys, of which 2 are used');
});
