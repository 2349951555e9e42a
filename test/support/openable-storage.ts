/** etcd 3.6 refuses a storage version newer than its own. etcd 3.5 does not check it. */
import type { RawClient } from './raw-client.ts';
import { etcdSeries } from './real-etcd.ts';
import { until } from './until.ts';

/** Downgrades the quorate cluster so that the installed etcd can open its data. */
export async function lowerStorageForEtcd(client: RawClient): Promise<void> {
  if (etcdSeries() !== '3.6') return;
  await storageIs(client, '3.7.0');
  await client.downgrade('ENABLE', '3.6');
  await storageIs(client, '3.6.0');
}

export async function storageIs(client: RawClient, version: string): Promise<void> {
  await until(`the storage is at ${version}`, async () => (await client.status()).storageVersion === version);
}
