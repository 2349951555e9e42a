import { expect, test } from 'vitest';
import { requestLowerVersion } from '#tools/cluster/kubeadm/member.ts';
import { Refusal } from '#tools/cluster/steps.ts';

const INVALID = new Refusal('etcdserver: invalid downgrade target version');

/** The command has read 3.6, and the cluster refuses its request while it is at `version`. */
function refusedAt(version: string): Promise<void> {
  const maintenance = {
    enableDowngrade: () => Promise.reject(INVALID),
    clusterVersion: () => Promise.resolve(version),
  };
  return requestLowerVersion(maintenance, { url: 'https://cp1:2379', peerUrl: 'https://cp1:2380' }, '3.6.0');
}

test('a downgrade that completes between the read and the request does not end the command', async () => {
  await expect(refusedAt('3.5.0')).resolves.toBeUndefined();
});

test('a refusal at an unchanged version ends it', async () => {
  await expect(refusedAt('3.6.0')).rejects.toBe(INVALID);
});
