/** The findings of `quorate doctor` that a single member can provoke. */
import { execFile } from 'node:child_process';
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { afterAll, describe, expect, test, vi, type TestContext } from 'vitest';
import { parse } from 'yaml';
import { PROBE_NAME } from '#adapters/backup/s3/conditional-writes.ts';
import { DAY_MS } from '#core/base/human-duration.ts';
import { WallClock } from '../../faults/machine/wall-clock.ts';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { CertificateFolder } from '../../support/certificates.ts';
import { FaultyDisks, faultyDisksUnavailable } from '../../support/faulty-disk.ts';
import { terminate } from '../../support/filled-cluster.ts';
import { freePort } from '../../support/free-port.ts';
import { sample } from '../../support/metrics.ts';
import { ETCD, lacks, need, optional } from '../../support/needs.ts';
import { promqlUse } from '../../support/promql.ts';
import { quorateCommand, startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { etcdIsAtLeast, startEtcd } from '../../support/real-etcd.ts';
import { runQuorate } from '../../support/run-subcommand.ts';
import type { Command, ServerKind, ServerOptions } from '../../support/server-process.ts';
import { waitFor } from '../../support/wait-for.ts';
import { startBucket } from '../backup/bucket.ts';
import { examine, expectSoon, SHORT_TIMEOUTS } from './support.ts';

vi.setConfig({ testTimeout: 180_000, maxConcurrency: 4 });
withBundleForFile();

const KINDS: ServerKind[] = ['quorate', 'etcd'];
const RULES = new URL('../../../deploy/prometheus/quorate-rules.yaml', import.meta.url);
const folder = new CertificateFolder();
afterAll(() => folder.remove());

async function start(
  { skip, onTestFinished }: TestContext,
  kind: ServerKind,
  options: ServerOptions = {},
  command?: Command,
) {
  skip(kind === 'etcd' && lacks(ETCD));
  const server = await (kind === 'etcd' ? startEtcd(options) : startQuorate(options, command));
  const client = new RawClient(server.endpoint);
  onTestFinished(() => server.stop());
  onTestFinished(() => client.close());
  return { server, client };
}

function metricsOfAlert(name: string): string[] {
  const { groups } = parse(readFileSync(RULES, 'utf8')) as { groups: { rules: { alert: string; expr: string }[] }[] };
  const rules = groups.flatMap((group) => group.rules).filter(({ alert }) => alert === name);
  return rules.flatMap(({ expr }) => promqlUse(expr).selectors.map(({ metric }) => metric));
}

describe('doctor', { concurrent: true }, () => {
  test('reports refused clients, with their limit', async (context) => {
    const { file, args } = quorateCommand();
    const command: Command = {
      kind: 'quorate',
      file: 'sh',
      args: ['-c', 'ulimit -n 600 && exec "$0" "$@"', file, ...args],
    };
    const { server, client } = await start(context, 'quorate', { flags: ['--max-request-bytes=1000'] }, command);
    // The second run would show a refusal that the first has caused.
    for (let i = 0; i < 2; i++) expect((await examine(server)).refusals).toMatch(/^ok/);
    await expect(client.put({ key: 'k', value: Buffer.alloc(2000) })).rejects.toThrow('request is too large');
    expect((await examine(server)).refusals).toMatch(/^note .*"request-size" once/);

    const sockets = Array.from({ length: 400 }, () =>
      connect(server.clientPort, '127.0.0.1')
        .on('error', () => {})
        .resume(),
    );
    await expect.poll(() => sockets.some(({ closed }) => closed)).toBe(true);
    for (const socket of sockets) socket.destroy();
    expect((await examine(server)).refusals).toMatch(/^warning .*"connections"/);
    const metrics = await (await fetch(`${server.clientUrl}/metrics`)).text();
    const isExported = (name: string): boolean => metrics.includes(`${name}{limit="connections"}`);
    expect(metricsOfAlert('quorateClientsRefused').map(isExported)).toEqual([true, true]);
  });

  test('reports unreadable files, failed scrubs, and a slow and a stalled disk', async (context) => {
    context.skip(lacks(faultyDisksUnavailable));
    const disks = new FaultyDisks();
    context.onTestFinished(() => disks.remove());
    const { server, client } = await start(context, 'quorate', { dataDir: disks.dataDir('n1') }, disks.command);
    // The member restarts after lasting read errors, so doctor's code is loaded before they begin.
    expect((await examine(server)).repair).toMatch(/^ok/);
    const endFailures = disks.failReads('n1', { files: 'wal' });
    server.signal('SIGUSR2');
    await expect
      .poll(() => examine(server), { interval: 300 })
      .toMatchObject({
        repair: expect.stringMatching(/^failure .*cannot read its files/),
        scrub: expect.stringMatching(/^warning .*failed/),
      });
    endFailures();
    disks.inject('n1', 'slow');
    for (let i = 0; i < 5; i++) await client.put({ key: 'k', value: '' });
    expect((await examine(server)).disk).toMatch(/^warning .*WAL syncs .* took over/);
    disks.inject('n1', 'wal');
    client.put({ key: 'k', value: '' }).catch(() => {});
    await expectSoon(server, 'disk', /^failure .*no writes/, ...SHORT_TIMEOUTS);
  });

  test.for(KINDS)("passes kubeadm's layout on %s, and reports expiring certificates", async (kind, context) => {
    const ca = await folder.authority(kind);
    const [own, peer, user] = await Promise.all([
      ca.issue(`${kind}-server`),
      ca.issue(`${kind}-peer`),
      ca.issue(`${kind}-user`),
    ]);
    const { server } = await start(context, kind, {
      isSecure: true,
      member: { peerUrl: `https://127.0.0.1:${await freePort()}` },
      flags: [
        `--cert-file=${own.certFile}`,
        `--key-file=${own.keyFile}`,
        `--trusted-ca-file=${ca.caFile}`,
        '--client-cert-auth',
        `--listen-metrics-urls=http://127.0.0.1:${await freePort()}`,
        ...ca.peerFlags(peer),
      ],
    });
    const flags = [`--cacert=${ca.caFile}`, `--cert=${user.certFile}`, `--key=${user.keyFile}`, '--skip=backup'];
    const healthy = await examine(server, ...flags);
    expect([healthy.problems, healthy.authentication]).toEqual([[], 'ok [n1] clients need a client certificate']);
    expect(healthy.certificates).toContain(`"CN=${kind}" expires`);

    for (const name of ['server', 'peer', 'user']) await ca.issue(`${kind}-${name}`, { days: 0.5 });
    await expectSoon(server, 'certificates', /^warning .*-server" expires in 12 h\nwarning .* in --cert/, ...flags);
    await expectSoon(server, 'peer-certificates', /^warning .*-peer" expires in 12 h/, ...flags);
    await ca.issue(`${kind}-server`, { days: -1 });
    await expectSoon(server, 'certificates', /^failure .*expired 24 h ago/, ...flags, ...SHORT_TIMEOUTS);
    await ca.issue(`${kind}-server`, { notBefore: new Date(Date.now() + DAY_MS) });
    await expectSoon(server, 'certificates', /^failure .*becomes valid in 24 h/, ...flags, ...SHORT_TIMEOUTS);
  });

  test('reports plaintext listeners that bypass client certificates, and an unreachable peer port', async (context) => {
    const ca = await folder.authority('plaintext');
    const { certFile, keyFile } = await ca.issue('plaintext-member');
    const [clientUrl, port] = [`https://127.0.0.1:${await freePort()}`, await freePort()];
    await start(context, 'quorate', {
      member: {
        clientUrl,
        peerUrl: `https://127.0.0.1:${await freePort()}`,
        listenPeerUrl: `https://127.0.0.1:${await freePort()}`,
      },
      flags: [
        `--listen-client-urls=${clientUrl},http://0.0.0.0:${port},http://127.0.0.1:${await freePort()}`,
        `--cert-file=${certFile}`,
        `--key-file=${keyFile}`,
        `--trusted-ca-file=${ca.caFile}`,
        '--client-cert-auth',
        '--peer-auto-tls',
      ],
    });
    const flags = [`--cacert=${ca.caFile}`, `--cert=${certFile}`, `--key=${keyFile}`];
    const unnamed = await examine({ clientUrl }, ...flags);
    expect(unnamed.authentication).toMatch(/^unknown .*0\.0\.0\.0.*without TLS\nnote .*127\.0\.0\.1.*without TLS/);
    expect(unnamed['peer-certificates']).toMatch(/^unknown \[n1\] cannot read the certificate/);
    const named = await examine({ clientUrl }, ...flags, `--endpoints=http://127.0.0.1:${port}`);
    expect(named.authentication).toMatch(/^warning .*without any credentials/);
  });

  test.for(KINDS)(
    'changes nothing on %s, and reports quota usage, the NOSPACE alarm and logins without TLS',
    async (kind, context) => {
      const { server, client } = await start(context, kind, { flags: ['--quota-backend-bytes=4000000'] });
      // A new member appends entries of its own.
      await waitFor(async () => {
        const { raftIndex } = await client.status();
        expect((await examine(server, '--deep', '--skip=backup')).problems).toEqual([]);
        expect((await client.status()).raftIndex).toBe(raftIndex);
      });

      const fill = (bytes: number): Promise<unknown> => client.put({ key: 'k', value: 'v'.repeat(bytes) });
      // etcd's file grows in uneven steps, so it may reject the last of these.
      for (let i = 0; i < 33; i++) await fill(100_000).catch(() => {});
      await expectSoon(server, 'quota', /^(?:warning|failure) .*% of 4.0 MB/);
      await expect(fill(1_400_000)).rejects.toThrow('space exceeded');
      await expectSoon(server, 'alarms', /^failure .*NOSPACE/);

      for (const name of ['root', 'app'])
        await client.unary('etcdserverpb.Auth', 'UserAdd', { name, password: 'secret' });
      await client.unary('etcdserverpb.Auth', 'UserGrantRole', { user: 'root', role: 'root' });
      await client.unary('etcdserverpb.Auth', 'AuthEnable', {});
      const limited = await examine(server, '--user=app:secret');
      expect(limited).toMatchObject({
        members: 'ok [n1] serving',
        authentication: 'note [n1] clients log in without TLS',
      });
      expect(limited.alarms).toMatch(/^(?:failure|unknown)/);
      expect((await examine(server)).quota).toMatch(/^(?:warning|failure)/);
      const wrong = await runQuorate('doctor', `--endpoints=${server.endpoint}`, '--user=app:wrong');
      expect([wrong.exitCode, wrong.error]).toEqual([1, expect.stringContaining('authentication failed')]);
    },
  );

  test('reports missing compaction, an overdue scrub and a wrong clock', async (context) => {
    const clock = new WallClock(join(folder.dir, 'clock'));
    const { server, client } = await start(context, 'quorate', { env: clock.env });
    expect(await examine(server)).toMatchObject({
      problems: ['backup: warning [n1] no continuous backup'],
      'fault-tolerance': 'note [] a single voter tolerates no failure',
      compaction: 'note [n1] the history has not been compacted yet',
      certificates: 'not-applicable [n1] no TLS',
      authentication: 'note [n1] clients on the same machine need no credentials',
      data: 'not-applicable [] a single member',
      scrub: 'note [n1] the first scrub since the start is still to come',
    });
    for (let i = 0; i < 101; i++)
      await Promise.all(Array.from({ length: 100 }, () => client.put({ key: 'k', value: '' })));
    // The member now dates its compaction and its scrub three days back. Node's Date header is not affected.
    clock.set(-3 * DAY_MS);
    expect((await examine(server)).compaction).toMatch(/^warning .*never compacted/);
    server.signal('SIGUSR2');
    await expectSoon(server, 'scrub', /^warning .*overdue: none for 3 days/);
    await client.compact({ revision: 2, physical: true });
    expect((await examine(server)).compaction).toMatch(/^warning .*no compaction for 3 days/);
    clock.reset();
    await client.compact({ revision: 10_000, physical: true });
    server.signal('SIGUSR2');
    await expectSoon(server, 'scrub', /^ok/);

    const ownClock = new WallClock(join(folder.dir, 'own-clock'));
    const { file, args } = quorateCommand();
    const words = [...args, `--endpoints=${server.endpoint}`, 'doctor', '--skip=backup'];
    const runShifted = (offsetMs: number): Promise<[unknown, string]> => {
      ownClock.set(offsetMs);
      return new Promise((resolve) => {
        execFile(file, words, { env: { ...process.env, ...ownClock.env } }, (error, out) =>
          resolve([error?.code, out]),
        );
      });
    };
    expect((await runShifted(-30 * DAY_MS))[1]).toMatch(/^WARNING +clocks +n1: 30 days ahead of this machine$/m);
    const [code, text] = await runShifted(30 * DAY_MS);
    expect(text).toMatch(/^WARNING +clocks +n1: 30 days behind this machine\n +next: check NTP/m);
    expect(text).toMatch(/^warning: 1, note.*skipped: backup$/m);
    expect(code).toBe(2);
  });

  test('reports a failing backup, a full prefix quota and disabled scrubs', async (context) => {
    const dir = join(folder.dir, 'backup');
    const flags = [
      `--backup-to=file://${dir}`,
      '--backup-interval=100ms',
      '--scrub-interval=0',
      '--prefix-quota=/jobs/=1keys',
    ];
    const { server, client } = await start(context, 'quorate', { flags });
    await expectSoon(server, 'backup', /^ok .*every committed write/);
    renameSync(dir, `${dir}.moved`);
    writeFileSync(dir, '');
    await client.put({ key: '/jobs/1', value: '' });
    await expectSoon(server, 'backup', /^failure .*behind.*failed attempts/);
    const alerted = metricsOfAlert('quorateBackupBehind');
    expect(alerted).toHaveLength(1);
    expect(await sample(server.endpoint, alerted[0]!)).toBeGreaterThan(0.5);
    await expectSoon(server, 'quota', /^warning .*\/jobs\/ has used 100%/);
    await expectSoon(server, 'scrub', /^warning .*off/);
  });

  test('reports a backup that is starting, one that lags, and one that cannot start', async (context) => {
    const ends: (() => Promise<unknown>)[] = [];
    context.onTestFinished(async () => {
      for (const end of ends.reverse()) await end();
    });
    const { proxy, destination } = await startBucket(ends);
    const holdUploads = (): (() => void) => {
      const { promise, resolve } = Promise.withResolvers<void>();
      proxy.handler = async ({ method, url, forward }) => {
        if (method !== 'GET' && !url.includes(PROBE_NAME)) await promise;
        return forward();
      };
      return resolve;
    };
    const release = holdUploads();
    const flags = [`--backup-to=${destination.url}`, '--backup-interval=100ms'];
    const env = { NODE_OPTIONS: `--import=${new URL('skip-a-minute.mjs', import.meta.url).href}` };
    const { server, client } = await start(context, 'quorate', { flags, env });
    await expectSoon(server, 'backup', /^note .*is starting the backup/);
    release();
    await expectSoon(server, 'backup', /^ok .*every committed write/);
    holdUploads();
    await client.put({ key: 'k', value: '' });
    await expectSoon(server, 'backup', /^ok .*the backup is .* behind$/);
    server.signal('SIGWINCH');
    await expectSoon(server, 'backup', /^warning .*the backup is .* behind$/);

    await server.kill();
    proxy.handler = ({ method, forward }) =>
      method === 'GET' ? forward() : Promise.resolve({ status: 403, body: '' });
    await server.restart([`--backup-to=${destination.url.replace('?', '-empty?')}`]);
    await expectSoon(server, 'backup', /^failure .*has no current snapshot; failed attempts/);
  });

  test('notes a disabled quota and the auto-compaction retention, warns at 87% of the quota, and fails at 98%', async (context) => {
    const { server, client } = await start(context, 'quorate', {
      flags: ['--quota-backend-bytes=-1', '--auto-compaction-retention=1h'],
    });
    await client.put({ key: 'k', value: 'v'.repeat(1_000_000) });
    await expectSoon(server, 'quota', /^note .*uses 1\.\d MB, and has no quota/);
    for (const [share, status] of [
      [0.87, 'warning'],
      [0.98, 'failure'],
    ] as const) {
      await terminate(server);
      await server.restart([`--quota-backend-bytes=${Math.round(1_000_000 / share)}`]);
      const { quota, compaction } = await examine(server);
      expect(quota).toMatch(new RegExp(`^${status} .*% of .* used`));
      expect(compaction).toBe(
        'note [n1] the history has not been compacted yet; --auto-compaction-retention is 1h0m0s',
      );
    }
  });

  test('advises a defragmentation if free pages fill the quota of etcd', async (context) => {
    const { server, client } = await start(context, 'etcd');
    for (let i = 0; i < 30; i++) await client.put({ key: 'k', value: 'v'.repeat(100_000) });
    await client.compact({ revision: 31, physical: true });
    const { dbSize } = await client.status();
    await terminate(server);
    await server.restart([`--quota-backend-bytes=${Math.round(Number(dbSize) / 0.87)}`]);
    const { out } = await runQuorate('doctor', `--endpoints=${server.endpoint}`);
    expect(out).toMatch(/^WARNING +quota .*% of .* used\n +next: `etcdctl defrag` frees/m);
  });

  test('reports the quota of etcd 3.5 as unknown without its metrics', async (context) => {
    context.skip(lacks(ETCD, optional(need('etcd 3.5', () => !etcdIsAtLeast('3.6')))));
    const flags = [`--listen-client-http-urls=http://127.0.0.1:${await freePort()}`];
    const { server } = await start(context, 'etcd', { flags });
    expect((await examine(server)).quota).toMatch(/^unknown \[n1\] cannot read the metrics/);
  });

  test('reports a CORRUPT alarm, and reports authentication as unknown if its probe cannot connect', async (context) => {
    const { server, client } = await start(context, 'quorate');
    const port = await freePort();
    const memberID = (await client.status()).header.member_id;
    await client.unary('etcdserverpb.Maintenance', 'Alarm', { action: 1, memberID, alarm: 2 });
    const balancer = createServer((socket) => {
      const upstream = connect(Number(new URL(server.clientUrl).port), '127.0.0.1');
      pipeline(socket, upstream, socket, () => {});
    }).listen(port, '127.0.0.1');
    balancer.maxConnections = 1;
    context.onTestFinished(() => void balancer.close());
    const { alarms, authentication } = await examine({ clientUrl: `http://127.0.0.1:${port}` });
    expect(alarms).toMatch(/^failure .*CORRUPT/);
    expect(authentication).toMatch(new RegExp(`^unknown .*:${port}: `, 'm'));
  });

  test('reports an unauthenticated port, missing metrics, endpoints of two clusters, and an unreachable cluster', async (context) => {
    const member = { peerUrl: `http://127.0.0.1:${await freePort()}` };
    const http = `http://127.0.0.1:${await freePort()}`;
    const listenPeerUrl = `http://127.0.0.1:${await freePort()}`;
    const [{ server }, twin, other] = await Promise.all([
      start(context, 'quorate', { member }),
      start(context, 'quorate', { member: { ...member, listenPeerUrl } }),
      start(context, 'quorate', { flags: [`--listen-client-http-urls=${http}`] }),
    ]);
    for (const { clientUrl } of [twin.server, other.server]) {
      const { members } = await examine(server, `--endpoints=${clientUrl}`);
      expect(members).toContain(`failure [] ${clientUrl} leads to another cluster`);
    }
    // Without the command line, nothing shows that the port is bound to loopback.
    const blind = await examine(other.server);
    expect(blind.authentication).toMatch(/^warning .*without any credentials/);
    expect(blind.backup).toMatch(/^unknown .*cannot read the metrics/);
    expect((await examine(other.server, `--metrics-urls=${http}`, '--skip=backup')).problems).toEqual([]);

    await other.client.unary('etcdserverpb.Auth', 'UserAdd', { name: 'root', password: 'secret' });
    await other.client.unary('etcdserverpb.Auth', 'UserGrantRole', { user: 'root', role: 'root' });
    await other.client.unary('etcdserverpb.Auth', 'AuthEnable', {});
    expect((await examine(other.server)).members).toMatch(/^unknown \[\] http.*user name is empty/);

    await terminate(server);
    const partial = await examine(twin.server, `--endpoints=${server.clientUrl}`);
    expect(partial.members).toMatch(/^warning \[\] .*connection refused/);
    const { exitCode, members, problems: _, ...rest } = await examine(server, '--dial-timeout=2s');
    expect([exitCode, members]).toEqual([1, expect.stringMatching(/^failure .*connection refused/)]);
    expect(Object.values(rest).filter((lines) => !lines.startsWith('unknown'))).toEqual([]);
    expect((await runQuorate('doctor', `--endpoints=${server.endpoint}`, '--skip=bakup')).exitCode).toBe(128);
  });
});
