/** Every duration flag at its extremes. */
import { once } from 'node:events';
import { connect } from 'node:http2';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { OPTION_GROUPS } from '#adapters/config/options.ts';
import { quorateCommand, startQuorate } from '../../support/quorate-process.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { TestCluster } from '../../support/test-cluster.ts';

const DURATIONS = OPTION_GROUPS.flatMap(({ options }) => options)
  .filter(({ type }) => type === 'duration')
  .map(({ name }) => name);
/** These refuse a duration below their minimum. */
const NEVER_ZERO = new Set(['backup-interval', 'backup-snapshot-interval', 'compact-hash-check-time']);
const MAXIMUM = '2562047h47m16.854775807s';

test.each([
  ['0s', 'h2'],
  ['8760h', 'h2'],
  [MAXIMUM, 'h2'],
  [MAXIMUM, 'grpc-js'],
])('with every duration at %s, a cluster serves over %s and stays quiet', async (duration, transport) => {
  const backup = tempDir('quorate-durations-');
  const names = [...DURATIONS, 'auto-compaction-retention'].filter(
    (name) => duration !== '0s' || !NEVER_ZERO.has(name),
  );
  const flags = [
    ...names.map((name) => `--${name}=${duration}`),
    `--backup-to=file://${backup}`,
    '--feature-gates=CompactHashCheck=true',
  ];
  const { file, args } = quorateCommand();
  const quorate = { kind: 'quorate', file: 'env', args: [`QUORATE_TRANSPORT=${transport}`, file, ...args] } as const;
  const cluster = await TestCluster.start(['quorate', 'quorate'], flags, { quorate });
  onTestFinished(() => cluster.stop());
  const { client } = await cluster.leader();
  const watch = client.watch();
  watch.send({ create_request: { key: 'k', progress_notify: true } });
  expect(await watch.next()).toMatchObject({ created: true });
  await sleep(300);
  const { revision } = (await client.put({ key: 'k', value: 'v' })).header;
  expect((await watch.next()).events).toHaveLength(1);
  await client.compact({ revision, physical: true });
  for (const { server } of cluster.members) expect(server.logTail(200)).not.toMatch(/Timeout\w+Warning/);
});

test('a keepalive timeout of 0 turns the pings off', async () => {
  const server = await startQuorate({ flags: ['--grpc-keepalive-interval=20ms', '--grpc-keepalive-timeout=0'] });
  onTestFinished(() => server.stop());
  const session = connect(server.clientUrl);
  onTestFinished(() => session.destroy());
  let pings = 0;
  await once(
    session.on('ping', () => pings++),
    'remoteSettings',
  );
  await sleep(1200);
  expect({ pings, isClosed: session.destroyed }).toEqual({ pings: 0, isClosed: false });
});

test('discovery works with each of its durations at zero, a year and the maximum', async () => {
  const registry = await TestCluster.start(['quorate']);
  onTestFinished(() => registry.stop());
  const { client, server } = await registry.leader();
  for (const duration of ['0s', '8760h', MAXIMUM]) {
    await client.put({ key: `/_etcd/registry/${duration}/_config/size`, value: '1' });
    const flags = DURATIONS.filter((name) => name.startsWith('discovery')).map((name) => `--${name}=${duration}`);
    const member = await startQuorate({
      flags: [
        ...flags,
        '--initial-cluster=',
        `--discovery-token=${duration}`,
        `--discovery-endpoints=${server.clientUrl}`,
      ],
    });
    await member.stop();
    expect(member.logTail(200)).not.toMatch(/Timeout\w+Warning/);
  }
});
