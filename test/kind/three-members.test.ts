/** A Kind cluster on three members with mutual TLS, and kind-up's recovery from an interruption and from stopped containers. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { afterAll, describe, expect, test } from 'vitest';
import { docker, eventually, kubectl, KIND, REPO, STEP_TIMEOUT_MS } from './support/commands.ts';
import { expectComplianceUnderKills, SHORT_INTERVALS } from './support/compliance.ts';
import { buildImage } from './support/images.ts';
import { CONTROL_PLANE, KindCluster, type KindOptions, kindUp, kindUpArguments } from './support/kind-cluster.ts';
import { lacks } from '../support/needs.ts';

const OPTIONS: KindOptions = { members: 3, tls: true, apiServerFlags: SHORT_INTERVALS };

describe.skipIf(lacks(KIND))('Kind on three members with TLS', { timeout: STEP_TIMEOUT_MS }, () => {
  let cluster: KindCluster;

  afterAll(() => KindCluster.stop(), STEP_TIMEOUT_MS);

  test('after Ctrl-C interrupts the creation of a one-member cluster, kind-up creates a cluster on three members', async () => {
    const args = await kindUpArguments(await buildImage(), { members: 1, tls: true });
    const first = spawn('scripts/kind-up', args, { cwd: REPO, detached: true, stdio: 'ignore' });
    const exited = once(first, 'exit');
    await eventually(() => docker('exec', CONTROL_PLANE, 'test', '-s', '/kind/kubeadm.conf'));
    // Ctrl-C signals the whole process group.
    process.kill(-first.pid!, 'SIGINT');
    expect(await exited).not.toEqual([0, null]);

    cluster = await KindCluster.start(OPTIONS);
    const manifest = await docker('exec', CONTROL_PLANE, 'cat', '/etc/kubernetes/manifests/kube-apiserver.yaml');
    expect(manifest).toContain(`--etcd-servers=${cluster.members.map((member) => `https://${member}:2379`).join()}\n`);
  });

  test('the Kubernetes compliance checks pass while members are repeatedly killed', () =>
    expectComplianceUnderKills(cluster.members));

  test('kind-up starts a stopped cluster, but only with the same options', async () => {
    await kubectl('create', 'configmap', 'kept');
    await docker('stop', CONTROL_PLANE, ...cluster.members);
    await expect(kindUp(['--image', cluster.image])).rejects.toThrow('was created with --members 3 --tls');
    await kindUp(await kindUpArguments(cluster.image, OPTIONS));
    expect(await kubectl('get', 'configmap', 'kept', '-o', 'name')).toBe('configmap/kept');
  });
});
