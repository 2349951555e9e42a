/** `adopt` and `revert` on a cluster of one node, with a real etcd. */
import { existsSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { RELEASE_IMAGE, splitImage } from '#tools/cluster/kubeadm/images.ts';
import { ETCD_IMAGE } from '../../support/kubeadm/node-folder.ts';
import { ETCD, lacks, LINUX } from '../../support/needs.ts';
import { quorateCommand } from '../../support/quorate-process.ts';
import { etcdIsAtLeast, etcdSeries } from '../../support/real-etcd.ts';
import { startCluster } from './stand-in-node.ts';

const APPLY = ['--apply', '--allow-downtime'];
const KEY = 'etc/kubernetes/pki/etcd/backup.key';
const OTHER_IMAGE = 'registry.example/other/etcd:3.7.4-0';

describe.skipIf(lacks(ETCD, LINUX))('a kubeadm cluster of one node', { timeout: 900_000 }, () => {
  test('adopt, a backup and revert keep every write and the manifest, although they are killed', async () => {
    const { nodes, writer, work, recorded } = await startCluster(1);
    const [cp1, cp2] = nodes;
    const original = cp1.manifest;
    expect(await cp1.run(...cp1.adopt)).toContain(`image: ${ETCD_IMAGE} -> ${RELEASE_IMAGE}`);
    expect(existsSync(cp1.path('etc/kubernetes/quorate'))).toBe(false);
    expect(await cp1.refused(...cp1.adopt, '--apply')).toContain('add --allow-downtime');
    expect(cp1.manifest).toBe(original);

    expect(await cp1.interrupted(0, ...cp1.adopt, ...APPLY)).toContain(`cp1 serves with ${RELEASE_IMAGE}`);
    expect(cp1.manifest).toBe(
      original
        .replace(`image: ${ETCD_IMAGE}`, `- --initial-cluster-state=existing\n    image: ${RELEASE_IMAGE}`)
        .replace('Threshold: 24', 'Threshold: 8640'),
    );
    expect(cp1.read('bin/images.pinned').split('\n')).toEqual(expect.arrayContaining([ETCD_IMAGE, RELEASE_IMAGE]));
    const [saved = ''] = readdirSync(cp1.path('var/backups/quorate')).toReversed();
    expect(readdirSync(cp1.path(`var/backups/quorate/${saved}`))).toEqual(['etcd.yaml', 'snapshot.db']);
    expect(recorded()).toMatchObject({ ...splitImage(RELEASE_IMAGE) });
    await writer.expectNoLoss();

    const url = `file://${join(work, 'backup')}`;
    expect(await cp1.run('configure', '--backup-to', url, '--allow-downtime')).toContain('give --patches');
    expect(recorded().extraArgs).toContainEqual({ name: 'backup-to', value: url });
    expect((await cp1.attempt(['doctor'])).out).toMatch(/note +kubeadm +kubeadm does not remember the mount/);
    expect(await cp1.refused('certs', 'renew')).toContain('use `kubeadm certs`');

    const prepared = await cp2.run(...cp2.adopt, '--apply', '--backup-to', url, '--backup-key-file', cp1.path(KEY));
    expect(prepared).toContain('kubeadm join … --control-plane --patches');
    for (const file of [KEY, 'etc/kubernetes/quorate/patches/etcd-quorate.yaml'])
      expect(cp2.read(file)).toBe(cp1.read(file));

    writeFileSync(join(work, 'api-is-down'), '');
    expect(await cp1.interrupted(2, 'revert', ...APPLY)).toContain('kubeadm-config is not updated');
    expect(cp1.manifest).toBe(original);
    await writer.expectNoLoss();
    rmSync(join(work, 'api-is-down'));
    expect(JSON.parse((await cp1.attempt(['revert', '--apply', '-w', 'json'])).out)).toMatchObject({
      state: 'unchanged',
      kubeadmConfig: 'updated',
    });
    expect(recorded()).toEqual({ dataDir: '/var/lib/etcd' });
  });

  test('an image that cannot start leaves the node on etcd, also after the cluster version has risen', async () => {
    const { nodes, writer } = await startCluster(1);
    const [cp1] = nodes;
    const original = cp1.manifest;
    cp1.images.set(OTHER_IMAGE, { file: 'sh', args: ['-c', 'echo exec format error >&2; exit 1'] });
    const broken = await cp1.refused('adopt', '--image', OTHER_IMAGE, ...APPLY);
    expect(broken).toMatch(/exits at each start: exec format error.*cp1 is back on etcd/);
    expect(cp1.manifest).toBe(original);
    await writer.expectNoLoss();

    // It converts the data and commits entries, but no client reaches it.
    const flags = [`--listen-client-urls=https://127.0.0.1:${cp1.port + 4}`];
    const failing = { ...quorateCommand(), flags, diesAt: 'ready to serve client requests' };
    // The first start lasts until the version has risen. That of etcd 3.7 cannot rise.
    cp1.images.set(OTHER_IMAGE, etcdIsAtLeast('3.7') ? failing : { ...failing, diesAt: 'updated cluster version' });
    cp1.kubelet.onStart = () => void cp1.images.set(OTHER_IMAGE, failing);
    const failed = await cp1.interrupted(1, 'adopt', '--image', OTHER_IMAGE, ...APPLY);
    expect(failed).toMatch(/exits at each start.*cp1 is back on etcd/);
    expect(existsSync(cp1.path('var/lib/etcd/member/etcd-original'))).toBe(true);
    expect(cp1.manifest).toBe(original);
    await writer.expectNoLoss();
  });

  test('after the trial, revert works while the member cannot start, and keeps every write', async () => {
    const { nodes, writer } = await startCluster(1);
    const [cp1] = nodes;
    expect(await cp1.run(...cp1.adopt, ...APPLY)).toMatch(/hash \d+ at revision \d+, as before/);
    expect(await cp1.clusterVersion()).toBe(etcdSeries());
    await cp1.run('configure', '--end-trial');
    await expect.poll(() => cp1.clusterVersion()).toBe('3.7');
    expect(await cp1.run(...cp1.adopt, '--apply')).not.toContain('stays at');
    await writer.expectNoLoss();
    cp1.images.delete(RELEASE_IMAGE);
    await cp1.kubelet.stopMember('SIGKILL');
    const output = await cp1.run('revert', ...APPLY);
    expect(output.match(/the kubelet waits for its API server/g)).toHaveLength(1);
    expect(output).toMatch(/stay in \S+etcd-original/);
    expect(output.includes('offline')).toBe(!etcdIsAtLeast('3.7'));
    const [saved] = readdirSync(cp1.path('var/backups/quorate')).filter((name) => name.startsWith('before-revert'));
    expect(existsSync(cp1.path(`var/backups/quorate/${saved}/data/member/wal`))).toBe(true);
    await writer.expectNoLoss();
  });

  test('a member that loses its data begins no empty cluster, and recover restores the backup', async () => {
    const { nodes, writer, work } = await startCluster(1);
    const [cp1] = nodes;
    await cp1.run(...cp1.adopt, ...APPLY);
    await cp1.run('configure', '--backup-to', `file://${join(work, 'backup')}`, '--allow-downtime');
    await cp1.run('drill', `file://${join(work, 'backup')}`, '--key-file', cp1.path(KEY), '--wait', '1m');
    cp1.kubelet.isRunning = false;
    await cp1.kubelet.stopMember('SIGKILL');
    const last = writer.revision;
    rmSync(cp1.path('var/lib/etcd/member'), { recursive: true });
    const starts = cp1.kubelet.starts.get('etcd') ?? 0;
    cp1.kubelet.isRunning = true;
    await expect.poll(() => cp1.kubelet.starts.get('etcd'), { timeout: 300_000 }).toBeGreaterThan(starts + 1);
    const output = await cp1.run('recover', '--apply');
    writer.forgive(Number(/up to revision (\d+) from backup/.exec(output)?.[1]), last);
    expect(await writer.expectNoLoss()).toBeGreaterThan(10);
    expect(await cp1.clusterVersion()).toBe(etcdSeries());
  });

  test('no command stops a member whose WAL was deleted, until recover has its snapshot', async () => {
    const { nodes, writer, work } = await startCluster(1);
    const [cp1] = nodes;
    await cp1.run(...cp1.adopt, ...APPLY);
    const starts = cp1.kubelet.starts.get('etcd');
    rmSync(cp1.path('var/lib/etcd/member'), { recursive: true, maxRetries: 5 });
    await expect.poll(async () => (await cp1.attempt(['members'])).error, { timeout: 60_000 }).toContain('WAL');
    for (const words of [['recover'], ['revert', ...APPLY], ['configure', '--set=max-txn-ops=200', '--allow-downtime']])
      expect((await cp1.attempt(words)).error).toMatch(/Error: .*quorate snapshot save/);
    const file = join(work, 'last.db');
    await cp1.run('snapshot', 'save', file);
    await cp1.run('recover', '--from', file);
    expect(cp1.kubelet.starts.get('etcd')).toBe(starts);
    await cp1.run('recover', '--from', file, '--apply');
    await writer.expectNoLoss();
  });

  test('configure restarts the pod for a new key, and recover stops a pod that is between two starts', async () => {
    const { nodes, writer, work } = await startCluster(1);
    const [cp1] = nodes;
    await cp1.run(...cp1.adopt, ...APPLY);
    await cp1.run('configure', '--backup-to', `file://${join(work, 'backup')}`, '--allow-downtime');
    const starts = cp1.kubelet.starts.get('etcd') ?? 0;
    cp1.write(KEY, '0123456789abcdef'.repeat(4));
    expect(await cp1.run('configure', '--allow-downtime')).toContain('serves with the new settings');
    expect(cp1.kubelet.starts.get('etcd')).toBe(starts + 1);
    expect(await cp1.run('configure')).toContain('has these settings already');
    await writer.expectNoLoss();

    const { manifest } = cp1;
    cp1.kubelet.isRunning = false;
    await cp1.kubelet.stopMember('SIGTERM');
    const rehearsal = await cp1.attempt(['recover', '--from', cp1.path('var/lib/etcd')]);
    expect(rehearsal.error).toMatch(/Stopping this machine's member[^]*Starting this machine's member again/);
    expect(cp1.manifest).toBe(manifest);
  });

  test('adopt needs the kubelet and installs later images, and an etcd that cannot start leaves quorate in place', async () => {
    const { nodes, writer } = await startCluster(1);
    const [cp1] = nodes;
    const original = cp1.manifest;
    cp1.kubelet.isRunning = false;
    expect(await cp1.refused(...cp1.adopt, ...APPLY, '--timeout', '10s')).toContain(
      'has not started the new container',
    );
    expect(cp1.manifest).toBe(original);
    cp1.kubelet.isRunning = true;
    await cp1.run(...cp1.adopt, ...APPLY);
    // The kubelet's garbage collection has taken the image from a stopped pod.
    cp1.write('bin/images', `${ETCD_IMAGE}\n`);
    await cp1.kubelet.stopMember('SIGTERM');
    await cp1.run(...cp1.adopt, '--apply');
    cp1.images.set(OTHER_IMAGE, quorateCommand());
    const starts = cp1.kubelet.starts.get('etcd') ?? 0;
    await cp1.run('adopt', '--image', OTHER_IMAGE, ...APPLY);
    expect(cp1.kubelet.starts.get('etcd')).toBe(starts + 1);
    const adopted = cp1.manifest;
    cp1.images.set(ETCD_IMAGE, { file: 'false', args: [] });
    expect(await cp1.refused('revert', ...APPLY)).toContain('back on its former manifest');
    expect(cp1.manifest).toBe(adopted);
    await writer.expectNoLoss();
  });
});
