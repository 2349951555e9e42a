/** Three nodes adopt quorate, cross a minor version of Kubernetes, and revert, under writes. */
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { RELEASE_IMAGE } from '#tools/cluster/kubeadm/images.ts';
import { ETCD, lacks, need, optional } from '../support/needs.ts';
import { etcd35BinDir, etcdSeries } from '../support/real-etcd.ts';
import type { ApiWrites } from './support/api-writes.ts';
import { docker, KIND, run, STEP_TIMEOUT_MS } from './support/commands.ts';
import { createEtcdCluster, shown } from './support/etcd-cluster.ts';
import { loadImage } from './support/images.ts';
import { expectHealthy, removeNetwork, startThreeMachines, type Machine } from './support/machines.ts';
import { step } from './support/page.ts';

const BIN = process.env['PREVIOUS_KUBERNETES_BIN_DIR'] ?? '';
const PREVIOUS = optional(
  need("PREVIOUS_KUBERNETES_BIN_DIR, with the minor version before the node image's", () => BIN !== ''),
);
const LIST = 'kubeadm config images list --kubernetes-version "$(kubeadm version -o short)"';
const IMPORT = `tar -ch -C "$1" kube-apiserver kube-controller-manager kube-scheduler -C / lib64/ld-linux-x86-64.so.2 |
  docker import -c 'ENV PATH=/' - "$2"`;

/** The control plane, kubeadm and the kubelet become the previous ones. The other images only get their previous names. */
async function installPrevious(machines: readonly Machine[]): Promise<void> {
  const image = 'registry.example/previous:1';
  await run('bash', ['-o', 'pipefail', '-c', IMPORT, 'bash', BIN, image]);
  await loadImage(
    machines.map(({ name }) => name),
    image,
  );
  for (const machine of machines) {
    await machine.sh(`${LIST} >/next-images; mkdir /next; mv /usr/bin/{kubeadm,kubelet} /next`);
    for (const program of ['kubeadm', 'kubelet']) await docker('cp', `${BIN}/${program}`, `${machine.name}:/usr/bin/`);
    await machine.sh(`for name in $(${LIST} | grep -v /etcd: | grep -vxFf /next-images); do
      case $name in *kube-[acs]*) source=${image} ;; *) source=$(grep "^\${name%:*}:" /next-images) ;; esac
      ctr -n k8s.io images tag $source $name
    done`);
  }
}

describe.skipIf(lacks(KIND, ETCD, PREVIOUS))('a trial across an upgrade', { timeout: STEP_TIMEOUT_MS }, () => {
  let machines: [Machine, Machine, Machine];
  let etcd: string;
  let writes: ApiWrites;

  beforeAll(async () => {
    machines = await startThreeMachines();
    await installPrevious(machines);
    // A kubeadm that installs etcd 3.5 passes flags that etcd 3.7 rejects.
    if ((await machines[0].sh(LIST)).includes('/etcd:3.5.')) vi.stubEnv('ETCD_BIN_DIR', await etcd35BinDir());
    ({ image: etcd, writes } = await createEtcdCluster(machines));
  }, STEP_TIMEOUT_MS);

  afterAll(async () => {
    vi.unstubAllEnvs();
    await writes?.stop();
    await removeNetwork();
  }, STEP_TIMEOUT_MS);

  async function expectAllRun(image: string): Promise<void> {
    await expectHealthy(machines);
    for (const machine of machines) {
      expect(await machine.runningImage()).toBe(image);
      expect(await machine.sh('curl -s 127.0.0.1:2381/metrics | grep ^etcd_cluster_version')).toContain(
        `"${etcdSeries()}"} 1`,
      );
    }
    await writes.expectNoLoss();
    console.log(`${writes.acknowledged.size} writes are acknowledged and stored`);
    expect(writes.outages.splice(0)).toEqual([]);
  }

  test('each node adopts quorate', async () => {
    for (const machine of machines) await shown(machine, step('adopt'));
    await expectAllRun(RELEASE_IMAGE);
  });

  test('a node is reset, and joins', async () => {
    const [cp1, , cp3] = machines;
    await cp3.sh(`${step('reset')}\nrm -r /etc/kubernetes/quorate; ctr -n k8s.io images rm ${RELEASE_IMAGE}`);
    await cp1.sh('kubectl delete node cp3');
    await shown(cp3, 'quorate adopt --apply');
    const key = await cp1.sh('kubeadm init phase upload-certs --upload-certs | tail -n 1');
    await cp3.sh(await cp1.sh(`kubeadm token create --print-join-command --certificate-key ${key}`));
    await expectAllRun(RELEASE_IMAGE);
  });

  test('kubeadm upgrades Kubernetes', async () => {
    const [cp1] = machines;
    await cp1.sh('kubectl wait --for=condition=Ready nodes --all --timeout=5m');
    for (const machine of machines) {
      await machine.sh(`mv /next/kubeadm /usr/bin\n${step(machine === cp1 ? 'upgrade-apply' : 'upgrade-node')}`);
      await machine.sh('mv /next/kubelet /usr/bin; systemctl restart kubelet');
    }
    await expectAllRun(RELEASE_IMAGE);
    expect(await shown(cp1, 'kubectl version; quorate doctor || true')).toContain(
      `Server Version: ${await cp1.sh('kubeadm version -o short')}`,
    );
  });

  test('each node reverts', async () => {
    for (const machine of machines) await shown(machine, step('revert'));
    await expectAllRun(etcd);
  });
});
