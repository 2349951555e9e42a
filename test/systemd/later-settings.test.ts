/** Follows the manual's procedures for a cluster that already runs: a backup, authentication and a memory limit. */
import { chmodSync, copyFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { workDirectory } from '../integration/cluster-commands/folder-machine.ts';
import { readSteps } from '../support/migration-guide.ts';
import { ETCD, lacks } from '../support/needs.ts';
import { etcdToolPath } from '../support/real-etcd.ts';
import { Container, SYSTEMD } from './container.ts';

const SOON = { timeout: 120_000, interval: 2000 };
const step = (page: string, name: string): string =>
  readSteps(`${page}.md`).get(name) ?? expect.fail(`${page}.md has no step ${name}`);

async function startWithoutBackup(): Promise<[Container, ...Container[]]> {
  const work = workDirectory();
  chmodSync(work, 0o755);
  const machineOf = (number: number): Container => new Container(work, `q${number}`, `10.0.0.1${number}`);
  const [q1, others] = [machineOf(1), [2, 3].map(machineOf)];
  for (const machine of [q1, ...others]) {
    await machine.boot();
    await machine.run(step('tutorial', 'install'));
  }
  copyFileSync(etcdToolPath('etcdctl'), join(work, 'backup/etcdctl'));
  await q1.run('mv /mnt/backup/etcdctl /usr/local/bin; quorate init; quorate invite --out /mnt/backup/invitation');
  for (const machine of others) await machine.run('quorate join /mnt/backup/invitation');
  return [q1, ...others];
}

async function turnOnAuthentication(q1: Container): Promise<void> {
  for (const name of ['apiserver-etcd-client', 'shop', 'stranger']) await q1.run(`quorate certs issue ${name} --out .`);
  const variables = `${step('operations', 'variables')}\nexport ETCDCTL_DIAL_TIMEOUT=60s ETCDCTL_COMMAND_TIMEOUT=60s`;
  for (const name of ['auth-root', 'auth-users', 'auth-enable'])
    await q1.run(`${variables}\n${step('security', name)}`);
  const put = async (client: string, key: string): Promise<string> =>
    (await q1.attempt(`${variables}\nETCDCTL_CERT=${client}.crt ETCDCTL_KEY=${client}.key etcdctl put ${key} v`))
      .output;
  expect(await put('apiserver-etcd-client', '/registry/a')).toBe('OK\n');
  expect(await put('shop', '/shop/a')).toBe('OK\n');
  expect(await put('shop', '/registry/a')).toContain('permission denied');
  expect(await put('stranger', '/shop/a')).toContain('permission denied');
}

test.skipIf(lacks(SYSTEMD, ETCD))(
  'a cluster gets authentication, a backup and a memory limit',
  { timeout: 1_800_000 },
  async () => {
    const [q1, ...others] = await startWithoutBackup();
    await turnOnAuthentication(q1);

    await q1.run(step('backup', 'backup-first'));
    for (const machine of others) {
      machine.write('/root/backup.invitation', q1.read('/root/backup.invitation'));
      await machine.run(step('backup', 'backup-others'));
    }
    await expect.poll(async () => (await q1.attempt('quorate drill')).output, SOON).toContain('ok: the restored data');

    const page = readFileSync(join(import.meta.dirname, '../../docs/production.md'), 'utf8');
    await q1.run(/`(systemctl set-property [^`]+)`/.exec(page)?.[1] ?? expect.fail('production.md sets no limit'));
    // Under cgroup v1, a container has no memory controller, so only the unit shows the limit.
    expect(await q1.run('systemctl cat quorate | grep MemoryMax')).toContain(`MemoryMax=${4 * 1024 ** 3}`);
  },
);
