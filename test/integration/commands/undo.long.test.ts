/** `quorate undo` and `quorate history` on the live history of quorate and of etcd. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { AuthClient } from '../../support/auth-client.ts';
import { secretData, storedObject } from '../../support/kubernetes-values.ts';
import { quorateCommand } from '../../support/quorate-process.ts';
import { runQuorate, type CommandResult } from '../../support/run-subcommand.ts';
import { describeTargets, type Target } from '../../support/target.ts';
import { keysOf, text, under } from '../../support/values.ts';

function connecting({ server }: Target): string[] {
  return [`--endpoints=${server.endpoint}`, '--dial-timeout=30s'];
}

async function putAll({ client }: Target, values: Readonly<Record<string, string | Uint8Array>>): Promise<number> {
  let revision = 0n;
  for (const [key, value] of Object.entries(values)) ({ revision } = (await client.put({ key, value })).header);
  return Number(revision);
}

async function valuesUnder({ client }: Target, prefix: string): Promise<Record<string, string>> {
  const { kvs } = await client.range(under(prefix));
  return Object.fromEntries(kvs.map(({ key, value }) => [text(key), text(value)]));
}

function numbered(prefix: string, count: number, value: string): Record<string, string> {
  return Object.fromEntries(Array.from({ length: count }, (_, i) => [`${prefix}${i}`, value]));
}

describeTargets('undo', (target) => {
  const quorate = (...args: string[]): Promise<CommandResult> => runQuorate(...args, ...connecting(target()));

  test('plans and applies a restore, and by default keeps keys that were modified or created since', async () => {
    const to = `--to-revision=${await putAll(target(), { 'a/deleted': '1', 'a/modified': '1', 'a/same': '1', a0: '1' })}`;
    await target().client.deleteRange({ key: 'a/deleted' });
    await target().client.deleteRange({ key: 'a0' });
    const last = await putAll(target(), { 'a/modified': '2', 'a/newer': '2' });
    const planned = await quorate('undo', '--prefix=a/', to);
    expect(planned).toMatchObject({
      exitCode: 0,
      out: expect.stringMatching(/^recreate {2}a\/deleted\nPlan .* revert 0, remove 0/),
    });
    expect(Number((await target().client.status()).header.revision)).toBe(last);

    expect((await quorate('undo', '--prefix=a/', to, '--apply')).exitCode).toBe(0);
    expect(await valuesUnder(target(), 'a')).toEqual({
      'a/deleted': '1',
      'a/modified': '2',
      'a/newer': '2',
      'a/same': '1',
    });

    const all = ['undo', '--prefix=a/', to, '--revert-modified', '--remove-newer'];
    const advice = /add (--apply --planned-at=\d+)$/.exec((await quorate(...all)).out)![1]!.split(' ');
    await putAll(target(), { 'a/modified': '3' });
    const applied = await quorate(...all, ...advice);
    expect(applied).toMatchObject({
      exitCode: 1,
      out: expect.stringContaining('a/modified: changed after the plan was made'),
    });
    expect(await valuesUnder(target(), 'a')).toEqual({ 'a/deleted': '1', 'a/modified': '3', 'a/same': '1' });
  });

  test('lists a deletion with shell-safe options, and prints keys as escaped text', async () => {
    const prefix = "b/it's \x1b[2J$(false)\\/";
    const values = numbered(prefix, 12, 'v');
    const revision = await putAll(target(), values);
    await target().client.deleteRange(under(prefix));
    const { out } = await quorate('undo');
    const options = new RegExp(`--deletion=.* --to-revision=${revision}$`, 'm').exec(out)![0];
    const words = (await promisify(execFile)('sh', ['-c', `printf '%s\\n' ${options}`])).stdout.trim().split('\n');
    const applied = await quorate('undo', ...words, '--apply');
    expect(out + applied.out).not.toContain('\x1b');
    expect(await valuesUnder(target(), 'b/')).toEqual(values);
  });

  test('restores a namespace to its state before it began terminating, and prints no Secret', async () => {
    const [namespace, secret] = ['/registry/namespaces/shop', '/registry/secrets/shop/token'];
    const shop = { apiVersion: 'v1', kind: 'Namespace', name: 'shop', uid: 'n' };
    const owners = [{ kind: 'Namespace', name: 'shop', uid: 'n' }];
    const rest = secretData({ password: 'hunter2' });
    const values = {
      [namespace]: storedObject(shop),
      [secret]: storedObject({ ...shop, kind: 'Secret', uid: 's', owners, rest }),
    };
    const before = await putAll(target(), values);
    const stored = await valuesUnder(target(), '/registry/');
    await putAll(target(), { [namespace]: storedObject({ ...shop, deletionSeconds: 1_700_000_000 }) });
    for (const key of [secret, namespace]) await target().client.deleteRange({ key });
    const listed = await quorate('undo', '--namespace=shop');
    expect(listed.out).toMatch(new RegExp(`2023-11-14T22:13:20Z +2 .* --namespace=shop --to-revision=${before}$`, 'm'));
    const args = ['undo', '-n', 'shop', `--to-revision=${before + 2}`];
    const results = [await quorate(...args), await quorate(...args, '--apply'), await quorate('history', secret)];
    expect(results.map(({ exitCode }) => exitCode)).toEqual([0, 0, 0]);
    expect(results[0]!.out).toContain('Restart kube-controller-manager first');
    expect(results[2]!.out).toMatch(/created .* Secret s\n.*deleted\n.*created .* Secret s\n/);
    expect(JSON.stringify(results)).not.toContain('hunter2');
    expect(await valuesUnder(target(), '/registry/')).toEqual(stored);
  });

  test('prints a long plan completely into a slow pipe', async () => {
    const { client } = target();
    for (let i = 0; i < 3; i++) {
      const success = Object.keys(numbered(`c/${'x'.repeat(1000)}${i}/`, 100, '')).map((key) => ({
        request_put: { key },
      }));
      await client.txn({ success });
    }
    const { revision } = (await client.deleteRange(under('c/'))).header;
    const { file, args } = quorateCommand();
    const command = [file, ...args, 'undo', '--prefix=c/', `--to-revision=${revision - 1n}`, ...connecting(target())];
    const { stdout } = await promisify(execFile)('sh', [
      '-c',
      '"$@" | (read -r _; sleep 1; tail -n 1)',
      'sh',
      ...command,
    ]);
    expect(stdout).toContain('add --apply');
  });

  test('after a compaction, `history` shows the remaining versions, and `undo` to a compacted revision fails and suggests --from', async () => {
    const first = await putAll(target(), { d: 'one' });
    const kept = await putAll(target(), { d: 'three' });
    await target().client.compact({ revision: await putAll(target(), { e: '' }) });
    const rows = async (): Promise<string[]> =>
      (await quorate('history', 'd')).out
        .split('\n')
        .slice(1, -1)
        .map((row) => row.replaceAll(/ +/g, ' '));
    expect(await rows()).toEqual([`${kept} - modified 2 5 B`]);
    await target().client.deleteRange({ key: 'd' });
    expect(await rows()).toEqual([`${kept} - modified 2 5 B`, `${kept + 2} - deleted`]);
    expect(await quorate('history', 'never')).toMatchObject({
      exitCode: 1,
      error: expect.stringContaining('does not occur'),
    });
    expect(await quorate('undo', '--prefix=d', `--to-revision=${first}`)).toMatchObject({
      exitCode: 1,
      error: expect.stringContaining('--from URL'),
    });
    expect((await quorate('undo', '--prefix=d', '--to-revision=999999')).error).toContain('is in the future');
  });
});

describeTargets(
  'undo with small txn limits and authentication',
  (target) => {
    test('splits its writes into several txns, and needs permissions only on the prefix', async () => {
      const values = { ...numbered('own/', 30, 'v'.repeat(3000)), 'other/a': '' };
      const to = `--to-revision=${await putAll(target(), values)}`;
      await target().client.deleteRange(under('o'));
      const auth = new AuthClient(target().client);
      for (const user of ['root', 'u']) await auth.addUser(user, 'pw');
      await auth.give('root', 'root');
      await auth.give('u', 'own', { permType: 'READWRITE', ...under('own/') });
      await auth.call('AuthEnable');
      const undo = (...args: string[]): Promise<CommandResult> => runQuorate('undo', ...args, ...connecting(target()));
      expect((await undo('--prefix=own/', to, '--apply')).exitCode).toBe(1);
      expect((await undo('--prefix=other/', to, '--apply', '--user=u:pw')).error).toContain('permission denied');
      expect((await undo('--user=u:pw')).error).toContain('permission denied');
      expect((await undo('--prefix=own/', '--user=u:pw')).out).toContain(`--prefix=own/ ${to}`);
      expect(await undo('--prefix=own/', to, '--apply', '--user=u:pw')).toMatchObject({ exitCode: 0 });
      const row = /--deletion=.*/.exec((await undo('--prefix=own/', '--user=u:pw')).out)![0].split(' ');
      expect((await undo(...row, '--user=u:pw')).out).toContain('Skipped 30: already restored');
      const { options } = await auth.login('root', 'pw');
      expect(keysOf(await target().client.range(under('o'), options))).toHaveLength(30);
    });
  },
  { flags: ['--max-txn-ops=8', '--max-request-bytes=10000', '--bcrypt-cost=4'] },
);

