/** A real kube-apiserver on the block that `certs issue` prints. */
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { parse } from 'yaml';
import { ControlPlane, CONTROL_PLANE } from '../../support/control-plane.ts';
import { FolderMachine, workDirectory } from './folder-machine.ts';
import { lacks } from '../../support/needs.ts';

test.skipIf(lacks(CONTROL_PLANE))('an API server runs on the printed block', { timeout: 600_000 }, async () => {
  const work = workDirectory();
  const q1 = new FolderMachine(work, 'q1', '::1');
  await q1.run('init', ...q1.identity);
  await q1.ready();
  const { out } = await q1.run('certs', 'issue', 'apiserver', '--out', join(work, 'client'));
  const { endpoints, caFile, certFile, keyFile } = parse(out).etcd.external;
  const plane = new ControlPlane();
  onTestFinished(() => plane.stop());
  // kubeadm turns the block into these flags.
  const flags = [`--etcd-cafile=${caFile}`, `--etcd-certfile=${certFile}`, `--etcd-keyfile=${keyFile}`];
  await plane.start(endpoints.join(), '/registry', false, flags);
  await plane.create({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'greeting' }, data: { text: 'hello' } });
  expect(await plane.kubectl('get configmap/greeting -o jsonpath={.data.text}')).toBe('hello');
});
