/**
 * On a machine with several addresses, a member's certificate names only its advertised address, so peers refuse it
 * unless it dials from that address. Runs two members in a private network namespace.
 */
import { spawn, type ChildProcess } from 'node:child_process';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { CertificateFolder } from '../../support/certificates.ts';
import { ability, etcdSince, lacks } from '../../support/needs.ts';
import { quorateCommand } from '../../support/quorate-process.ts';
import { etcdCommand } from '../../support/real-etcd.ts';
import type { Command } from '../../support/server-process.ts';
import { targetKinds } from '../../support/target.ts';
import { tempDir } from '../../support/temp-dir.ts';

const HOSTS = ['10.99.0.1', '10.99.0.2'];
/** By default, connections to 10.99.0.1 come from an address that no certificate names. */
const NETWORK = `ip link set lo up
ip address add 10.99.0.9/24 dev lo
ip address add 10.99.0.1/32 dev lo && ip address add 10.99.0.2/32 dev lo
ip route replace local 10.99.0.1 dev lo table local src 10.99.0.9
ip route replace local 10.99.0.2 dev lo table local src 10.99.0.9
`;

const NAMESPACE = ability('root, unshare and ip', 'unshare', '-n', 'ip', 'link', 'set', 'lo', 'up');

const folder = new CertificateFolder();
const dir = tempDir('quorate-addresses-', afterAll);
let running: ChildProcess | undefined;
const flags: string[][] = [];

withBundleForFile();
beforeAll(async () => {
  const authority = await folder.authority('ours');
  const peerUrl = (host: string): string => `https://${host}:2380`;
  for (const [i, host] of HOSTS.entries()) {
    const { certFile, keyFile } = await authority.issue(`m${i}`, { hosts: [host] });
    flags.push([
      `--name=m${i}`,
      `--data-dir=${join(dir, `m${i}`)}`,
      `--listen-client-urls=http://${host}:2379`,
      `--advertise-client-urls=http://${host}:2379`,
      `--listen-peer-urls=${peerUrl(host)}`,
      `--initial-advertise-peer-urls=${peerUrl(host)}`,
      `--initial-cluster=${HOSTS.map((other, n) => `m${n}=${peerUrl(other)}`).join(',')}`,
      `--peer-cert-file=${certFile}`,
      `--peer-key-file=${keyFile}`,
      `--peer-trusted-ca-file=${authority.caFile}`,
      '--peer-client-cert-auth',
    ]);
  }
});
afterEach(async () => {
  const { pid } = running ?? {};
  if (pid !== undefined) process.kill(-pid, 'SIGKILL');
  running = undefined;
  await rm(join(dir, 'm0'), { recursive: true, force: true });
  await rm(join(dir, 'm1'), { recursive: true, force: true });
});
afterAll(async () => {
  folder.remove();
});

/** Resolves with the log lines that show the outcome: both members serve, or one refused the other. */
function outcome({ file, args }: Command, gate: boolean): Promise<string> {
  const quote = (word: string): string => `'${word.replaceAll("'", `'\\''`)}'`;
  const start = (own: readonly string[]): string =>
    [file, ...args, ...own, `--feature-gates=SetMemberLocalAddr=${gate}`].map(quote).join(' ');
  const script = `set -e\n${NETWORK}${flags.map((own) => `${start(own)} 2>&1 &`).join('\n')}\nwait`;
  const child = spawn('unshare', ['-n', 'sh', '-c', script], { detached: true, stdio: ['ignore', 'pipe', 'inherit'] });
  running = child;
  return new Promise((resolve, reject) => {
    let log = '';
    child.stdout.on('data', (chunk: Buffer) => {
      log += chunk.toString();
      if (log.includes('rejected connection on peer endpoint')) resolve('refused');
      if (log.match(/ready to serve client requests/g)?.length === HOSTS.length) resolve('served');
    });
    child.on('exit', () => reject(new Error(`the members ended: ${log.slice(-2000)}`)));
  });
}

// etcd has the gate since 3.6.
const kinds = targetKinds().filter((kind) => kind === 'quorate' || !lacks(etcdSince('3.6')));

describe.skipIf(lacks(NAMESPACE)).each(kinds)(
  '%s members with peer TLS on a machine with several addresses',
  (kind) => {
    const command = kind === 'etcd' ? etcdCommand : quorateCommand;

    test('connect from their advertised address with the SetMemberLocalAddr feature gate', async () => {
      expect(await outcome(command(), true)).toBe('served');
    });

    test('are refused by their peers without the SetMemberLocalAddr feature gate', async () => {
      expect(await outcome(command(), false)).toBe('refused');
    });
  },
);
