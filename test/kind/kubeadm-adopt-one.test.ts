/** `quorate adopt` and `quorate revert` on a kubeadm cluster of one node. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { RELEASE_IMAGE } from '#tools/cluster/kubeadm/images.ts';
import { ETCD, lacks } from '../support/needs.ts';
import type { ApiWrites } from './support/api-writes.ts';
import { eventually, KIND, STEP_TIMEOUT_MS } from './support/commands.ts';
import { createEtcdCluster, shown } from './support/etcd-cluster.ts';
import { createNetwork, Machine, removeNetwork } from './support/machines.ts';
import { step, stepWith } from './support/page.ts';

const MANIFEST = 'cat /etc/kubernetes/manifests/etcd.yaml';
const CONFIG = "kubectl -n kube-system get configmap kubeadm-config -o jsonpath='{.data.ClusterConfiguration}'";
/** The API server has a connection for each resource, and each reconnects after its own backoff. */
const LIST_ALL = 'kubectl get -A "$(kubectl api-resources --verbs=list -o name | paste -sd,)" >/dev/null';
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

  test('adopt builds the image, and records it for kubeadm', async () => {
    await shown(cp1, withDowntime('adopt'));
    expect(await cp1.runningImage()).toBe(RELEASE_IMAGE);
    expect(await cp1.sh(CONFIG)).toContain('imageRepository: localhost/quorate');
    expect(await shown(cp1, 'quorate members; quorate usage; quorate doctor || true')).toMatch(/ok +kubeadm /);
    await writes.expectNoLoss();
  });

  test('kubeadm upgrade keeps quorate and its backup', async () => {
    await shown(cp1, `${step('backup-first').trim()} --allow-downtime`);
    await eventually(() => cp1.sh(LIST_ALL));
    await cp1.sh(`${step('upgrade-apply').trim()} --patches /etc/kubernetes/quorate/patches`);
    expect(await cp1.runningImage()).toBe(RELEASE_IMAGE);
    const manifest = await cp1.sh(MANIFEST);
    for (const text of ['--backup-to=', '--initial-cluster-state=existing', 'mountPath: /mnt/backup'])
      expect(manifest).toContain(text);
    await writes.expectNoLoss();
    await shown(
      cp1,
      'quorate drill file:///mnt/backup/quorate --key-file /etc/kubernetes/pki/etcd/backup.key --wait 1m',
    );
  });

  test('recover restores lost data from the backup, and restarts the control plane', async () => {
    const pids = async (): Promise<string[]> =>
      (await cp1.sh("pgrep -f '^kube-(api|controller|scheduler)'")).split('\n');
    const before = await pids();
    await cp1.sh(`${step('kubeadm-stop-member')}
      while ss -Hltn | grep -qE ':(2379|2380|2381) '; do sleep 1; done; rm -r /var/lib/etcd/member`);
    const revision = Number(/up to revision (\d+) from backup/.exec(await shown(cp1, 'quorate recover --apply'))?.[1]);
    expect(revision).toBeGreaterThan(0);
    for (const [name, at] of writes.acknowledged) if (at > revision && at < 1e9) writes.acknowledged.delete(name);
    expect((await pids()).filter((pid) => before.includes(pid))).toEqual([]);
    await writes.expectNoLoss();
  });

  test('revert returns to the former etcd', async () => {
    await shown(cp1, withDowntime('revert'));
    expect(await cp1.runningImage()).toBe(etcd);
    expect(await cp1.sh(CONFIG)).not.toContain('quorate');
    await writes.expectNoLoss();
  });
});
