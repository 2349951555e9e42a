/** A kubeadm cluster of three nodes that the previous release has adopted moves to this one, under writes. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { RELEASE_IMAGE } from '#tools/cluster/kubeadm/images.ts';
import { ETCD, lacks } from '../support/needs.ts';
import { PREVIOUS, releaseCommit, releasedTree } from '../support/released-quorate.ts';
import type { ApiWrites } from './support/api-writes.ts';
import { KIND, STEP_TIMEOUT_MS } from './support/commands.ts';
import { createEtcdCluster, shown, unpack } from './support/etcd-cluster.ts';
import { buildImage, loadImage } from './support/images.ts';
import {
  expectHealthy,
  imageName,
  removeNetwork,
  stackedImage,
  startThreeMachines,
  type Machine,
} from './support/machines.ts';
import { step } from './support/page.ts';
import { previousArchive } from './support/previous-release.ts';

const MEMBER_LIST = 'ectl member list';

describe.skipIf(lacks(KIND, ETCD, releaseCommit(PREVIOUS)))(
  `adopt after ${PREVIOUS}`,
  { timeout: STEP_TIMEOUT_MS },
  () => {
    let machines: [Machine, Machine, Machine];
    let cp1: Machine;
    let writes: ApiWrites;
    let members: string;

    beforeAll(async () => {
      [cp1] = machines = await startThreeMachines();
      ({ writes } = await createEtcdCluster(machines, await previousArchive()));
      members = await cp1.sh(MEMBER_LIST);
    }, STEP_TIMEOUT_MS);

    afterAll(async () => {
      await writes?.stop();
      await removeNetwork();
    }, STEP_TIMEOUT_MS);

    async function expectAllRun(image: string): Promise<void> {
      await expectHealthy(machines);
      for (const machine of machines) expect(await machine.runningImage()).toBe(image);
      expect(await cp1.sh(MEMBER_LIST)).toBe(members);
      await writes.expectNoLoss();
      expect(writes.outages.splice(0)).toEqual([]);
    }

    test('each node adopts the previous release', async () => {
      // Until the version is raised, both releases would give their image the same name.
      const image = imageName(await stackedImage());
      await loadImage(
        machines.map(({ name }) => name),
        await buildImage('quorate:released', 'kubeadm', await releasedTree(PREVIOUS)),
        image,
      );
      for (const machine of machines) await shown(machine, `quorate adopt --apply --image ${image}`);
      await expectAllRun(image);
    });

    test('each node gets the backup', async () => {
      await shown(cp1, step('backup-first'));
      const key = await cp1.sh('cat /etc/kubernetes/pki/etcd/backup.key');
      for (const machine of machines) await machine.sh('cat >backup.key', key);
      for (const machine of machines.slice(1)) await shown(machine, step('backup-others'));
      await writes.expectNoLoss();
    });

    test('each node adopts this release, which keeps the members and continues the backup', async () => {
      for (const machine of machines) {
        await unpack(machine);
        await shown(machine, step('adopt'));
      }
      await expectAllRun(RELEASE_IMAGE);
      await shown(cp1, 'quorate drill file:///mnt/backup/quorate --key-file backup.key --wait 1m');
    });
  },
);
