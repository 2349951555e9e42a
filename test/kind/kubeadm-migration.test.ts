/** A stacked kubeadm cluster moves from a real etcd to quorate in place, one node at a time. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { etcdImage } from '../docker/support/etcd-image.ts';
import { ETCD, lacks } from '../support/needs.ts';
import { etcdSeries } from '../support/real-etcd.ts';
import { eventually, KIND, STEP_TIMEOUT_MS } from './support/commands.ts';
import { buildImage, loadImage } from './support/images.ts';
import {
  createStackedCluster,
  type EtcdImage,
  expectHealthy,
  imageName,
  type Machine,
  removeNetwork,
  stackedImage,
  startThreeMachines,
} from './support/machines.ts';
import { step, stepWith } from './support/page.ts';

const CLUSTER_VERSION = `cd /etc/kubernetes/pki/etcd
  curl -sf --cacert ca.crt --cert server.crt --key server.key https://127.0.0.1:2379/version | jq -r .etcdcluster`;

describe.skipIf(lacks(KIND, ETCD))(
  'in-place migration of a kubeadm cluster from etcd to quorate',
  { timeout: STEP_TIMEOUT_MS },
  () => {
    let machines: [Machine, Machine, Machine];
    let cp1: Machine;
    let quorate: EtcdImage;

    beforeAll(async () => {
      machines = await startThreeMachines();
      [cp1] = machines;
      const names = machines.map(({ name }) => name);
      // kubeadm chooses etcd's flags by the version in the tag.
      const etcd = { imageRepository: 'registry.example/original', imageTag: `${etcdSeries()}.0-0` };
      await loadImage(names, await etcdImage(), imageName(etcd));
      quorate = await stackedImage();
      await loadImage(names, await buildImage(imageName(quorate), 'kubeadm'));
      await createStackedCluster(machines, { etcd: { local: etcd } });
      await cp1.sh('kubectl create configmap written-on-etcd');
      await cp1.sh(step('backup'));
    }, STEP_TIMEOUT_MS);

    afterAll(removeNetwork, STEP_TIMEOUT_MS);

    const memberIds = async (): Promise<string> => eventually(() => cp1.sh('ectl member list | cut -d, -f1,3'));

    test.each([1, 2, 3])('control-plane node %i switches to quorate and keeps its member ID', async (n) => {
      const machine = machines[n - 1]!;
      const before = await memberIds();
      expect(await cp1.sh(CLUSTER_VERSION)).toBe(`${etcdSeries()}.0`);
      const startedMs = Date.now();
      await machine.sh(step('replace-image'));
      console.log(`${machine.name} was ready after ${Math.round((Date.now() - startedMs) / 1000)} s`);
      await expectHealthy(machines);
      expect(await machine.runningImage()).toBe(imageName(quorate));
      expect(await memberIds()).toBe(before);
      await cp1.sh(
        `test -d /var/lib/etcd/member/etcd-original; kubectl create configmap written-after-${machine.name}`,
      );
    });

    test('the migrated cluster has every object, and its version rises to 3.7', async () => {
      expect((await cp1.sh('kubectl get configmaps -o name')).match(/written-/g)).toHaveLength(4);
      await eventually(async () => expect(await cp1.sh(CLUSTER_VERSION)).toBe('3.7.0'));
    });

    test('kubeadm upgrade keeps quorate once its image is recorded in the cluster configuration', async () => {
      await cp1.sh(stepWith('record-image', /^TAG=\S+/, `TAG=${quorate.imageTag}`));
      await cp1.sh(step('upgrade-apply'));
      await expectHealthy(machines);
      expect(await cp1.runningImage()).toBe(imageName(quorate));
    });
  },
);
