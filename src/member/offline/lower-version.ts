/** Prepares a stopped member's directory for etcd, where the member itself cannot run to do so. */
import { asError } from '#core/base/thrown.ts';
import { DowngradeAction } from '#core/gen/rpc.ts';
import { minorOf } from '#core/membership/versions.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { downgrade } from '#server/api/downgrade.ts';
import { ClusterVersionMonitor } from '#server/background/cluster-version.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import { openDatabase } from '#adapters/storage/database/open.ts';
import { DataDirectory } from '../bootstrap/directory/data-directory.ts';
import { resumeAside } from '../migrate/etcd-aside.ts';
import { LocalMember } from '../wiring/local-member.ts';
import { lockStopped } from './idle-directory.ts';
import { isOnlyVoter, memberDeps } from './offline-member.ts';

const TIMEOUT_MS = 600_000;

/** The target of a downgrade, which goes one minor version at a time. */
export function minorBelow(version: string): string {
  const [major, minor] = version.split('.');
  return `${major}.${Number(minor) - 1}.0`;
}

/**
 * Completes a migration from etcd that was interrupted after its commit point, as the next start would. Returns false if
 * one was interrupted before that point: etcd's files are then unchanged, and need no conversion.
 */
export function settleMigration(config: ServerConfig): boolean {
  const files = new NodeFileSystem();
  const directory = new DataDirectory(files, config);
  const { isMigrating, database } = directory.inspect();
  if (!isMigrating) return true;
  if (database === undefined) return false;
  const { release } = lockStopped(directory, 'stop the member first');
  try {
    resumeAside({ config, files, dir: directory.databaseDir, logger: silentLogger });
    return true;
  } finally {
    release();
  }
}

/** Runs the member in this process, without listeners and backup, and commits the downgrades through its log. */
export async function lowerSoleVoter(config: ServerConfig, target: string): Promise<void> {
  const failed = Promise.withResolvers<never>();
  failed.promise.catch(() => {});
  const base = memberDeps(config.dataDir);
  const member = await LocalMember.open({
    ...base,
    config: { ...config, backup: undefined, restoreFrom: undefined, forceNewCluster: false },
    platform: { ...base.platform, openBackend: (path) => openDatabase({ path }) },
    onFatal: (_what, error) => failed.reject(error),
    onUncaught: (error) => failed.reject(asError(error)),
  });
  const timer = setTimeout(() => failed.reject(new Error('the member has not committed the downgrade')), TIMEOUT_MS);
  try {
    if (!isOnlyVoter(member.state))
      throw new Error('the cluster has other voters, so its version must be lowered online');
    await Promise.race([failed.promise, lower(member, target)]);
  } finally {
    clearTimeout(timer);
    await member.stop();
  }
}

async function lower(member: LocalMember, target: string): Promise<void> {
  await member.start();
  const { server } = member;
  const monitor = new ClusterVersionMonitor(server, 0);
  for (let version = server.cluster.version ?? ''; minorOf(version) > minorOf(target);) {
    const next = minorBelow(version);
    await downgrade(server, { action: DowngradeAction.ENABLE, version: next });
    await monitor.decide();
    version = server.cluster.version ?? '';
    if (version !== next) throw new Error(`the cluster version stays at ${version}`);
  }
}
