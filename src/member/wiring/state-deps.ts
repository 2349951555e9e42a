/** Selects the dependencies of a member with which its data directory is opened. */
import { NO_PEERS } from '#server/peers/no-peers.ts';
import type { Scope } from '#server/scope.ts';
import type { StateDeps } from '../bootstrap/member-state.ts';
import type { MemberDeps } from './member-deps.ts';

export function stateDepsOf(deps: MemberDeps, scope: Scope, onDiskFull?: () => void): StateDeps {
  const { config, platform, clock } = deps;
  const { disk } = deps.metrics;
  return {
    scope,
    config,
    platform,
    clock,
    logger: deps.logger.child('bootstrap'),
    network: deps.network ?? NO_PEERS,
    walMetrics: {
      fsyncSeconds: disk.walFsyncDuration,
      writeSeconds: disk.walWriteDuration,
      writtenBytes: { inc: (by) => disk.walWriteBytes.add(by ?? 1) },
    },
    onDiskFull,
    onRunMark: deps.onRunMark,
    installAtOnce: deps.installAtOnce,
    findInitialCluster: deps.findInitialCluster,
    restorer: deps.restorer,
    askRecord: deps.askRecord,
    checkBackup: deps.checkBackup,
    backupSource: deps.backupSource,
    repairMode: deps.repairMode,
    onLoss: deps.onLoss,
  };
}
