/** Doctor names what real members wait for. test/overload covers the reasons that need no peers. */
import { expect, onTestFinished, test } from 'vitest';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { runQuorate } from '../../support/run-subcommand.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { parseMetrics, total } from '#core/base/metrics-text.ts';
import { WAIT_METRIC } from '#core/base/request-waits.ts';

withBundleForFile();

test('writes to a leader whose follower stands still wait for the peers', async () => {
  const cluster = await TestCluster.start(['quorate', 'quorate'], ['--election-timeout=8000']);
  onTestFinished(() => cluster.stop());
  const leader = await cluster.leader();
  const follower = cluster.members.find((member) => member !== leader)!;
  const waitedSeconds = async (): Promise<number | undefined> => {
    const metrics = parseMetrics(await (await fetch(`${leader.server.clientUrl}/metrics`)).text());
    return total(metrics, WAIT_METRIC, ({ reason }) => reason === 'peers');
  };
  follower.server.signal('SIGSTOP');
  const puts = Promise.all(Array.from({ length: 200 }, () => leader.client.put({ key: 'k', value: 'v' })));
  await expect.poll(waitedSeconds).toBeGreaterThan(200 * 3);
  follower.server.signal('SIGCONT');
  await puts;
  const { out } = await runQuorate('doctor', `--endpoints=${leader.server.endpoint}`);
  expect(out).toMatch(
    new RegExp(`note +latency +${leader.name}: recent requests waited \\d+ ms on average, mostly for the peers`),
  );
});
