/** kubeadm with three external members, configured by deploy/systemd/quorate.yaml. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { type Authority, CertificateFolder } from '../support/certificates.ts';
import { docker, eventually, KIND, REPO, STEP_TIMEOUT_MS } from './support/commands.ts';
import { buildImage } from './support/images.ts';
import { createNetwork, Machine, NETWORK, removeNetwork } from './support/machines.ts';
import { step } from './support/page.ts';
import { lacks } from '../support/needs.ts';

const MEMBERS = [1, 2, 3].map((n) => ({ name: `q${n}`, address: `10.0.0.1${n}` }));

describe.skipIf(lacks(KIND))('kubeadm with external members', { timeout: STEP_TIMEOUT_MS }, () => {
  let folder: CertificateFolder;
  let ca: Authority;
  let cp1: Machine;

  async function startMember(name: string, address: string, image: string): Promise<void> {
    const first = parse(await readFile(join(REPO, 'deploy/systemd/quorate.yaml'), 'utf8')) as Record<string, unknown>;
    const own = parse(stringify(first).replaceAll('10.0.0.11', address)) as object;
    const config = stringify({ ...own, name, 'initial-cluster': first['initial-cluster'] });
    const { certFile, keyFile } = await ca.issue(name, { hosts: [address, '127.0.0.1'] });
    const files = {
      'quorate.yaml': folder.write(`${name}.yaml`, config),
      'pki/ca.crt': ca.caFile,
      'pki/server.crt': certFile,
      'pki/server.key': keyFile,
      'pki/peer.crt': certFile,
      'pki/peer.key': keyFile,
    };
    const volumes = Object.entries(files).map(([path, file]) => `--volume=${file}:/etc/quorate/${path}:ro`);
    const options = ['--name', name, '--network', NETWORK, '--ip', address, '--user', '0:0', ...volumes];
    await docker('run', '--detach', ...options, image, '--config-file=/etc/quorate/quorate.yaml');
  }

  const untilReady = (name: string): Promise<string> =>
    eventually(() => docker('exec', name, 'quorate', 'health', '--url', 'http://127.0.0.1:2381/readyz'));

  beforeAll(async () => {
    folder = new CertificateFolder();
    ca = await folder.authority('etcd-ca');
    await createNetwork();
    const image = await buildImage();
    for (const { name, address } of MEMBERS) await startMember(name, address, image);
    for (const { name } of MEMBERS) await untilReady(name);
    cp1 = await Machine.start(1);
  }, STEP_TIMEOUT_MS);

  afterAll(async () => {
    await removeNetwork();
    folder.remove();
  }, STEP_TIMEOUT_MS);

  test('kubeadm init uses the external members, and starts no etcd pod', async () => {
    const client = await ca.issue('apiserver-etcd-client', { hosts: [], usages: ['client'] });
    const files = {
      'etcd/ca.crt': ca.cert,
      'apiserver-etcd-client.crt': client.cert,
      'apiserver-etcd-client.key': client.key,
    };
    for (const [path, content] of Object.entries(files)) {
      await cp1.sh(`mkdir -p /etc/kubernetes/pki/etcd; cat >/etc/kubernetes/pki/${path}`, content);
    }
    await cp1.configure('external-etcd.yaml');
    await cp1.sh(step('init-external'));
    expect(await cp1.sh('ls /etc/kubernetes/manifests')).not.toContain('etcd');
  });

  test('the API server writes while each member in turn is down, and loses nothing', async () => {
    for (const { name } of MEMBERS) {
      await docker('kill', name);
      // Unlike create, apply can be repeated after a timeout whose write succeeded.
      await eventually(() =>
        cp1.sh(`kubectl create configmap without-${name} --dry-run=client -o yaml | kubectl apply -f -`),
      );
      await docker('start', name);
      await untilReady(name);
    }
    const names = await eventually(() => cp1.sh('kubectl get configmaps -o name'));
    expect(names.match(/without-q\d/g)).toEqual(MEMBERS.map(({ name }) => `without-${name}`));
  });
});
