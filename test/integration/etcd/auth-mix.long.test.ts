/** quorate begins no mix with an etcd that can diverge under authentication, and keeps an existing one running. */
import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { fixedRelease } from '#core/membership/etcd-releases.ts';
import { AuthClient } from '../../support/auth-client.ts';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { etcdctl } from '../../support/etcdctl.ts';
import { ETCD, lacks, need, optional } from '../../support/needs.ts';
import { etcdVersion } from '../../support/real-etcd.ts';
import type { ServerKind } from '../../support/server-process.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { TestCluster, type ClusterMember } from '../../support/test-cluster.ts';
import { eventually } from '../../support/until.ts';

// Several servers start one after the other in each test.
vi.setConfig({ testTimeout: 120_000 });

const OLD = optional(need('an etcd that can diverge', () => fixedRelease(etcdVersion()) !== undefined));
const DIVERGES = /member m[12] at \S+ runs etcd \S+, which can diverge from quorate/;

const authOf = ({ client }: ClusterMember): AuthClient => new AuthClient(client);

async function startCluster(third: ServerKind) {
  const cluster = await TestCluster.start(['etcd', 'etcd', third], ['--bcrypt-cost=4']);
  onTestFinished(() => cluster.stop());
  const [first, second, last] = cluster.members as [ClusterMember, ClusterMember, ClusterMember];
  await authOf(first).call('UserAdd', { name: 'root', password: 'root' });
  await authOf(first).call('RoleAdd', { name: 'root' });
  await authOf(first).call('UserGrantRole', { user: 'root', role: 'root' });
  const enableOnEtcd = async (): Promise<void> => {
    await authOf(first).call('AuthEnable');
    const logIn = (): Promise<unknown> => authOf(last).call('Authenticate', { name: 'root', password: 'root' });
    const { token } = (await eventually('root logs in', logIn)) as { token: string };
    cluster.useToken(token);
  };
  return { cluster, first, second, last, enableOnEtcd };
}

describe.skipIf(lacks(ETCD, OLD))('beside an old etcd', () => {
  withBundleForFile();

  test("with authentication, etcd's data is converted only once all members have stopped", async () => {
    const { cluster, first, second, last, enableOnEtcd } = await startCluster('etcd');
    await enableOnEtcd();
    await last.server.kill();
    const files = (): string[] => readdirSync(join(last.server.dataDir, 'member', 'snap'));
    const before = files();
    cluster.reconfigure(last, 'quorate');
    // The flags of a member with data need not name its peers.
    await expect(last.server.restart([`--initial-cluster=m3=${last.peerUrl}`])).rejects.toThrow(DIVERGES);
    expect(last.server.logTail()).not.toContain('converting');
    expect(files()).toEqual(before);

    await Promise.all([first.server.kill(), second.server.kill()]);
    cluster.reconfigure(second, 'quorate');
    await Promise.all([second.server.restart(), last.server.restart()]);
    expect(await etcdctl(last.server.endpoint, ['--user=root:root', 'put', 'k', 'v'])).toMatchObject({ code: 0 });
  });

  test('authentication is not turned on, a new member is refused, and an existing one restarts and rejoins', async () => {
    const { cluster, first, last, enableOnEtcd } = await startCluster('quorate');
    await expect(authOf(last).call('AuthEnable')).rejects.toThrow(DIVERGES);
    const dir = tempDir('quorate-password-');
    writeFileSync(join(dir, 'password'), 'root\n');
    const withPassword = [`--root-password-file=${join(dir, 'password')}`];
    await last.server.kill();
    await expect(last.server.restart(withPassword)).rejects.toThrow(DIVERGES);
    expect(await authOf(first).call('AuthStatus')).not.toMatchObject({ enabled: true });

    await last.server.restart();
    await last.client.ready();
    await enableOnEtcd();
    await last.server.kill();
    await last.server.restart(withPassword);
    await last.server.kill();
    await cluster.leader();
    rmSync(join(last.server.dataDir, 'member'), { recursive: true });
    cluster.reconfigure(last);
    await last.server.restart();

    const peerUrl = await cluster.newPeerUrl();
    await eventually('etcd adds a member', () =>
      first.client.unary('etcdserverpb.Cluster', 'MemberAdd', { peerURLs: [peerUrl], isLearner: true }),
    );
    const added = await cluster.enlist('quorate', peerUrl);
    await expect(added.server.restart()).rejects.toThrow(DIVERGES);
    // A supervisor's restart must not get past the check.
    await expect(added.server.restart()).rejects.toThrow(DIVERGES);
  });
});
