/** The log names the user and the key of a slow request, whether it succeeds or fails. */
import { afterAll, expect, test } from 'vitest';
import { AuthClient } from '../../support/auth-client.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { under } from '../../support/values.ts';

let cluster: TestCluster | undefined;

afterAll(() => cluster?.stop());

test('requests that time out without a quorum are logged with their user, key and error', async () => {
  cluster = await TestCluster.start(
    ['quorate', 'quorate'],
    ['--bcrypt-cost=4', '--election-timeout=5000', '--heartbeat-interval=500', '--warning-unary-request-duration=1ns'],
  );
  const { client, server } = await cluster.leader();
  const [follower] = await cluster.followers();
  const anonymous = new AuthClient(client);
  await anonymous.addUser('alice', 'secret');
  await anonymous.give('alice', 'a', { permType: 'READWRITE', ...under('/a/') });
  await anonymous.enableWithRoot('secret');
  const { options } = await anonymous.login('alice', 'secret');
  const lineOf = (text: string): unknown => {
    const lines = server.logTail(1000).split('\n');
    return JSON.parse(lines.find((line) => line.includes('"request stats"') && line.includes(text)) ?? 'null');
  };

  await client.rangeStream(under('/a/stream'), options).next();
  await expect.poll(() => lineOf('/a/stream')).toMatchObject({ user: 'alice' });
  expect(lineOf('/a/stream')).not.toHaveProperty('error');
  await expect(client.unaryBytes('/etcdserverpb.KV/DeleteRange', Uint8Array.of(0x0a, 0x7f), options)).rejects.toThrow(
    /./,
  );
  await expect.poll(() => lineOf('KV/DeleteRange')).toMatchObject({ user: 'alice', 'request content': '' });

  follower?.server.signal('SIGSTOP');
  const brief = { ...options, timeoutMs: 1000 };
  const outcomes = await Promise.allSettled([
    client.range({ key: '/a/read' }, brief),
    client.put({ key: '/a/write', value: 'secret' }, brief),
  ]);
  follower?.server.signal('SIGCONT');
  expect(outcomes.map(({ status }) => status)).toEqual(['rejected', 'rejected']);
  for (const key of ['/a/read', '/a/write'])
    await expect.poll(() => lineOf(key)).toMatchObject({ user: 'alice', error: expect.stringMatching(/./) });
  expect(server.logTail(1000)).not.toContain('secret');
}, 120_000);
