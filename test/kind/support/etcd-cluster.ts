/** A kubeadm cluster on a real etcd, whose machines have the release's files and no other copy of quorate. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { etcdImage } from '../../docker/support/etcd-image.ts';
import { etcdVersion } from '../../support/real-etcd.ts';
import { ApiWrites } from './api-writes.ts';
import { addressOf, docker } from './commands.ts';
import { loadImage, writeKubeadmRelease } from './images.ts';
import { createStackedCluster, imageName, NETWORK, type Machine } from './machines.ts';

export async function createEtcdCluster(machines: readonly Machine[]): Promise<{ image: string; writes: ApiWrites }> {
  const names = machines.map(({ name }) => name);
  const etcd = { imageRepository: 'registry.example/original', imageTag: `${etcdVersion()}-0` };
  await loadImage(names, await etcdImage(), imageName(etcd));
  const work = await mkdtemp(join(tmpdir(), 'quorate-release-'));
  try {
    await writeKubeadmRelease(join(work, 'quorate'));
    for (const machine of machines) {
      await docker('cp', join(work, 'quorate'), `${machine.name}:/opt/`);
      await machine.sh('ln -s /opt/quorate/quorate /usr/local/bin/quorate');
    }
  } finally {
    await rm(work, { recursive: true });
  }
  await createStackedCluster(machines, { etcd: { local: etcd } });
  const addresses = await Promise.all(names.map((name) => addressOf(name, NETWORK)));
  return { image: imageName(etcd), writes: new ApiWrites(addresses, await machines[0]!.sh('cat $KUBECONFIG')) };
}

/** Runs commands, and prints and resolves to all their output. */
export async function shown(machine: Machine, code: string): Promise<string> {
  const startMs = Date.now();
  const output = await machine.sh(`exec 2>&1\n${code}`);
  console.log(`${machine.name}# ${code.trim()}\n${output}\n(${Math.round((Date.now() - startMs) / 1000)} s)`);
  return output;
}
