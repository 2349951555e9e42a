/** Runs "The way back" of docs/migrate-from-etcd.md. migration.long.test.ts covers the return with new members. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { credentials } from '@grpc/grpc-js';
import { expect, onTestFinished, test } from 'vitest';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { type GuideMember, MigrationGuide, readSteps } from '../../support/migration-guide.ts';
import { ETCD, lacks } from '../../support/needs.ts';
import { quorateCommand } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { etcdSeries, etcdToolPath } from '../../support/real-etcd.ts';
import { until } from '../../support/until.ts';
import { FolderMachine, WAIT_MS, workDirectory } from '../cluster-commands/folder-machine.ts';

const available = !lacks(ETCD);
const isOf36 = available && etcdSeries() === '3.6';
if (isOf36) console.info('skipped: back to etcd through a snapshot: 3.6 opens only what a cluster of 3.6 has saved');

const LONG = { timeout: 600_000 };

withBundleForFile();

test.skipIf(lacks(ETCD))(
  'etcd replaces a member that `join` set up, with its directory and configuration',
  LONG,
  async () => {
    const work = workDirectory();
    const [q1, q2, q3] = [new FolderMachine(work, 'q1'), new FolderMachine(work, 'q2'), new FolderMachine(work, 'q3')];
    await q1.run('init', ...q1.identity, '--backup-to', `file://${work}/backup`);
    await q1.ready();
    for (const machine of [q2, q3]) await machine.run('join', await q1.invite(machine));
    const client = clientOf(q1);
    await client.put({ key: 'k1', value: 'x' });
    await untilVersion('3.7', [q1, q2, q3]);
    for (const version of ['3.6', '3.5'].filter((each) => each >= etcdSeries())) {
      await client.downgrade('ENABLE', version);
      await untilVersion(version, [q1, q2, q3]);
    }

    const members = await convert(q3);

    expect(members).toMatch(/^q3 .* ok +etcd /m);
    await client.put({ key: 'k2', value: 'x' });
    expect(await keysOf(clientOf(q3))).toEqual(['k1', 'k2']);
    await q3.run('certs', 'renew');
  },
);

test.runIf(available && !isOf36)(
  'the directory of a killed member restores into three etcd members',
  LONG,
  async () => {
    const guide = await MigrationGuide.create();
    onTestFinished(() => guide.end());
    const q1: GuideMember = { name: 'q1', host: 11, kind: 'quorate' };
    await guide.found(q1, [q1]);
    await connect(guide.endpoint(q1)).put({ key: 'k1', value: 'x' });
    await guide.kill('q1');

    const members = [7, 8, 9].map((host): GuideMember => ({ name: `e${host}`, host, kind: 'etcd' }));
    const cluster = members.map(({ name, host }) => `${name}=http://10.0.0.${host}:2380`).join();
    for (const { name, host } of members) {
      await guide.run('snapshot-back', (code) =>
        code
          .replace('etcdctl snapshot save', 'quorate snapshot save --data-dir /var/lib/q1')
          .replace('/var/lib/restored', `/var/lib/${name}`)
          .replace('--name e9', `--name ${name}`)
          .replace(/--initial-cluster \S+/, `--initial-cluster ${cluster}`)
          .replace(/(-peer-urls http:\/\/10\.0\.0)\.9/, `$1.${host}`),
      );
    }
    await Promise.all(members.map((member) => guide.startRestored(member, join(guide.dir, member.name))));
    for (const member of members) expect(await keysOf(connect(guide.endpoint(member)))).toEqual(['k1']);
  },
);

/** Runs the page's commands in the machine's folder, and acts as systemd. Resolves to the last command's output. */
async function convert(machine: FolderMachine): Promise<string> {
  const { file, args } = quorateCommand();
  const quorate = [file, ...args].map((word) => `'${word}'`).join(' ');
  const local = (command: string): string =>
    command
      .replace(/^quorate (.*)/, `${quorate} $1 --dir ${machine.dir}`)
      .replace('runuser -u quorate -- /opt/quorate/quorate', quorate)
      .replaceAll(/\/(?:var\/lib\/quorate|etc\/quorate|etc\/systemd\/system)\//g, `${machine.dir}/`)
      .replace('/usr/local/bin/etcd', etcdToolPath('etcd'));
  let output = '';
  for (const command of (readSteps('migrate-from-etcd.md').get('to-etcd') ?? '').split(/ &&\s+/)) {
    if (command === 'systemctl stop quorate') await machine.kill('SIGTERM');
    else if (command === 'systemctl start quorate') await startDropIn(machine);
    else if (command !== 'systemctl daemon-reload')
      output = (await promisify(execFile)('bash', ['-c', local(command)])).stdout;
  }
  return output;
}

async function startDropIn(machine: FolderMachine): Promise<void> {
  const dropIn = readFileSync(join(machine.dir, 'quorate.service.d/etcd.conf'), 'utf8');
  const [, program = '', flag = ''] = /^\[Service\]\nExecStart=\nExecStart=(\S+) (\S+)\n$/.exec(dropIn) ?? [];
  const etcd = spawn(program, [flag], { stdio: ['ignore', 'ignore', 'pipe'] });
  const exited = once(etcd, 'exit');
  onTestFinished(async () => {
    etcd.kill('SIGKILL');
    await exited;
  });
  let log = '';
  etcd.stderr.on('data', (chunk) => (log += String(chunk)));
  await until('etcd serves', async () => log.includes('ready to serve client requests'), WAIT_MS).catch(() =>
    expect.fail(`etcd does not serve:\n${log.slice(-3000)}`),
  );
}

/** Reads the metric that the page names. */
async function untilVersion(version: string, machines: readonly FolderMachine[]): Promise<void> {
  for (const { address, port } of machines) {
    const metrics = async (): Promise<string> => (await fetch(`http://${address}:${port + 2}/metrics`)).text();
    const line = `\netcd_cluster_version{cluster_version="${version}"} 1\n`;
    await until(`cluster version ${version}`, async () => (await metrics()).includes(line), WAIT_MS);
  }
}

function clientOf(machine: FolderMachine): RawClient {
  const { ca, key, cert } = machine.credentials();
  const tls = credentials.createSsl(Buffer.from(ca), Buffer.from(key), Buffer.from(cert));
  return connect(`${machine.address}:${machine.port}`, { 'grpc.ssl_target_name_override': 'localhost' }, tls);
}

function connect(...args: ConstructorParameters<typeof RawClient>): RawClient {
  const client = new RawClient(...args);
  onTestFinished(() => client.close());
  return client;
}

async function keysOf(client: RawClient): Promise<string[]> {
  const { kvs } = await client.range({ key: 'k', range_end: 'l' });
  return kvs.map(({ key }) => Buffer.from(key).toString());
}
