/** `quorate usage` shows root, and no tenant, what each user reads. */
import { expect, onTestFinished, test } from 'vitest';
import type { UsageReport, UserUsage } from '#core/ports/usage-report.ts';
import { AuthClient } from '../../support/auth-client.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { quorateOutput } from '../../support/run-subcommand.ts';
import { under } from '../../support/values.ts';

const VALUE_BYTES = 10_000;

test("root sees each user's reads, bytes and watches, and a tenant sees none", { timeout: 120_000 }, async () => {
  const server = await startQuorate({ flags: ['--bcrypt-cost=4'] });
  const client = new RawClient(server.endpoint);
  onTestFinished(async () => {
    client.close();
    await server.stop();
  });
  const anonymous = new AuthClient(client);
  for (const name of ['reader', 'watcher']) {
    await anonymous.addUser(name, 'pw');
    await anonymous.give(name, name, { permType: 'READWRITE', ...under('/a/') });
  }
  await anonymous.enableWithRoot('pw');
  const usage = (user: string, ...args: string[]): Promise<string> =>
    quorateOutput('usage', `--endpoints=${server.endpoint}`, `--user=${user}:pw`, '--dial-timeout=30s', ...args);
  const figuresOf = async (name: string): Promise<UserUsage | undefined> =>
    (JSON.parse(await usage('root', '-w', 'json')) as UsageReport).users?.find(({ user }) => user === name);

  const watch = client.watch((await anonymous.login('watcher', 'pw')).options);
  for (const key of ['/a/k', '/a/other', '/forbidden']) {
    watch.send({ create_request: { key } });
    await watch.next();
  }
  const { options } = await anonymous.login('reader', 'pw');
  await client.put({ key: '/a/k', value: 'v'.repeat(VALUE_BYTES) }, options);
  await watch.next();
  await client.range({ key: '/a/k' }, options);
  await client.txn({ success: [{ request_range: { key: '/a/k' } }] }, options);
  await client.rangeStream(under('/a/'), options).next();
  await expect(client.range({ key: '/forbidden' }, options)).rejects.toThrow('permission denied');

  const [reader, watcher] = [await figuresOf('reader'), await figuresOf('watcher')];
  expect([reader, watcher]).toMatchObject([
    { reads: 3, watches: 0 },
    { reads: 0, watches: 2 },
  ]);
  expect([reader, watcher].map((each) => Math.floor((each?.sentBytes ?? 0) / VALUE_BYTES))).toEqual([3, 1]);
  expect(await usage('root')).toMatch(/WATCHES +USERS OF THIS MEMBER\n[^]* 2 +watcher$/m);
  expect(await usage('reader', '--prefix=/a/', '-w', 'json')).not.toMatch(/users|watcher/);
  watch.cancel();
  await expect.poll(() => figuresOf('watcher'), { timeout: 30_000 }).toMatchObject({ watches: 0 });
});
