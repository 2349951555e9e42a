/** `quorate undo` from a bucket, in a cluster of three that keeps writing and loses its leader. */
import { afterAll, expect, test } from 'vitest';
import { runQuorate } from '../../support/run-subcommand.ts';
import { TestCluster, Writer } from '../../support/test-cluster.ts';
import { text, under } from '../../support/values.ts';
import { startBucket } from './bucket.ts';

/** Enough for a few dozen of undo's txns. */
const KEYS = 5000;
const ends: (() => Promise<unknown>)[] = [];

afterAll(async () => {
  for (const end of ends.reverse()) await end();
});

test('undo from a backup writes every key exactly once, although the leader is killed midway', async () => {
  const { destination } = await startBucket(ends);
  const cluster = await TestCluster.start(['quorate', 'quorate', 'quorate'], [`--backup-to=${destination.url}`]);
  ends.push(() => cluster.stop());
  const leader = await cluster.leader();
  const { client, server } = (await cluster.followers())[0]!;
  await destination.untilHolds(1);
  for (let from = 0; from < KEYS; from += 100) {
    const keys = Array.from({ length: 100 }, (_, i) => `app/${from + i}`);
    await client.txn({ success: keys.map((key) => ({ request_put: { key, value: `value of ${key}` } })) });
  }
  const { revision } = (await client.deleteRange(under('app/'))).header;
  await client.compact({ revision: (await client.put({ key: 'later' })).header.revision });
  const writer = new Writer('other/', () => [client]).start();
  const watch = client.watch();
  watch.send({ create_request: under('app/') });
  await watch.next();

  const args = [`--endpoints=${server.endpoint}`, `--from=${destination.url}`, '--prefix=app/', '--apply'];
  const undone = runQuorate('undo', ...args, `--to-revision=${revision - 1n}`);
  await watch.next(60_000);
  leader.server.signal('SIGKILL');
  await leader.server.exited();
  expect((await client.range({ ...under('app/'), count_only: true, serializable: true })).count).toBeLessThan(KEYS);

  expect(await undone).toMatchObject({ exitCode: 0, out: expect.stringContaining(`Done: ${KEYS} of ${KEYS}`) });
  await writer.stop();
  expect(await writer.missing(client)).toEqual([]);
  const { kvs } = await client.range(under('app/'));
  expect(
    kvs.filter(({ key, value, version }) => text(value) === `value of ${text(key)}` && version === 1n),
  ).toHaveLength(KEYS);
});
