/**
 * The data directory of a kubeadm control plane with TLS. quorate migrates it, and etcd still starts on the preserved
 * original.
 */
import { join } from 'node:path';
import * as grpc from '@grpc/grpc-js';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { KubeStore } from '../../conformance/k8s/kube-store.ts';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { type Authority, CertificateFolder, type Issued } from '../../support/certificates.ts';
import { currentFlags } from '../../support/etcd-flags.ts';
import { freePort } from '../../support/free-port.ts';
import { ETCD, lacks } from '../../support/needs.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { startEtcd } from '../../support/real-etcd.ts';
import { readEverything } from '../../support/rich-data.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { text } from '../../support/values.ts';

const NODE = 'control-plane-1';

describe.skipIf(lacks(ETCD))('the etcd member of a kubeadm control plane', () => {
  const folder = new CertificateFolder();
  const dataDir = tempDir('kubeadm-etcd-', afterAll);
  let authority: Authority;
  let apiserver: Issued;
  let flags: string[];
  let metricsUrl: string;

  withBundleForFile();
  beforeAll(async () => {
    authority = await folder.authority('etcd-ca');
    const hosts = ['localhost', NODE, '127.0.0.1'];
    const server = await authority.issue('server', { hosts, commonName: NODE });
    const peer = await authority.issue('peer', { hosts, commonName: NODE });
    apiserver = await authority.issue('apiserver-etcd-client', { hosts: [], usages: ['client'] });
    const peerUrl = `https://127.0.0.1:${await freePort()}`;
    metricsUrl = `http://127.0.0.1:${await freePort()}`;
    // As in /etc/kubernetes/manifests/etcd.yaml, under the names of etcd 3.5.
    flags = [
      '--experimental-initial-corrupt-check=true',
      `--listen-peer-urls=${peerUrl}`,
      `--initial-advertise-peer-urls=${peerUrl}`,
      `--initial-cluster=${NODE}=${peerUrl}`,
      `--cert-file=${server.certFile}`,
      `--key-file=${server.keyFile}`,
      `--trusted-ca-file=${authority.caFile}`,
      '--client-cert-auth=true',
      `--peer-cert-file=${peer.certFile}`,
      `--peer-key-file=${peer.keyFile}`,
      `--peer-trusted-ca-file=${authority.caFile}`,
      '--peer-client-cert-auth=true',
      '--snapshot-count=10000',
      `--listen-metrics-urls=${metricsUrl}`,
      '--experimental-watch-progress-notify-interval=5s',
    ];
  });
  afterAll(() => {
    folder.remove();
  });

  async function asApiServer<T>(server: ServerProcess, body: (client: RawClient) => Promise<T>): Promise<T> {
    const credentials = grpc.credentials.createSsl(
      Buffer.from(authority.cert),
      Buffer.from(apiserver.key),
      Buffer.from(apiserver.cert),
    );
    using client = new RawClient(server.endpoint, {}, credentials);
    return await body(client);
  }

  /** Writes what kube-apiserver would: created, updated and deleted objects, leased events, and compactions. */
  async function live(client: RawClient): Promise<void> {
    const store = new KubeStore(client);
    const object = Buffer.concat([Buffer.from('k8s\0'), Buffer.alloc(900, 0x0a)]);
    const events = await client.leaseGrant({ TTL: 3600 });
    for (let i = 0; i < 60; i++) {
      const pod = `/registry/pods/kube-system/pod-${i}`;
      let { revision } = (await store.create(pod, object)).header;
      ({ revision } = (await store.update(pod, revision, Buffer.concat([object, Buffer.from('Running')]))).header);
      if (i % 3 === 0) await store.delete(pod, revision);
      await store.create(`/registry/events/kube-system/pod-${i}.started`, object, events.ID);
    }
    const { revision } = (await store.create('/registry/ranges/serviceips', object)).header;
    await client.put({ key: 'compact_rev_key', value: String(revision - 100n) });
    await client.compact({ revision: revision - 100n });
  }

  const everything = (client: RawClient): Promise<unknown> => readEverything(client, { auth: false });

  test(
    'is migrated by changing the image, and etcd still starts on the preserved original',
    { timeout: 180_000 },
    async () => {
      const options = { name: NODE, dataDir, isSecure: true, readyTimeoutMs: 60_000 };
      const etcd = await startEtcd({ ...options, flags });
      const [before, id] = await asApiServer(etcd, async (client) => {
        await live(client);
        return [await everything(client), (await client.status()).header.member_id] as const;
      });
      etcd.signal('SIGTERM');
      await etcd.exited();

      const quorate = await startQuorate({ ...options, flags: currentFlags(flags) });
      await asApiServer(quorate, async (client) => {
        expect(await everything(client)).toEqual(before);
        expect((await client.status()).header.member_id).toBe(id);
        const store = new KubeStore(client);
        const { kv, revision } = await store.get('/registry/pods/kube-system/pod-1');
        const watch = await store.watch('/registry/pods/', revision);
        await store.update('/registry/pods/kube-system/pod-1', kv?.mod_revision ?? 0n, 'Succeeded');
        const { events } = await watch.next();
        expect(events.map((event) => [text(event.kv.value), event.kv.version])).toEqual([['Succeeded', 3n]]);
        watch.cancel();
      });
      // The kubelet's probes.
      for (const probe of ['/livez', '/readyz']) expect((await fetch(metricsUrl + probe)).status).toBe(200);
      await quorate.stop();

      const again = await startEtcd({ ...options, flags, dataDir: join(dataDir, 'member/etcd-original') });
      expect(await asApiServer(again, everything)).toEqual(before);
      await again.stop();
    },
  );
});
