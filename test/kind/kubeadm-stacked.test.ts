/** The life of a stacked kubeadm cluster with three control-plane nodes. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { eventually, KIND, run, STEP_TIMEOUT_MS } from './support/commands.ts';
import { buildImage, loadImage } from './support/images.ts';
import {
  createStackedCluster,
  expectHealthy,
  imageName,
  type Machine,
  removeNetwork,
  stackedImage,
  startThreeMachines,
} from './support/machines.ts';
import { step } from './support/page.ts';
import { ETCD, lacks } from '../support/needs.ts';

describe.skipIf(lacks(KIND, ETCD))('stacked kubeadm', { timeout: STEP_TIMEOUT_MS }, () => {
  let machines: [Machine, Machine, Machine];
  let cp1: Machine;
  let upgradedImage: string;

  beforeAll(async () => {
    machines = await startThreeMachines();
    [cp1] = machines;
    const names = machines.map(({ name }) => name);
    const stacked = await stackedImage();
    const image = await buildImage(imageName(stacked), 'kubeadm');
    await loadImage(names, image);
    upgradedImage = imageName({ ...stacked, imageTag: /^TAG=(\S+)/.exec(step('record-image'))![1]! });
    await loadImage(names, await relabel(image, upgradedImage));
  }, STEP_TIMEOUT_MS);

  afterAll(removeNetwork, STEP_TIMEOUT_MS);

  const members = async (): Promise<string[]> => {
    const list = JSON.parse(await eventually(() => cp1.sh('ectl member list -w json'))) as {
      members: { name: string; isLearner?: boolean }[];
    };
    return list.members.map(({ name, isLearner }) => (isLearner === true ? `${name} (learner)` : name)).sort();
  };

  test('kubeadm init and two joins produce three voting members', async () => {
    await createStackedCluster(machines);
    expect(await members()).toEqual(['cp1', 'cp2', 'cp3']);
  });

  test('an upgrade replaces the image on every node', async () => {
    await cp1.sh('kubectl create configmap before-upgrade');
    await cp1.sh(step('record-image'));
    await cp1.sh(step('upgrade-apply'));
    for (const machine of machines.slice(1)) await machine.sh(step('upgrade-node'));
    await expectHealthy(machines);
    for (const machine of machines) expect(await machine.runningImage()).toBe(upgradedImage);
    await cp1.sh('kubectl get configmap before-upgrade');
  });

  test('the documented backup produces a snapshot that etcdutl in the pod can read', async () => {
    await cp1.sh('kubectl create configmap before-backup');
    await cp1.sh(step('backup'));
    const status = await cp1.sh(`cp /var/backups/objects.db /var/lib/etcd/copy.db
      kubectl -n kube-system exec etcd-cp1 -- etcdutl snapshot status /var/lib/etcd/copy.db -w json`);
    expect((JSON.parse(status) as { totalKey: number }).totalKey).toBeGreaterThan(100);
  });

  test("a restore brings back the backup's objects at a higher revision, and the controllers keep working", async () => {
    await cp1.sh('kubectl delete configmap before-backup; kubectl create configmap after-backup');
    for (const { name } of machines.slice(1)) {
      await run('bash', [
        '-o',
        'pipefail',
        '-c',
        `docker cp cp1:/var/backups - | docker exec -i ${name} tar -x -C /var`,
      ]);
    }
    for (const name of ['kubeadm-restore-stop', 'kubeadm-restore', 'kubeadm-restore-start']) {
      await Promise.all(machines.map((machine) => machine.sh(step(name))));
    }
    await expectHealthy(machines);
    const names = await cp1.sh('kubectl get configmaps -o name');
    expect(names).toContain('before-backup');
    expect(names).not.toContain('after-backup');
    const revision = await cp1.sh('kubectl create namespace restored -o jsonpath={.metadata.resourceVersion}');
    expect(Number(revision)).toBeGreaterThan(1_000_000_000);
    await eventually(() => cp1.sh('kubectl -n restored get serviceaccount default'));
  });

  test('kubeadm reset removes the member and its data', async () => {
    for (const size of [2, 1]) {
      const machine = machines[size]!;
      await machine.sh(step('reset'));
      expect(await machine.sh('ls -A /var/lib/etcd')).toBe('');
      expect(await members()).toEqual(['cp1', 'cp2'].slice(0, size));
    }
    await expectHealthy([cp1]);
    await cp1.sh(step('reset'));
    expect(await cp1.sh('ls -A /var/lib/etcd')).toBe('');
  });
});

/** Copies an image under a new ID, so that the nodes can distinguish the two. */
async function relabel(image: string, tag: string): Promise<string> {
  await run('env', ['DOCKER_BUILDKIT=0', 'docker', 'build', '--tag', tag, '-'], `FROM ${image}\nLABEL upgraded=true\n`);
  return tag;
}
