/** One pass through the features whose own tests are in the long suite. */
import { expect, onTestFinished, test } from 'vitest';
import { etcdctl } from '../support/etcdctl.ts';
import { HistoryModel } from '../support/history-model.ts';
import { ETCD, lacks } from '../support/needs.ts';
import { Target } from '../support/target.ts';
import { BackupDestination, hashOfDirectory } from './backup/backup-destination.ts';

test('a member keeps its writes through a crash, and its backup restores them all', async () => {
  const destination = await BackupDestination.make();
  onTestFinished(() => destination.remove());
  const target = await Target.start('quorate', {
    flags: [`--backup-to=${destination.url}`, '--backup-interval=100ms'],
  });
  onTestFinished(() => target.stop());
  const model = new HistoryModel();
  for (let i = 0; i < 20; i++) {
    const [key, value] = [`key ${i % 7}`, Buffer.from(`value ${i}`)];
    await target.client.put({ key, value });
    model.apply([{ put: key, value }]);
  }
  await target.server.kill();
  await target.server.restart();
  await destination.untilHolds(model.revision);
  await target.server.kill();
  const expected = { hash: model.hashKv(model.revision).hash, hashRevision: model.revision };
  expect(await hashOfDirectory(await destination.restore('--exact'))).toMatchObject(expected);
});

test.skipIf(lacks(ETCD))('etcdctl writes, reads, deletes and lists the members', async () => {
  const target = await Target.start('quorate');
  onTestFinished(() => target.stop());
  const run = (...args: string[]) => etcdctl(target.server.endpoint, args);
  expect(await run('put', 'foo', 'bar')).toMatchObject({ code: 0, stdout: 'OK\n' });
  expect(await run('get', 'foo')).toMatchObject({ code: 0, stdout: 'foo\nbar\n' });
  expect(await run('del', 'foo')).toMatchObject({ code: 0, stdout: '1\n' });
  expect((await run('member', 'list')).stdout).toContain(`${target.memberId.toString(16)}, started, n1`);
});
