/** Replaces the members of a real etcd cluster by `join` and `leave`. Its CA has an RSA key, like kubeadm's. */
import { execFileSync, spawn } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { Authority, newKey } from '#tools/cluster/authority.ts';
import { fixedRelease } from '#core/membership/etcd-releases.ts';
import { freePort } from '../../support/free-port.ts';
import { ETCD, lacks, need, optional } from '../../support/needs.ts';
import { etcdBinDir, etcdToolPath } from '../../support/real-etcd.ts';
import { TlsWriter } from '../../support/tls-writer.ts';
import { FolderMachine, workDirectory } from './folder-machine.ts';

const version =
  etcdBinDir() && /Version: (\S+)/.exec(execFileSync(etcdToolPath('etcd'), ['--version'], { encoding: 'utf8' }))?.[1];
const isOld = version !== undefined && fixedRelease(version) !== undefined;

test.skipIf(lacks(ETCD, optional(need('an etcd that applies some writes that quorate rejects', () => isOld))))(
  'join warns of an old etcd, and leave removes its member',
  { timeout: 600_000 },
  async () => {
    const { machines, writer, joining, client } = await startEtcdCluster();
    const [q1] = machines as [FolderMachine];
    expect((await q1.run('join', ...q1.identity, ...joining)).error).toContain(
      `while etcd ${version} runs beside quorate`,
    );
    expect((await q1.run('leave', '--name', 'e1', ...client)).out).toContain('Voters: e2, e3, q1.');
    await writer.expectNoLoss();
  },
);

test.skipIf(lacks(ETCD, optional(need('a recent etcd in ETCD_BIN_DIR', () => !isOld))))(
  'three etcd members become three quorate members',
  { timeout: 1_200_000 },
  async () => {
    const { machines, writer, joining } = await startEtcdCluster();
    for (const [at, machine] of machines.entries()) {
      await machine.run('join', ...machine.identity, ...joining);
      await machine.run('leave', '--name', `e${at + 1}`);
      await writer.expectNoLoss();
    }
    const [q1] = machines as [FolderMachine];
    expect((await q1.run('members')).out.match(/^\S+(?=.* ok +quorate )/gm)).toEqual(['q1', 'q2', 'q3']);
    expect(q1.read('quorate.yaml')).toContain('quota-backend-bytes: 4000000000');
    expect(q1.read('quorate.yaml')).not.toMatch(/auto-compaction|state: new/);
  },
);

async function startEtcdCluster() {
  const work = workDirectory();
  const file = (name: string, content: string): string => {
    writeFileSync(join(work, name), content);
    return join(work, name);
  };
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  const caKey = privateKey.export({ type: 'pkcs1', format: 'pem' });
  const authority = await Authority.create('etcd-ca', caKey);
  const key = newKey();
  const cert = await authority.issue({ commonName: 'etcd', hosts: ['127.0.0.1'], usages: ['server', 'client'] }, key);
  const ca = authority.certificate.toString();
  const tls = {
    'cert-file': file('e.crt', cert),
    'key-file': file('e.key', key),
    'trusted-ca-file': file('ca.crt', ca),
  };
  const url = async (): Promise<string> => `https://127.0.0.1:${await freePort()}`;
  const members = await Promise.all(
    ['e1', 'e2', 'e3'].map(async (name) => ({ name, client: await url(), peer: await url() })),
  );
  for (const { name, client, peer } of members) {
    const config = {
      name,
      'data-dir': join(work, name),
      'listen-client-urls': client,
      'advertise-client-urls': client,
      'listen-peer-urls': peer,
      'initial-advertise-peer-urls': peer,
      'initial-cluster': members.map((each) => `${each.name}=${each.peer}`).join(),
      'initial-cluster-state': 'new',
      'quota-backend-bytes': 4_000_000_000,
      'enable-grpc-gateway': true,
      'client-transport-security': { ...tls, 'client-cert-auth': true },
      'peer-transport-security': { ...tls, 'client-cert-auth': true },
    };
    const etcd = spawn(etcdToolPath('etcd'), ['--config-file', file(`${name}.json`, JSON.stringify(config))], {
      stdio: 'ignore',
    });
    const exited = once(etcd, 'exit');
    onTestFinished(async () => {
      if (etcd.kill('SIGKILL')) await exited;
    });
  }
  const machines = ['q1', 'q2', 'q3'].map((name) => new FolderMachine(work, name));
  const endpoints = members.map(({ client }) => client);
  const writer = new TlsWriter([...endpoints, ...machines.map((machine) => machine.url)], { ca, cert, key });
  onTestFinished(() => writer.stop());
  writer.start();
  await writer.expectNoLoss();
  const shared = ['--endpoints', endpoints.join(), '--cacert', tls['trusted-ca-file']];
  return {
    machines,
    writer,
    joining: [...shared, '--ca-key', file('ca.key', caKey), '--settings', join(work, 'e1.json')],
    client: [...shared, '--cert', tls['cert-file'], '--key', tls['key-file']],
  };
}
