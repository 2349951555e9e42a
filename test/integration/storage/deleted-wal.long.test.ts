/** A clean-up deletes the files of a running member. It must promise nothing more, and hand out what it still has open. */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { AuthClient } from '../../support/auth-client.ts';
import { http } from '../../support/http.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { quorateOutput, runQuorate } from '../../support/run-subcommand.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { TestCluster, Writer, type ClusterMember } from '../../support/test-cluster.ts';
import { eventually, until } from '../../support/until.ts';

const REFUSAL = 'the WAL of this member was deleted';

async function deleteUnder({ server, client }: ClusterMember, path: string): Promise<void> {
  const statusOf = async (probe: string): Promise<number> => (await http(`${server.clientUrl}/${probe}`)).status;
  rmSync(join(server.dataDir, path), { recursive: true, maxRetries: 5 });
  await until('the member notices', () => server.logTail().includes(REFUSAL));
  expect([await statusOf('readyz'), await statusOf('livez')]).toEqual([503, 200]);
  await expect(client.put({ key: 'refused' })).rejects.toThrow(REFUSAL);
}

async function restoreSnapshot(from: RawClient): Promise<RawClient> {
  const dir = tempDir('deleted-wal-');
  const [file, dataDir] = [join(dir, 'saved.db'), join(dir, 'data')];
  writeFileSync(file, Buffer.concat((await from.snapshot().drain()).map(({ blob }) => blob)));
  await quorateOutput('snapshot', 'restore', file, '--data-dir', dataDir);
  const server = await startQuorate({ dataDir });
  const client = new RawClient(server.endpoint);
  onTestFinished(() => server.stop());
  onTestFinished(() => client.close());
  return client;
}

async function logIn(client: RawClient): Promise<void> {
  client.metadata = { ...(await new AuthClient(client).login('root', 'secret')).options.metadata };
}

test('a sole voter refuses writes, and its snapshot restores every acknowledged one', async () => {
  const cluster = await TestCluster.start(['quorate'], ['--scrub-interval=1s']);
  onTestFinished(() => cluster.stop());
  const member = cluster.members[0]!;
  const { client, server } = member;
  // Enough keys for a reader thread, which cannot open the file any more.
  await Promise.all(Array.from({ length: 1100 }, (_, at) => client.put({ key: `k${at}` })));
  await new AuthClient(client).enableWithRoot('secret');
  await logIn(client);
  const writer = new Writer('w', () => [client]).start();
  onTestFinished(() => void writer.stop());
  await until('writes pass', () => writer.acknowledged.length > 10);
  await deleteUnder(member, '.');
  await writer.stop();
  await expect(client.deleteRange({ key: 'k1' })).rejects.toThrow(REFUSAL);
  expect((await client.range({ key: 'k', range_end: 'l' })).kvs).toHaveLength(1100);
  expect((await client.status()).errors.join()).toContain(REFUSAL);

  await logIn(client);
  const restored = await restoreSnapshot(client);
  await logIn(restored);
  expect(await writer.missing(restored)).toEqual([]);
  expect((await restored.range({ key: 'k', range_end: 'l' })).kvs).toHaveLength(1100);
  server.signal('SIGTERM');
  expect(await server.exited()).toBe(0);
});

test('a member with other voters stops leading, acknowledging and voting, and rejoins after a restart', async () => {
  const cluster = await TestCluster.start(['quorate', 'quorate', 'quorate']);
  onTestFinished(() => cluster.stop());
  const victim = await cluster.leader();
  const [first, second] = cluster.members.filter((member) => member !== victim) as [ClusterMember, ClusterMember];
  const put = (key: string): Promise<unknown> => first.client.put({ key }, { timeoutMs: 2000 });
  await victim.client.put({ key: 'before' });
  await deleteUnder(victim, 'member/wal');
  await eventually('the others elect a leader', () => put('after'));

  await second.server.kill();
  await expect(put('without a quorum')).rejects.toThrow(/deadline|timed out/i);
  await until('no member leads', async () => (await first.client.status()).leader === 0n);
  const restored = await restoreSnapshot(victim.client);
  expect((await restored.range({ key: 'before' })).kvs).toHaveLength(1);
  for (const { client } of [first, victim]) expect((await client.status()).leader).toBe(0n);

  await cluster.launch(second);
  await victim.server.kill();
  rmSync(victim.server.dataDir, { recursive: true });
  cluster.reconfigure(victim);
  await cluster.launch(victim);
  expect((await victim.client.range({ key: 'after' })).kvs).toHaveLength(1);
});

test('without a quorum, the root password suffices for a snapshot, and doctor asks for one', async () => {
  const cluster = await TestCluster.start(['quorate', 'quorate'], ['--bcrypt-cost=4']);
  onTestFinished(() => cluster.stop());
  const [first, second] = cluster.members as [ClusterMember, ClusterMember];
  const auth = new AuthClient(first.client);
  await first.client.put({ key: 'kept' });
  await auth.addUser('app', 'secret');
  await auth.enableWithRoot('secret');
  await deleteUnder(first, '.');

  await expect(first.client.snapshot().drain()).rejects.toThrow('user name is empty');
  // A wrong password does not reveal which users may save a snapshot.
  for (const name of ['root', 'app', 'unknown'])
    await expect(auth.login(name, 'other')).rejects.toThrow('authentication failed');
  await expect(auth.login('app', 'secret')).rejects.toThrow(REFUSAL);
  await logIn(first.client);
  const restored = await restoreSnapshot(first.client);
  await logIn(restored);
  expect((await restored.range({ key: 'kept' })).kvs).toHaveLength(1);
  second.client.metadata = first.client.metadata;
  await expect(second.client.status()).rejects.toThrow('invalid auth token');

  // Without a login, only the metrics show the deletion.
  const { out } = await runQuorate('doctor', '--endpoints', first.server.clientUrl, '--command-timeout=2s');
  expect(out).toMatch(/FAILURE +quorum.*\n.*snapshot save/);
});
