/** A node that release 0.5.0 has adopted. That release holds no cluster version. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { STATES } from '../../releases/archive.ts';
import { ETCD_IMAGE, ETCD_VERSION } from '../../support/kubeadm/node-folder.ts';
import { ETCD, lacks, LINUX, need, optional } from '../../support/needs.ts';
import { quorateCommand } from '../../support/quorate-process.ts';
import { fetchEtcd35 } from '../../support/real-etcd.ts';
import { type StandInNode, startCluster } from './stand-in-node.ts';

const APPLY = ['--apply', '--allow-downtime'];
const OLD_IMAGE = 'registry.example/quorate/etcd:3.7.4-quorate.0.5.0';
const NAMED_ETCD = optional(need('an etcd in ETCD_BIN_DIR', () => Boolean(process.env['ETCD_BIN_DIR'])));

/** Leaves the files that 0.5.0's `adopt` wrote. The current program stands in for its image. */
function adoptAsRecorded(node: StandInNode): void {
  const recorded = (name: string): string =>
    readFileSync(join(STATES, '0.5.0-adopted', name), 'utf8').replaceAll('3.7.5', ETCD_VERSION);
  node.write('../kubeadm-config.json', recorded('kubeadm-config.json'));
  node.write('etc/kubernetes/quorate/adoption.json', recorded('adoption.json'));
  node.write('etc/kubernetes/quorate/operation.json', JSON.stringify({ endpoints: [node.url] }));
  node.write('bin/images', `${ETCD_IMAGE}\n${OLD_IMAGE}\n`);
  node.images.set(OLD_IMAGE, quorateCommand());
  const manifest = node.manifest
    .replace(`image: ${ETCD_IMAGE}`, `- --initial-cluster-state=existing\n    image: ${OLD_IMAGE}`)
    .replace('failureThreshold: 24', 'failureThreshold: 8640');
  node.writeManifest('etcd', manifest);
}

test.skipIf(lacks(ETCD, LINUX, NAMED_ETCD))(
  'is updated and reverted, with the flags of etcd 3.5 translated',
  { timeout: 900_000 },
  async () => {
    const { nodes, writer, recorded } = await startCluster(1);
    const [cp1] = nodes;
    const flagsOf = (): string[] | undefined => cp1.manifest.match(/--\S+/g)?.toSorted();
    const original = flagsOf();
    adoptAsRecorded(cp1);
    await expect.poll(() => cp1.kubelet.log, { timeout: 120_000 }).toMatch(/converting bbolt[^]*ready to serve/);
    await writer.expectNoLoss();

    await cp1.run(...cp1.adopt, ...APPLY);
    await expect.poll(() => cp1.clusterVersion()).toBe('3.7');
    expect(await cp1.run('revert', ...APPLY)).toMatch(/hash \d+ at revision \d+, as before/);
    expect([flagsOf(), recorded()]).toEqual([original, { dataDir: '/var/lib/etcd' }]);
    await writer.expectNoLoss();

    // From etcd 3.5, with its flags and a hold at its version, to the newer etcd.
    const oldest = 'registry.example/old/etcd:3.5.30-0';
    cp1.images.set(oldest, await fetchEtcd35());
    for (const image of [oldest, ETCD_IMAGE]) {
      await cp1.run(...cp1.adopt, ...APPLY);
      expect(await cp1.run('revert', '--image', image, ...APPLY)).toContain(`cp1 serves with ${image}`);
      await writer.expectNoLoss();
    }
  },
);
