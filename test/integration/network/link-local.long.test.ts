/** URLs with an IPv6 zone, in a network namespace that has only link-local and loopback addresses. */
import { execFile, spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { CertificateFolder } from '../../support/certificates.ts';
import { ability, lacks } from '../../support/needs.ts';
import { quorateCommand } from '../../support/quorate-process.ts';

const HOSTS = ['fe80::1', 'fe80::2'];
const NETWORK = ['ip link set lo up', ...HOSTS.map((host) => `ip address add ${host}/64 dev lo nodad`)].join(' && ');

const NAMESPACE = ability('root, unshare, ip and IPv6', 'unshare', '-n', 'sh', '-c', NETWORK);

withBundleForFile();

const quote = (word: string): string => `'${word.replaceAll("'", `'\\''`)}'`;
const peerUrl = (host: string): string => `https://[${host}%25lo]:2380`;
const clientUrl = (host: string): string => `http://[${host}%25lo]:2379`;

test.skipIf(lacks(NAMESPACE))('two members with link-local IPv6 addresses and mutual TLS form a cluster', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'link-local-'));
  const folder = new CertificateFolder();
  const authority = await folder.authority('ours');
  const { file, args } = quorateCommand();
  const commands: string[] = [];
  for (const [i, host] of HOSTS.entries()) {
    const flags = [
      `--name=m${i}`,
      `--data-dir=${join(dir, `m${i}`)}`,
      `--listen-client-urls=${clientUrl(host)}`,
      `--advertise-client-urls=${clientUrl(host)}`,
      `--listen-peer-urls=${peerUrl(host)}`,
      `--initial-advertise-peer-urls=${peerUrl(host)}`,
      `--initial-cluster=${HOSTS.map((other, n) => `m${n}=${peerUrl(other)}`).join(',')}`,
      // On one interface the kernel would otherwise dial from the destination's address, which is not in the certificate.
      '--feature-gates=SetMemberLocalAddr=true',
      '--enable-ui',
      ...authority.peerFlags(await authority.issue(`m${i}`, { hosts: [host] })),
    ];
    commands.push(`${[file, ...args, ...flags].map(quote).join(' ')} 2>&1 &`);
  }
  const script = ['set -e', NETWORK, ...commands, 'wait'].join('\n');
  const shell = spawn('unshare', ['-n', 'sh', '-c', script], {
    detached: true,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const pid = shell.pid ?? NaN;
  onTestFinished(() => {
    if (shell.exitCode === null) process.kill(-pid, 'SIGKILL');
    folder.remove();
    rmSync(dir, { recursive: true, force: true, maxRetries: 5 });
  });
  let log = '';
  shell.stdout.on('data', (chunk: Buffer) => (log += chunk.toString()));
  await expect.poll(() => log, { timeout: 40_000 }).toMatch(/(ready to serve client requests.*){2}/s);

  const inside = async (...words: string[]): Promise<string> =>
    (await promisify(execFile)('nsenter', ['-n', '-t', String(pid), ...words])).stdout;
  expect(await inside(file, ...args, 'health', `--url=${clientUrl('fe80::2')}`)).toBe('ok\n');
  // The dashboard asks the other member for its status, at its client URL.
  const get = `require('http').get({ host: 'fe80::1%lo', port: 2379, path: '/ui/api/cluster' }, (r) => r.pipe(process.stdout))`;
  const { members } = JSON.parse(await inside(process.execPath, '--eval', get)) as { members: { status?: object }[] };
  expect(members.map(({ status }) => status)).toEqual([expect.any(Object), expect.any(Object)]);
});
