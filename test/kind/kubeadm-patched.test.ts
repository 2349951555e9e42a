/** The default image in kubeadm's static pod, with the patch that runs it as root. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { eventually, KIND, STEP_TIMEOUT_MS } from './support/commands.ts';
import { buildImage, loadImage } from './support/images.ts';
import { createNetwork, imageName, Machine, removeNetwork, stackedImage } from './support/machines.ts';
import { step } from './support/page.ts';
import { lacks } from '../support/needs.ts';

describe.skipIf(lacks(KIND))('kubeadm with the default image', { timeout: STEP_TIMEOUT_MS }, () => {
  let cp1: Machine;

  beforeAll(async () => {
    await createNetwork();
    cp1 = await Machine.start(1);
    await loadImage([cp1.name], await buildImage(), imageName(await stackedImage()));
    await cp1.configure('stacked.yaml');
  }, STEP_TIMEOUT_MS);

  afterAll(removeNetwork, STEP_TIMEOUT_MS);

  test.each(['init-patched', 'upgrade-patched'])(
    'after the documented step %s, the member runs as root and stores objects',
    async (name) => {
      await cp1.sh(step(name));
      expect(await cp1.sh('cat /etc/kubernetes/manifests/etcd.yaml')).toContain('runAsUser: 0');
      await eventually(() => cp1.sh(`kubectl create configmap ${name}`));
    },
  );
});
