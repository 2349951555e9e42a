/** The cluster commands on real systemd, from the release archive. The first part follows docs/tutorial.md. */
import { chmodSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { workDirectory } from '../integration/cluster-commands/folder-machine.ts';
import { parseSteps, readSteps } from '../support/migration-guide.ts';
import { lacks } from '../support/needs.ts';
import { newS3Url, startMockS3 } from '../support/s3-server.ts';
import { TlsWriter } from '../support/tls-writer.ts';
import { Container, SYSTEMD } from './container.ts';
import { mountFileServer } from './file-server.ts';
import { NEXT_VERSION, packNextRelease } from './next-release.ts';

const SOON = { timeout: 120_000, interval: 2000 };
const SHARE = 'file:///mnt/backup/share/quorate';
const tutorial = parseSteps(readFileSync(join(import.meta.dirname, '../../docs/tutorial.md'), 'utf8'));
const step = (name: string): string => tutorial.get(name) ?? expect.fail(`the tutorial has no step ${name}`);
const addressOf = (name: string): string => `10.0.0.1${name.slice(1)}`;

async function newMachine(work: string, name: string, address?: string): Promise<Container> {
  chmodSync(work, 0o755);
  const machine = new Container(work, name, address);
  machine.umask = '077';
  await machine.boot();
  await machine.run(step('install'));
  return machine;
}

/** Runs the tutorial's commands for q2 with another name. */
async function add(from: Container, to: Container, options = ''): Promise<string> {
  const adapted = (name: string): string =>
    step(name).replaceAll('q2', to.name).replace('10.0.0.12', addressOf(to.name));
  await from.run(adapted('invite'));
  const path = `/root/${to.name}.invitation`;
  to.write(path, from.read(path));
  return to.run(`${adapted('join')} ${options}`);
}

/** The member serves the new certificate without a restart. */
async function renew(member: Container): Promise<void> {
  const pid = (): Promise<string> => member.run('systemctl show -P MainPID quorate');
  const certificate = (): string => member.read('/etc/quorate/pki/server.crt');
  const [pidBefore, before] = [await pid(), certificate()];
  await member.run('systemctl is-active quorate-certs.timer; systemctl start quorate-certs.service');
  expect(certificate()).toBe(before);
  await member.run('quorate certs renew');
  expect(certificate()).not.toBe(before);
  const client = '-cert /etc/quorate/pki/client.crt -key /etc/quorate/pki/client.key';
  const served = `openssl s_client -connect 127.0.0.1:2379 ${client} </dev/null`;
  await vi.waitFor(async () => expect((await member.attempt(served)).output).toContain(certificate()), SOON);
  expect(await pid()).toBe(pidBefore);
}

/** The last member gets the release in a folder of its own, by a switch of the link. */
async function upgrade(work: string, members: readonly Container[]): Promise<void> {
  const archive = packNextRelease(join(work, 'backup'));
  const inPlace = readSteps('upgrade.md').get('upgrade')!;
  const bySwitch = inPlace
    .replace('tar ', 'mkdir -m 755 /opt/next && tar ')
    .replace('/opt/quorate', '/opt/next && ln -sf /opt/next/quorate /usr/local/bin/quorate');
  for (const [at, member] of members.entries()) {
    await member.run(`rm quorate-*.tar.gz; cp /mnt/backup/${archive} .`);
    await member.run(member === members.at(-1) ? bySwitch : inPlace);
    const listed = JSON.parse(await member.run('quorate members -w json')).members as Record<string, string>[];
    expect(listed.filter(({ release }) => release === `quorate ${NEXT_VERSION}`).map(({ name }) => name)).toEqual(
      members.slice(0, at + 1).map(({ name }) => name),
    );
  }
}

/** By systemd's own times, each member serves again before the next one stops. The containers share their clock. */
async function configureAtOnce(members: readonly Container[]): Promise<void> {
  const outages = await Promise.all(
    members.map(async (member) => {
      expect(await member.run('quorate configure --set watch-progress-notify-interval=10s')).toContain(
        'serves with the new settings',
      );
      const timeOf = async (event: string): Promise<number> =>
        Number(await member.run(`systemctl show -P Active${event}TimestampMonotonic quorate`));
      return [await timeOf('Exit'), await timeOf('Enter')] as const;
    }),
  );
  const times = outages.toSorted(([a], [b]) => a - b).flat();
  expect(times[0]).toBeGreaterThan(0);
  expect(times).toEqual(times.toSorted((a, b) => a - b));
}

/** Kills a dry run while the member is stopped. The next run starts the member again. */
async function interruptDryRun(member: Container): Promise<void> {
  const state = 'systemctl show -P ActiveState quorate';
  await member.run(`quorate recover & pid=$!
    while [ $(${state}) != inactive ]; do kill -0 $pid; sleep 0.05; done; kill -KILL $pid`);
  expect(await member.run(`systemctl is-enabled quorate; ${state}`)).toBe('enabled\ninactive\n');
  await member.run('quorate recover');
  await vi.waitFor(async () => expect(await member.run(state)).toBe('activating\n'), SOON);
}

function call(member: Container, method: string, request: object): Promise<string> {
  const curl = 'cd /etc/quorate/pki; curl -fsS --cacert ca.crt --cert client.crt --key client.key';
  return member.run(`${curl} https://127.0.0.1:2379/v3/kv/${method} -d '${JSON.stringify(request)}'`);
}

const put = (member: Container, key: string): Promise<string> => call(member, 'put', { key: btoa(key) });

async function keysOf(member: Container): Promise<string[]> {
  const { kvs } = JSON.parse(await call(member, 'range', { key: btoa('a'), range_end: btoa('z') }));
  return (kvs as { key: string }[]).map(({ key }) => atob(key));
}

/** Resolves once the backup has every write. */
function drill(member: Container): Promise<string> {
  return vi.waitFor(() => member.run('quorate drill'), SOON);
}

describe.skipIf(lacks(SYSTEMD))('on real systemd', { timeout: 3_600_000 }, () => {
  test('a cluster loses no acknowledged write in its whole life', async () => {
    const work = workDirectory();
    const machine = (name: string): Promise<Container> => newMachine(work, name, addressOf(name));
    const [q1, q2, firstQ3] = await Promise.all([machine('q1'), machine('q2'), machine('q3')]);
    await q1.run(step('init'));
    await q1.run(step('client'));
    const [ca = '', cert = '', key = ''] = ['-ca.crt', '.crt', '.key'].map((end) =>
      q1.read(`/etc/kubernetes/pki/apiserver-etcd-client${end}`),
    );
    const endpoints = ['q1', 'q2', 'q3', 'q4', 'q5', 'q6'].map((name) => `https://${addressOf(name)}:2379`);
    const writer = new TlsWriter(endpoints, { ca, cert, key });
    onTestFinished(() => writer.stop());
    writer.start();
    await add(q1, q2);
    await add(q1, firstQ3);
    const kept = q1.read('/root/q2.invitation');
    expect((await q2.run(step('members'))).match(/ ok /g)).toHaveLength(3);
    expect(await q2.attempt('runuser -u quorate -- cat /etc/quorate/ca.key')).toMatchObject({ isOk: false });
    expect((await q2.attempt('runuser -u nobody -- quorate doctor')).output).toMatch(/next: .*with sudo/);
    await configureAtOnce([q1, q2, firstQ3]);
    await writer.expectNoLoss();

    // A dead machine is replaced, once its peers have noticed the silence.
    await firstQ3.powerOff();
    const [q3, q4, q5] = await Promise.all([machine('q3'), machine('q4'), machine('q5')]);
    expect(await vi.waitFor(() => add(q1, q3, '--replace q3'), SOON)).toContain('Voters: q1, q2, q3.');
    await Promise.all([add(q2, q4), add(q3, q5)]);
    expect((await q5.run(step('members'))).match(/ (?:leader|voter) +ok /g)).toHaveLength(5);
    await q1.run('quorate leave; test -d /var/lib/quorate/data/member');
    expect((await q1.attempt('systemctl is-enabled quorate')).output).toBe('disabled\n');
    expect(await q5.run('quorate leave')).toContain('Voters: q2, q3, q4.');
    await Promise.all([q1.powerOff(), q5.powerOff()]);
    await writer.expectNoLoss();

    for (const member of [q2, q3, q4]) await renew(member);
    await upgrade(work, [q2, q3, q4]);
    await writer.expectNoLoss();

    const recover = async (on: Container, options: string): Promise<void> => {
      const last = writer.revision;
      expect(await on.run(`quorate recover ${options}`)).not.toContain('Before --apply');
      const output = await on.run(`quorate recover ${options} --apply`);
      const lost = writer.forgive(Number(/up to revision (\d+)/.exec(output)?.[1]), last);
      console.info(`${lost} writes after that revision are lost; ${await writer.expectNoLoss()} are kept`);
    };
    await Promise.all([q3.powerOff(), q4.powerOff()]);
    await interruptDryRun(q2);
    await recover(q2, '--gone q3,q4');
    // A machine of the old cluster returns, and starts its member by itself.
    await q3.boot();
    expect(await add(q2, q3)).toContain('The old data is kept in');
    await writer.expectNoLoss();

    await Promise.all([q2.powerOff(), q3.powerOff()]);
    const q6 = await machine('q6');
    q6.write('/root/kept.invitation', kept);
    await recover(q6, '--invitation kept.invitation --gone q2,q3');
    await add(q6, await machine('q1'));
    await writer.expectNoLoss();
  });

  test('a backup is added later on a file server that denies root, and restored to a point in time', async () => {
    const work = workDirectory();
    await mountFileServer(work);
    const [q1, q2] = await Promise.all([
      newMachine(work, 'q1', addressOf('q1')),
      newMachine(work, 'q2', addressOf('q2')),
    ]);
    expect((await q1.attempt('chmod 750 /opt/quorate; quorate init')).output).toContain('`chmod a+rX /opt/quorate`');
    await q1.run('chmod a+rX /opt/quorate; quorate init');
    await q2.run('mkdir /srv/wal; mount -t tmpfs -o mode=755 wal /srv/wal');
    await add(q1, q2, '--wal-dir /srv/wal');
    await put(q1, 'early');
    await q1.run(
      `quorate configure --backup-to ${SHARE} --allow-downtime; quorate invite --out /mnt/backup/invitation`,
    );
    await q2.run('quorate configure --invitation /mnt/backup/invitation --allow-downtime');
    expect((await q2.attempt('ls /mnt/backup/share')).output).toContain('Permission denied');
    await put(q1, 'kept');
    await drill(q2);
    const time = new Date().toISOString();
    await put(q1, 'late');
    await drill(q2);
    expect((await q2.attempt('quorate doctor')).output).toMatch(/^ok +backup/m);
    await q2.run('quorate health');

    for (const member of [q1, q2]) await member.run('systemctl stop quorate');
    await q2.run(`quorate recover --at-time ${time} --gone q1 --apply`);
    await add(q2, q1);
    expect(await keysOf(q1)).toEqual(['early', 'kept']);
    // Three puts, and twice the lock of `configure`.
    expect(await q2.run('quorate inspect /var/lib/quorate/data.before-* -w json')).toContain('"revision":8');
    await q2.run('quorate leave');
    expect(await add(q1, q2)).toContain('and /srv/wal/wal.before-');
    expect(await keysOf(q2)).toEqual(['early', 'kept']);
  });

  test('a backup mount that hangs or is dead prevents neither a start nor a recovery', async () => {
    const work = workDirectory();
    const server = await mountFileServer(work);
    const q1 = await newMachine(work, 'q1', addressOf('q1'));
    // The machine cannot end while one of its processes waits for the server.
    onTestFinished(() => void server.kill('SIGKILL'));
    await q1.run(`quorate init --backup-to ${SHARE}`);
    await put(q1, 'kept');
    await drill(q1);
    await q1.run('systemctl stop quorate');
    server.kill('SIGSTOP');
    const recovered = await q1.run('timeout 300 quorate recover --apply --from /var/lib/quorate/data');
    expect(recovered).toMatch(/has not responded[^]*up to revision 2 from/);
    server.kill('SIGKILL');
    // These are the lines of release 0.4.0.
    await q1.run(`cd /etc/systemd/system/quorate.service.d; rm folders.conf
      printf 'ProtectSystem=strict\\nReadWritePaths=-/mnt/backup/share/quorate\\n' >>cluster.conf; systemctl daemon-reload`);
    expect(await q1.attempt('systemctl restart quorate')).toMatchObject({ isOk: false });
    await q1.run('quorate configure; systemctl reset-failed quorate; timeout 120 systemctl restart quorate');
    expect(await keysOf(q1)).toEqual(['kept']);
  });

  test("S3 credentials reach the unit, and a backup that the service's user cannot write is refused", async () => {
    const s3 = await startMockS3();
    onTestFinished(() => s3.stop());
    const q1 = await newMachine(workDirectory(), 'q1');
    const init = 'quorate init --address 127.0.0.1 --backup-to';
    const denied = await q1.attempt(`mkdir /mnt/backup/root-only; ${init} file:///mnt/backup/root-only`);
    expect(denied.output).toMatch(/cannot write the backup: .*EACCES/);
    const variables = `AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY='te$t"' AWS_EC2_METADATA_DISABLED=true`;
    const url = newS3Url(s3.port);
    await q1.run(`${variables} ${init} '${url}'`);
    expect(await q1.run('quorate invite >redirected; stat -c %a redirected')).toMatch(/^600$/m);
    expect(await q1.run('tr "\\0" "\\n" </proc/$(systemctl show -P MainPID quorate)/environ | grep AWS')).toContain(
      'KEY=te$t"\n',
    );
    await vi.waitFor(() => q1.run('AWS_EC2_METADATA_DISABLED=true quorate backups --check'), SOON);
  });
});
