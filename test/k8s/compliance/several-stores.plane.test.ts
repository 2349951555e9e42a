/** A real kube-apiserver that splits its resources over three stores, with the flag in docs/kubernetes.md. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { lacks, need } from '../../support/needs.ts';
import type { RawClient } from '../../support/raw-client.ts';
import { findBinaries } from './control-plane/binaries.ts';
import { ControlPlane } from './control-plane/control-plane.ts';
import { pathOf } from './kube-object.ts';

const PAGE = readFileSync(join(import.meta.dirname, '../../../docs/kubernetes.md'), 'utf8');
const OVERRIDES = /^--etcd-servers-overrides=(\S+)$/m.exec(PAGE)?.[1] ?? '';
const WAIT_MS = 60_000;

/** `store` counts from the main store through the overrides, in the page's order. */
const RESOURCES = [
  { resource: 'configmaps', version: 'v1', store: 0, fields: {} },
  { resource: 'events', version: 'v1', store: 1, fields: { involvedObject: { namespace: 'default' } } },
  {
    resource: 'events',
    version: 'events.k8s.io/v1',
    store: 1,
    fields: {
      eventTime: '2026-01-01T00:00:00.000000Z',
      reportingController: 'example.com/test',
      reportingInstance: 'test',
      action: 'Check',
      reason: 'Checked',
      type: 'Normal',
      regarding: { namespace: 'default' },
    },
  },
  { resource: 'leases', version: 'coordination.k8s.io/v1', store: 2, fields: {} },
];

const binaries = findBinaries();

describe.skipIf(lacks(need('a control plane in KUBEBUILDER_ASSETS', () => binaries !== undefined)))(
  'an API server with --etcd-servers-overrides',
  { timeout: 300_000 },
  () => {
    let plane: ControlPlane;
    let stores: RawClient[] = [];

    beforeAll(async () => {
      plane = await ControlPlane.start({
        store: 'quorate',
        members: 1,
        overrides: OVERRIDES,
        binaries: { ...binaries!, controllerManager: undefined, scheduler: undefined },
        eventTtlSeconds: 3600,
        compactionSeconds: 3,
      });
      stores = await Promise.all(plane.stores.map((store) => store.connect()));
    }, 600_000);

    afterAll(async () => {
      for (const store of stores) store.close();
      await plane?.stop();
    }, WAIT_MS);

    const keysByStore = (prefix: string): Promise<string[][]> =>
      Promise.all(
        stores.map(async (store) => {
          const { kvs } = await store.range({ key: '/registry/', range_end: '/registry0', keys_only: true });
          return kvs.map(({ key }) => Buffer.from(key).toString()).filter((key) => key.startsWith(prefix));
        }),
      );

    test.for(RESOURCES)('$version $resource are stored, watched and compacted in store $store', async (each) => {
      const path = pathOf(each.version, each.resource, 'default');
      const name = `in-${each.version.replace('/', '-')}`;
      const key = `/registry/${each.resource}/default/${name}`;
      const watch = await plane.client.watch(path, { fieldSelector: `metadata.name=${name}` });
      onTestFinished(() => watch.close());

      const created = await plane.client.create(path, { metadata: { name }, ...each.fields });
      expect(await watch.next(WAIT_MS)).toMatchObject({ type: 'ADDED', object: { metadata: created.metadata } });
      const changed = await plane.client.patch(`${path}/${name}`, 'merge', {
        metadata: { labels: { changed: 'yes' } },
      });
      expect(await watch.next(WAIT_MS)).toMatchObject({ type: 'MODIFIED', object: { metadata: changed.metadata } });
      expect(await keysByStore(key)).toEqual([0, 1, 2].map((store) => (store === each.store ? [key] : [])));

      const readFirstVersion = (): Promise<string> =>
        stores[each.store]!.range({ key, revision: BigInt(created.metadata.resourceVersion!) }).then(
          () => 'readable',
          String,
        );
      await expect.poll(readFirstVersion, { timeout: WAIT_MS, interval: 250 }).toContain('has been compacted');
      await plane.client.delete(`${path}/${name}`);
      expect(await watch.next(WAIT_MS)).toMatchObject({ type: 'DELETED' });
    });

    test('Events and Leases are the only resources in their stores, and in no other', async () => {
      const { resource, version, fields } = RESOURCES[1]!;
      await plane.client.create(pathOf(version, resource, 'default'), { metadata: { name: 'kept' }, ...fields });
      const resources = (await keysByStore('')).map((keys) => [...new Set(keys.map((key) => key.split('/')[2]))]);
      expect(resources.slice(1)).toEqual([['events'], ['leases']]);
      expect(resources[0]).toContain('minions');
      expect(resources[0]).not.toContain('events');
      expect(resources[0]).not.toContain('leases');
    });
  },
);