test.each([
  [['--prefix=', '--to-revision=1'], '--prefix is empty'],
  [['--prefix=a', '--from=', '--to-revision=1'], '--from is empty'],
  [['--to-revision=1'], 'choose the keys'],
  [['--prefix=a', '--apply'], '--apply needs'],
  [['--prefix=a', '--namespace=b'], 'only one of --prefix and --namespace'],
  [['--prefix=a', '--exclude='], '--exclude is empty'],
  [['--prefix=a', '--deletion=9-5'], 'invalid argument for --deletion'],
  [['--prefix=a', '--deletion=5', '--to-revision=3'], 'goes with --to-revision=4'],
  [['--prefix=a', '--deletion=5', '--remove-newer'], 'leave out --deletion'],
  [['--namespace=a/b'], 'invalid argument for --namespace'],
  [['--prefix=a', '--to-revision=0'], 'a whole number above 0'],
  [['--prefix=a', '--to-revision', '--apply'], 'a whole number above 0'],
  [['--prefix=a', '--to-time=2026-01-01T00:00:00Z'], '--to-time needs --from'],
  [['--prefix=a', '--from=/none', '--to-time=2026-01-01T00:00:00'], 'with its zone'],
  [['--prefix=a', '--from=/none', '--to-time=2999-01-01T00:00:00Z'], 'is in the future'],
  [['--prefix=a', '--from=/none', '--allow-other-cluster'], 'needs --generation'],
])('undo %j is refused before it connects', async (args, message) => {
  const result = await runQuorate('undo', ...args, '--endpoints=unix:///nonexistent/quorate.sock');
  expect(result).toMatchObject({ exitCode: 128, error: expect.stringContaining(message) });
});
