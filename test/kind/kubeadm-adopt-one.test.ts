/** `quorate adopt` and `quorate revert` on a kubeadm cluster of one node. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { RELEASE_IMAGE } from '#tools/cluster/kubeadm/images.ts';
import { ETCD, lacks } from '../support/needs.ts';
import type { ApiWrites } from './support/api-writes.ts';
import { KIND, STEP_TIMEOUT_MS } from './support/commands.ts';
import { createEtcdCluster, shown } from './support/etcd-cluster.ts';
import { createNetwork, Machine, removeNetwork } from './support/machines.ts';
import { step, stepWith } from './support/page.ts';

const MANIFEST = 'cat /etc/kubernetes/manifests/etcd.yaml';
const CONFIG = "kubectl -n kube-system get configmap kubeadm-config -o jsonpath='{.data.ClusterConfiguration}'";
const withDowntime = (name: string): string => stepWith(name, '--apply', '--apply --allow-downtime');

describe.skipIf(lacks(KIND, ETCD))('adopt and revert on one node', { timeout: STEP_TIMEOUT_MS }, () => {
  let cp1: Machine;
  let etcd: string;
  let writes: ApiWrites;
  let original: string;

  beforeAll(async () => {
    await createNetwork();
    cp1 = await Machine.start(1);
    ({ image: etcd, writes } = await createEtcdCluster([cp1]));
    original = await cp1.sh(MANIFEST);
  }, STEP_TIMEOUT_MS);

  afterAll(async () => {
    await writes?.stop();
    await removeNetwork();
  }, STEP_TIMEOUT_MS);

  test('an image that cannot start leaves the node on etcd', async () => {
    const broken = 'registry.example/broken/etcd:3.7.4-0';
    await cp1.sh(`ctr -n k8s.io images tag docker.io/library/busybox:1.36 ${broken}`);
    const output = await shown(cp1, `! quorate adopt --apply --allow-downtime --image ${broken}`);
    expect(output).toContain('cp1 is back on etcd');
    expect(await cp1.sh(MANIFEST)).toBe(original);
    await writes.expectNoLoss();
  });

  test('adopt imports the image, and records it for kubeadm', async () => {
    await shown(cp1, withDowntime('adopt'));
    expect(await cp1.runningImage()).toBe(RELEASE_IMAGE);
    expect(await cp1.sh(CONFIG)).toContain('imageRepository: localhost/quorate');
    expect(await shown(cp1, 'quorate members; quorate usage; quorate doctor || true')).toMatch(/ok +kubeadm /);
    await writes.expectNoLoss();
  });

  test('kubeadm upgrade keeps quorate', async () => {
    await cp1.sh(step('upgrade-apply'));
    expect(await cp1.runningImage()).toBe(RELEASE_IMAGE);
    await writes.expectNoLoss();
  });

  test('revert returns to the former etcd', async () => {
    await shown(cp1, withDowntime('revert'));
    expect(await cp1.runningImage()).toBe(etcd);
    expect(await cp1.sh(CONFIG)).not.toContain('quorate');
    await writes.expectNoLoss();
  });
});
