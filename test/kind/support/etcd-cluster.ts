/** A kubeadm cluster on a real etcd, whose machines have the archive of `npm run release` and no other copy of quorate. */
import { join } from 'node:path';
import { QUORATE_VERSION } from '#adapters/config/version.ts';
import { etcdImage } from '../../docker/support/etcd-image.ts';
import { etcdVersion } from '../../support/real-etcd.ts';
import { ApiWrites } from './api-writes.ts';
import { addressOf, docker, REPO } from './commands.ts';
import { loadImage } from './images.ts';
import { createStackedCluster, NETWORK, type Machine } from './machines.ts';
import { step } from './page.ts';

const ARCHIVE = join(REPO, `dist/quorate-${QUORATE_VERSION}-linux-x64.tar.gz`);

/** Installs a release's archive, as the page does. */
export async function unpack(machine: Machine, archive = ARCHIVE): Promise<void> {
  await docker('cp', archive, `${machine.name}:/`);
  await machine.sh(`${step('unpack')}\nrm quorate-*.tar.gz`);
}

export async function createEtcdCluster(
  machines: readonly Machine[],
  archive = ARCHIVE,
): Promise<{ image: string; writes: ApiWrites }> {
  const names = machines.map(({ name }) => name);
  const listed = await machines[0]!.sh('kubeadm config images list --kubernetes-version "$(kubeadm version -o short)"');
  const image = `registry.k8s.io/etcd:${etcdVersion()}-0`;
  // With the etcd that this kubeadm installs, the configuration names no image, like that of most clusters.
  const local = listed.includes(image) ? {} : { imageTag: `${etcdVersion()}-0` };
  console.log(`${image} is ${listed.includes(image) ? '' : 'not '}kubeadm's default`);
  await loadImage(names, await etcdImage(), image);
  for (const machine of machines) await unpack(machine, archive);
  await createStackedCluster(machines, { etcd: { local } });
  const addresses = await Promise.all(names.map((name) => addressOf(name, NETWORK)));
  return { image, writes: new ApiWrites(addresses, await machines[0]!.sh('cat $KUBECONFIG')) };
}

/** Runs commands, and prints and resolves to all their output. */
export async function shown(machine: Machine, code: string): Promise<string> {
  const startMs = Date.now();
  const output = await machine.sh(`exec 2>&1\n${code}`);
  console.log(`${machine.name}# ${code.trim()}\n${output}\n(${Math.round((Date.now() - startMs) / 1000)} s)`);
  return output;
}
