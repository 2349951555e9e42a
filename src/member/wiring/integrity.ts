/** Wires the handling of damaged data (server/integrity/integrity.ts) to the data directory. */
import { examineWal } from '#adapters/storage/wal/examine.ts';
import { runWithPauses } from '#core/ports/job.ts';
import { ApplyDigests } from '#server/integrity/apply-digests.ts';
import { Integrity, type IntegrityFiles } from '#server/integrity/integrity.ts';
import { askForSources, type PeerSources } from '#server/integrity/peer-sources.ts';
import type { MemberStatus } from '#server/status.ts';
import type { MemberState } from '../bootstrap/member-state.ts';
import { deleteDamagedDatabase, keepOpenDatabase, lacksSpaceForState } from '../bootstrap/repair/damaged-files.ts';
import { readsNewFile } from '../bootstrap/repair/examiner.ts';
import { isSetAsideExpendable } from '../bootstrap/repair/repair-record.ts';
import { hasOnlyWalDamage, rewriteWal } from '../bootstrap/repair/rewrite-wal.ts';
import { makeAgreement } from './agreement.ts';
import { AwaitedState } from './awaited-state.ts';
import type { Consensus } from './consensus.ts';
import type { MemberDeps } from './member-deps.ts';
import type { Services } from './services.ts';

/** The member's dependencies, and what the steps before this one have built. */
export interface EarlierSteps {
  readonly deps: MemberDeps;
  readonly state: MemberState;
  readonly consensus: Consensus;
  readonly services: Services;
}

export function makeIntegrity(made: EarlierSteps, status: () => MemberStatus): Integrity {
  const { deps, state, consensus, services } = made;
  const { config, platform, onDamage, onFatal } = deps;
  const { memberId, clusterId, cluster, contacts, wantedIndexMin: indexMin } = state;
  const { raft, calls, logBarrier } = consensus;
  const { server } = services;
  const logger = deps.logger.child('integrity');
  const digests = new ApplyDigests(server, state.applied.index);
  const agreement = makeAgreement(state, services, logBarrier, digests.summaries, logger);
  const askPeers = (): Promise<PeerSources> => {
    const members = [...cluster.members(), ...contacts];
    return askForSources(calls, { memberId, clusterId, members, indexMin: 0, mayRecover: true });
  };
  const { scrub, readRetryMs, autoRepair } = config;
  const integrity = new Integrity(
    { scrub, readRetryMs, autoRepair, scrubsEarly: state.runMark.abnormalExits > 0 },
    {
      server,
      raft,
      status,
      digests,
      agreement,
      files: integrityFiles(made),
      askPeers,
      awaitState: (restart) => {
        if (indexMin === undefined) return undefined;
        const [{ differing }, { verifier }] = [agreement, platform];
        return new AwaitedState({ server, raft, state, indexMin, differing, verifier, logger, askPeers, restart });
      },
      logger,
      onDamage,
      onFatal,
    },
  );
  state.backend.onDamage = ({ message }) => integrity.report({ file: 'database', fault: message });
  return integrity;
}

function integrityFiles({ deps, state, consensus }: EarlierSteps): IntegrityFiles {
  const { clock, config, platform } = deps;
  const { memberId, clusterId, cluster, backend, directory, repairs } = state;
  const { verifier } = platform;
  const wal = { dir: config.walDir, segmentBytes: platform.wal?.segmentBytes };
  return {
    repairs,
    endRejoining: () => consensus.rejoining.look(),
    beginVerification: verifier && ((pace) => verifier.begin(backend, pace === undefined ? {} : { ...pace, wal })),
    onVerified: () => state.runMark.verified(),
    readsNewFile: (file) => readsNewFile(directory, file),
    readsWal: async () => {
      const pause = (): Promise<void> => new Promise((resolve) => clock.soon(resolve));
      const work = examineWal({ fs: directory.files, dir: directory.walDir }, false);
      const examined = await runWithPauses(work, 1, pause).catch(() => undefined);
      return examined?.isUnreadable === false;
    },
    hasOnlyWalDamage: () => hasOnlyWalDamage(repairs),
    rewriteWal: () => rewriteWal(state, consensus.raft),
    lacksSpaceForState: () => lacksSpaceForState(directory, platform.volume?.(directory.databaseDir)),
    isSetAsideExpendable: () => isSetAsideExpendable(repairs),
    deleteSetAside: () => deleteDamagedDatabase(directory),
    keepOpenDatabase: () => keepOpenDatabase(directory),
    savePeers: () => {
      // A member that replays its log passes through member lists that are long outdated.
      if (consensus.applyLoop.appliedIndex < state.hardState.commit) return;
      state.knownPeers.save({ memberId, clusterId, members: cluster.members() });
    },
  };
}
