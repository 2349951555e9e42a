/** The files that the cluster commands write, and the input that they refuse. No member runs. */
import { execFileSync } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { copyFileSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { describe, expect, test, vi } from 'vitest';
import { parse } from 'yaml';
import { DAY_MS } from '#core/base/human-duration.ts';
import { Authority, certificatesIn, newKey } from '#tools/cluster/authority.ts';
import { certificateWarnings, listCertificates } from '#tools/cluster/certs.ts';
import { configText, DEFAULT_OPTIONS, sharedOptions } from '#tools/cluster/config-file.ts';
import { environmentText, parseEnvironment } from '#tools/cluster/environment-file.ts';
import { folderHost } from '#tools/cluster/folder-host.ts';
import { layoutOf } from '#tools/cluster/host.ts';
import { chooseMachine } from '#tools/cluster/machine.ts';
import { checkInbound, checkPorts } from '#tools/cluster/preflight.ts';
import { mergeSettings } from '#tools/cluster/settings.ts';
import { foldersDropIn, MEMBER_UNIT, memberDropIn } from '#tools/cluster/units.ts';
import { freePorts } from '../../../support/free-port.ts';
import { lacks, LINUX } from '../../../support/needs.ts';
import { runQuorate, type CommandResult } from '../../../support/run-subcommand.ts';
import { tempDir } from '../../../support/temp-dir.ts';

const example = (name: string): string =>
  readFileSync(join(import.meta.dirname, '../../../../deploy/systemd', name), 'utf8');

// It listens for over a second.
vi.mock('#tools/cluster/preflight.ts', async (original) => ({
  ...(await original<object>()),
  checkNotDialed: () => {},
}));

const SILENT = { say: () => {}, note: () => {}, warn: () => {} };

describe('the layout of a cluster that is set up by hand', () => {
  test('the unit is the one in deploy/systemd', () => {
    expect(MEMBER_UNIT).toBe(example('quorate.service').replaceAll(/^#.*\n/gm, ''));
  });

  test('the configuration is the one in deploy/systemd, but never bootstraps', () => {
    const layout = layoutOf('/etc/quorate', '/var/lib/quorate/data');
    const host = { ...folderHost('', [], SILENT), layout, isManaged: true };
    const machine = chooseMachine([{ name: 'q1' }], ['10.0.0.11']);
    const member = { machine, dataDir: layout.dataDir, hasBackupKey: false, others: [], installed: undefined };
    expect(parse(configText(host, { ...member, options: DEFAULT_OPTIONS }))).toEqual({
      ...parse(example('quorate.yaml')),
      'initial-cluster': 'q1=https://10.0.0.11:2380',
      'initial-cluster-state': 'existing',
      'initial-cluster-token': undefined,
    });
  });

  test('options that could begin a cluster are not passed on', () => {
    const options = {
      'force-new-cluster': true,
      'restore-from': 'file:///b',
      'initial-cluster-state': 'new',
      'max-txn-ops': 9,
    };
    expect(sharedOptions(options)).toEqual({ 'max-txn-ops': 9 });
  });
});

describe('text from the operator', () => {
  test('an ambiguous address is asked for', () => {
    expect(() => chooseMachine([{ name: 'q1' }], ['10.0.0.1', 'fd00::1'])).toThrow(
      '(10.0.0.1, fd00::1): give --address',
    );
    expect(chooseMachine([{ name: 'q1', address: '[FD00:0::1]' }], []).address).toBe('fd00::1');
  });

  test.for(['0.0.0.0', '::', '10.0.0.1:2379', '10.1', 'a,b', 'fe80::1%eth0'])('%s is no address', (address) => {
    expect(() => chooseMachine([{ name: 'q1', address }], [])).toThrow('invalid address');
  });

  test('only the variables of an S3 backup are kept, and a shell reads them unchanged', () => {
    const secret = 'a"b$c`d\\e f';
    const environment = { AWS_SECRET_ACCESS_KEY: secret, LD_PRELOAD: 'x' };
    expect(mergeSettings({ environment, options: { 'backup-to': 'file:///b' } }).environment).toEqual({});
    const text = environmentText(mergeSettings({ environment, options: { 'backup-to': 's3://b' } }).environment ?? {});
    expect(parseEnvironment('backup.env', text)).toEqual({ AWS_SECRET_ACCESS_KEY: secret });
    expect(execFileSync('sh', ['-c', `${text}printf %s "$AWS_SECRET_ACCESS_KEY"`], { encoding: 'utf8' })).toBe(secret);
  });

  test('a path stays one word in a unit', () => {
    expect(memberDropIn(['/opt/a b/$q'], '/e')).toContain('ExecStart="/opt/a b/$$q"\nEnvironmentFile=-/e\n');
    expect(foldersDropIn(['/usr/100%\nUser=root'])).toContain('\nReadWritePaths="-/usr/100%%\\nUser=root"\n');
  });

  test("no unit names the backup's mount", () => {
    expect(MEMBER_UNIT + foldersDropIn(['/mnt/backup/quorate'])).not.toContain('/mnt');
  });
});

test.for(['rsa', 'ed25519'] as const)(
  'a CA with an %s key renews a certificate with its names and key',
  async (type) => {
    const { privateKey } =
      type === 'rsa' ? generateKeyPairSync(type, { modulusLength: 2048 }) : generateKeyPairSync(type);
    const authority = await Authority.create('ca', privateKey.export({ type: 'pkcs8', format: 'pem' }));
    const first = await Authority.create('earlier', newKey());
    const pem = await first.issue({ commonName: 'a,b', hosts: ['q1', '::1'], usages: ['server'] }, newKey(), DAY_MS);
    const [old, renewed] = certificatesIn(pem + (await authority.renew(pem)));
    expect(renewed!.checkIssued(authority.certificate) && renewed!.verify(authority.certificate.publicKey)).toBe(true);
    expect(renewed!.publicKey.equals(old!.publicKey)).toBe(true);
    for (const field of ['subject', 'subjectAltName', 'keyUsage', 'validFrom'] as const)
      expect(renewed![field]).toEqual(old![field]);
    expect(renewed!.validToDate.getTime()).toBeGreaterThan(Date.now() + 364 * DAY_MS);
  },
);

test.skipIf(lacks(LINUX))('a busy port and a voter that never connects are named', async () => {
  const port = await freePorts(3);
  const machine = chooseMachine([{ name: 'q2', address: '127.0.77.2', port }], []);
  const context = { host: folderHost('', [], SILENT), report: SILENT, timeoutMs: 1, connect: () => expect.fail() };
  {
    await using occupant = createServer().listen(port + 1, '127.0.77.2');
    await once(occupant, 'listening');
    await expect(checkPorts(context, machine)).rejects.toThrow(`port ${port + 1} (EADDRINUSE)`);
  }
  const key = newKey();
  const ca = (await Authority.create('ca', key)).certificate.toString();
  const voter = { id: '1', name: 'q1', peerUrls: [], clientUrls: [], isLearner: false };
  await expect(checkInbound(context, machine, { ca, cert: ca, key }, [voter])).rejects.toThrow(
    `q1 cannot reach https://127.0.77.2:${port + 1}`,
  );
});

describe.skipIf(lacks(LINUX))('a machine after init', () => {
  async function initialized(): Promise<{ dir: string; run: (...words: string[]) => Promise<CommandResult> }> {
    const dir = tempDir('quorate-init-');
    const run = (...words: string[]): Promise<CommandResult> => runQuorate(...words, '--dir', dir);
    expect(
      await run('init', '--name', 'q1', '--address', '127.0.77.1', '--port', `${await freePorts(3)}`),
    ).toMatchObject({
      exitCode: 0,
    });
    return { dir, run };
  }

  test('init never creates a second cluster, and overwrites no key', async () => {
    const { dir, run } = await initialized();
    expect((await run('init')).error).toContain('exists already');
    expect((await run('init', '--name', 'q2')).error).toContain('already has another member');
    const other = join(dir, 'other.pem');
    await run('certs', 'new-ca', other);
    expect((await run('certs', 'new-ca', other)).error).toContain('never overwritten');
    expect((await run('init', '--cacert', other, '--ca-key', other)).error).toContain('ca.key holds another key');
    rmSync(join(dir, 'data'), { recursive: true });
    expect((await run('init')).error).toContain('has lost');
    expect(existsSync(join(dir, 'data'))).toBe(false);
  });

  test('with -w json, an error is JSON too', async () => {
    const { run } = await initialized();
    for (const [words, exitCode, message] of [
      [['init', '--name', 'q2'], 1, 'already has another member'],
      [['join'], 128, 'give an invitation'],
      [['certs', 'renew', '--if-dew'], 1, 'Unknown argument'],
    ] as const) {
      const result = await run(...words, '-w', 'json');
      expect([result.exitCode, JSON.parse(result.out)]).toEqual([
        exitCode,
        { error: expect.stringContaining(message) },
      ]);
      expect(result.error).toContain(message);
    }
  });

  test('no message quotes an invitation', async () => {
    const { dir, run } = await initialized();
    const cut = '{"settings": {"caKey": SECRET';
    writeFileSync(join(dir, 'cut'), cut);
    for (const argument of [join(dir, 'cut'), cut]) {
      const { exitCode, error } = await run('join', argument);
      expect([exitCode, error.includes('invitation'), error.includes('SECRET')]).toEqual([1, true, false]);
    }
  });

  test('certs warns of the CA and of clients, which the timer does not renew', async () => {
    const { dir, run } = await initialized();
    await run('certs', 'issue', 'app', '--out', join(dir, 'out'));
    copyFileSync(join(dir, 'out/app.crt'), join(dir, 'out/other.crt'));
    expect((await run('certs', 'issue', 'other', '--out', join(dir, 'out'))).error).toContain('certificate of CN=app');
    const warningsIn = (days: number): string[] =>
      certificateWarnings(listCertificates(layoutOf(dir, ''), Date.now() + days * DAY_MS), true);
    expect(warningsIn(240)).toEqual([]);
    expect(warningsIn(250)).toHaveLength(4);
    expect(warningsIn(250).at(-1)).toMatch(/app.crt expires on .*no timer renews a client/);
    expect(warningsIn(3300)[0]).toContain('no timer renews a CA');
  });
});
