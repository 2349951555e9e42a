/** The life of a kubeadm cluster of three nodes through quorate's commands, from etcd and back, under writes. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { RELEASE_IMAGE } from '#tools/cluster/kubeadm/images.ts';
import { ETCD, lacks } from '../support/needs.ts';
import type { ApiWrites } from './support/api-writes.ts';
import { eventually, KIND, STEP_TIMEOUT_MS } from './support/commands.ts';
import { createEtcdCluster, shown } from './support/etcd-cluster.ts';
import { expectHealthy, removeNetwork, startThreeMachines, type Machine } from './support/machines.ts';
import { step } from './support/page.ts';

const PATCHES = '--patches /etc/kubernetes/quorate/patches';
const AWAIT_EXIT = "while ss -Hltn | grep -qE ':(2379|2380|2381) '; do sleep 1; done";
const DRILL = 'quorate drill file:///mnt/backup/quorate --key-file backup.key --wait 1m';

describe.skipIf(lacks(KIND, ETCD))('adopt and revert on three nodes', { timeout: STEP_TIMEOUT_MS }, () => {
  let machines: [Machine, Machine, Machine];
  let [cp1, cp2, cp3] = [] as unknown as typeof machines;
  let etcd: string;
  let writes: ApiWrites;

  beforeAll(async () => {
    [cp1, cp2, cp3] = machines = await startThreeMachines();
    ({ image: etcd, writes } = await createEtcdCluster(machines));
  }, STEP_TIMEOUT_MS);

  afterAll(async () => {
    await writes?.stop();
    await removeNetwork();
  }, STEP_TIMEOUT_MS);

  async function expectAllRun(image: string): Promise<void> {
    await expectHealthy(machines);
    for (const machine of machines) expect(await machine.runningImage()).toBe(image);
    await writes.expectNoLoss();
    expect(writes.outages.splice(0)).toEqual([]);
  }

  async function expectBackup(): Promise<void> {
    for (const machine of machines)
      expect(await machine.sh('quorate doctor || true')).toMatch(/note +kubeadm +kubeadm does not remember the mount/);
    await shown(cp1, DRILL);
  }

  test('each node adopts quorate', async () => {
    for (const machine of machines) await shown(machine, step('adopt'));
    await expectAllRun(RELEASE_IMAGE);
  });

  test('each node gets the backup', async () => {
    await shown(cp1, step('backup-first'));
    const key = await cp1.sh('cat /etc/kubernetes/pki/etcd/backup.key');
    for (const machine of machines) await machine.sh('cat >backup.key', key);
    for (const machine of [cp2, cp3]) await shown(machine, step('backup-others'));
    await expectAllRun(RELEASE_IMAGE);
    await expectBackup();
  });

  test('kubeadm upgrade keeps quorate and its backup', async () => {
    await cp1.sh(`${step('upgrade-apply').trim()} ${PATCHES}`);
    for (const machine of [cp2, cp3]) await machine.sh(`${step('upgrade-node').trim()} ${PATCHES}`);
    await expectAllRun(RELEASE_IMAGE);
    await expectBackup();
  });

  test('a node that is reset and prepared joins with quorate and the backup', async () => {
    await cp3.sh(`${step('reset')}\nrm -r /etc/kubernetes/quorate; ctr -n k8s.io images rm ${RELEASE_IMAGE}`);
    await cp1.sh('kubectl delete node cp3');
    await shown(cp3, step('prepare'));
    const key = await cp1.sh('kubeadm init phase upload-certs --upload-certs | tail -n 1');
    await cp3.sh(`${await cp1.sh(`kubeadm token create --print-join-command --certificate-key ${key}`)} ${PATCHES}`);
    await expectAllRun(RELEASE_IMAGE);
    await expectBackup();
  });

  test('undo brings back a deleted namespace', async () => {
    await cp1.sh(
      'kubectl create namespace shop; kubectl -n shop create configmap prices; kubectl delete namespace shop',
    );
    const options = /--deletion=\S+ --namespace=shop/.exec(await shown(cp2, 'quorate undo'))?.[0];
    await shown(cp2, `quorate undo ${options} --apply`);
    expect(await eventually(() => cp1.sh('kubectl -n shop get configmap prices'))).toContain('prices');
  });

  test('after the loss of two members, recover and join restore the cluster and restart its control plane', async () => {
    const pids = (machine: Machine): Promise<string> =>
      machine.sh("pgrep -f '^kube-(api|controller|scheduler)' || true");
    const before = await Promise.all(machines.map(pids));
    for (const machine of [cp2, cp3])
      await machine.sh(`${step('kubeadm-stop-member')}\n${AWAIT_EXIT}; rm -r /var/lib/etcd/member`);
    const revision = Number(/up to revision (\d+)/.exec(await shown(cp1, step('kubeadm-recover')))?.[1]);
    expect(revision).toBeGreaterThan(0);
    for (const [name, at] of writes.acknowledged) if (at > revision && at < 1e9) writes.acknowledged.delete(name);
    for (const machine of [cp2, cp3]) await shown(machine, 'quorate join');
    for (const [at, machine] of machines.entries())
      expect((await pids(machine)).split('\n').filter((pid) => before[at]?.split('\n').includes(pid))).toEqual([]);
    writes.outages.length = 0;
    await expectAllRun(RELEASE_IMAGE);
    await eventually(() => cp1.sh('kubectl create namespace recovered'));
    await eventually(() => cp1.sh('kubectl -n recovered get serviceaccount default'));
  });

  test('each node reverts to etcd, including the one that never ran it', async () => {
    for (const machine of machines) await shown(machine, step('revert'));
    await expectAllRun(etcd);
    expect(await cp1.sh('kubectl -n kube-system get configmap kubeadm-config -o yaml')).not.toMatch(/quorate|backup/);
  });
});
