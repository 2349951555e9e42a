/**
 * The steps `reopen`, `bootstrap` and `join` of a start, which open or create the member's log.
 *
 * Invariants:
 * - The log continues from the database: it begins at or before the applied index, and ends at or after it.
 * - A joining member records that it must not vote before it creates its WAL.
 * - A step that fails has closed the WAL.
 */
import { promisify } from 'node:util';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import type { ConfState, Entry, HardState, SnapshotMetadata } from '#core/gen/raftpb.ts';
import type { Member } from '#core/membership/member.ts';
import { sha1 } from '#adapters/platform/sha1.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { LogPosition } from '#core/raft/types.ts';
import { BOOTSTRAP_TERM, bootstrap, type Bootstrap } from '#server/raft/bootstrap.ts';
import type { DurableLog } from '#server/raft/durable-log.ts';
import { DataLossCheck } from '#server/peers/data-loss-check.ts';
import type { PeerCalls, PeerNetwork } from '#server/peers/peer-transport.ts';
import { WalError, walMisfit } from '#adapters/storage/wal/errors.ts';
import { createWal, openWal } from '#adapters/storage/wal/open.ts';
import type { InitialCluster } from './initial-members.ts';
import { prepareJoin } from './join-cluster.ts';
import { lostDatabase } from './lost-database.ts';
import type { AppliedState } from '#server/state/applied-state.ts';
import { listSegments, readWal, type WalContents } from '#adapters/storage/wal/recovery.ts';
import type { WalOptions } from '#adapters/storage/wal/wal-options.ts';
import type { DataDirectory } from './directory/data-directory.ts';
import { assert } from '#core/base/assert.ts';
import { abortable } from '#server/sleep.ts';
import { askPeers } from './waits.ts';

/** No more of the log than this is loaded for followers that lag behind. A follower that lacks more gets a snapshot. */
const CATCHUP_BYTES_MAX = 32 * 1024 ** 2;

export interface OpenedLog {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly log: DurableLog;
  readonly hardState: HardState;
  /** The position just before `entries`. Not beyond the applied index, unless a snapshot awaits installation. */
  readonly logStart: LogPosition;
  /** Whether `logStart` is a restored snapshot, whose state is in no log. */
  readonly isRestored: boolean;
  /** Set if this start has written the first entries of the cluster. */
  readonly isBootstrap?: boolean;
  readonly entries: readonly Entry[];
  /** Members that the database may not list yet. */
  readonly contacts: readonly Member[];
}

export interface LogDeps {
  readonly options: WalOptions;
  readonly directory: DataDirectory;
  readonly config: ServerConfig;
  readonly applied: AppliedState;
  readonly network: PeerNetwork;
  readonly findInitialCluster: () => Promise<InitialCluster>;
  readonly signal: AbortSignal;
}

/** Whether the data was restored, and no election has followed. */
export function isNewlyRestored({ isRestored, hardState }: Pick<OpenedLog, 'isRestored' | 'hardState'>): boolean {
  return isRestored && hardState.term <= BOOTSTRAP_TERM;
}

/** Rejects with a one-line Error if the existing log cannot be used. */
export async function reopenLog(deps: LogDeps): Promise<OpenedLog> {
  const { directory, applied } = deps;
  const first = applied.index === 0 ? await unwrittenBootstrap(deps) : undefined;
  const { wal, log } = openAtApplied(deps);
  if (first !== undefined) return writeFirst(wal, first, deps.signal);
  return closeOnFailure(wal, () => {
    const opened = describeLog(deps, wal, log);
    // Only the first starts open the log at the restored snapshot. --restore-from is not an operator's decision.
    if (opened.isRestored && directory.read('automaticRestore') === undefined) directory.keepHistory();
    return opened;
  });
}

/** Appends durably. A WAL waits for free disk space until it is closed, which the caller must do after an abort. */
export function appendSynced(
  log: DurableLog,
  { hardState, entries }: Pick<OpenedLog, 'hardState' | 'entries'>,
  signal: AbortSignal,
): Promise<void> {
  return abortable(promisify(log.append.bind(log))(hardState, entries, 'sync'), signal);
}

async function closeOnFailure<T>(log: DurableLog, body: () => T | Promise<T>): Promise<T> {
  try {
    return await body();
  } catch (error) {
    // The first error is the one to report.
    await promisify(log.close.bind(log))().catch(() => {});
    throw error;
  }
}

/**
 * Returns the bootstrap entries if an earlier process crashed after creating the WAL and before writing them. Only
 * reads the WAL. Throws if it was created with other flags.
 */
async function unwrittenBootstrap({
  options: { fs, dir },
  directory,
  config,
  findInitialCluster,
}: LogDeps): Promise<Bootstrap | undefined> {
  const mayBootstrap = config.initialClusterState === 'new' && directory.read('rejoining') === undefined;
  if (!mayBootstrap || listSegments(fs, dir).length > 1) return undefined;
  const { entries, hardState, lastIndex, metadata } = readWal(fs, dir, 0);
  if (entries.length > 0 || lastIndex > 0 || hardState.term > 0) return undefined;
  const first = bootstrapOf(config, await findInitialCluster());
  if (first.self.id === metadata.nodeID && first.clusterId === metadata.clusterID) return first;
  throw new Error(`the WAL in ${dir} was begun with other flags, and never used: remove it`);
}

/** Marks a leader's snapshot in the WAL, unless it is marked already, so that the log continues from it. */
export async function markSnapshotInWal(
  options: WalOptions,
  { index, term, confState }: SnapshotMetadata,
  signal: AbortSignal = new AbortController().signal,
): Promise<void> {
  // Hundreds of megabytes of entries may wait for the snapshot, and none is needed here.
  const { wal, log } = openWal(options, undefined, { bytesMax: 0 });
  const { term: current, vote, commit } = log.hardState;
  // A vote is valid only in its term. Entries after the snapshot that arrived before the shutdown are kept.
  const hardState = {
    ...(term > current ? { term, vote: 0n } : { term: current, vote }),
    commit: Math.max(index, commit),
  };
  const isMarked = log.marks.some((mark) => mark.index === index && mark.term === term);
  if (!isMarked) {
    await closeOnFailure(wal, async () => {
      await abortable(promisify(wal.markSnapshot.bind(wal))({ index, term, confState }), signal);
      await appendSynced(wal, { hardState, entries: [] }, signal);
    });
  }
  await promisify(wal.close.bind(wal))();
}

/** A member without followers needs no applied entries except the last one, for its term. */
function isAlone({ voters, learners, votersOutgoing, learnersNext }: ConfState): boolean {
  return voters.length + learners.length + votersOutgoing.length + learnersNext.length <= 1;
}

function openAtApplied({ options, config, applied }: LogDeps): ReturnType<typeof openWal> {
  const appliedIndex = applied.index;
  const catchupEntries = isAlone(applied.confState) ? 1 : config.snapshotCatchupEntries;
  const { fs, dir } = options;
  // Followers may need what this member has applied long ago.
  const oldest = listSegments(fs, dir)[0]?.index ?? 0;
  const from = Math.min(appliedIndex, Math.max(oldest, appliedIndex - catchupEntries));
  const window = { through: appliedIndex, bytesMax: CATCHUP_BYTES_MAX };
  return openWal(options, from, window, ({ start, entries }) => {
    const lastIndex = entries.at(-1)?.index ?? start.index;
    if (appliedIndex === 0 && start.index > 0) throw new Error(lostDatabase(config));
    if (start.index <= appliedIndex && lastIndex >= appliedIndex) return;
    throw new WalError(walMisfit(dir, start.index, lastIndex, appliedIndex));
  });
}

function describeLog({ options: { dir }, applied }: LogDeps, wal: DurableLog, log: WalContents): OpenedLog {
  const appliedIndex = applied.index;
  const { nodeID, clusterID } = log.metadata;
  const hardState = { ...log.hardState, commit: Math.max(log.hardState.commit, appliedIndex) };
  const { index, term, isRestored = false } = log.start;
  const opened = { memberId: nodeID, clusterId: clusterID, log: wal, hardState, isRestored, contacts: [] };
  if (index === 0 || term !== undefined) {
    return { ...opened, logStart: { index, term: term ?? 0 }, entries: log.entries };
  }
  // The log then starts one entry later, at the first entry whose term is known.
  const [first, ...entries] = log.entries;
  if (first === undefined || first.index > appliedIndex) {
    throw new Error(`the WAL in ${dir} does not record the term of entry ${index}, at which the database ends`);
  }
  return { ...opened, logStart: { index: first.index, term: first.term }, entries };
}

/** Creates the log of a member that has none. */
export async function createLog(deps: LogDeps, step: 'join' | 'bootstrap'): Promise<OpenedLog> {
  assert(deps.applied.index === 0, 'a new log needs an empty database', { appliedIndex: deps.applied.index });
  return (step === 'join' ? joinCluster : bootstrapCluster)(deps, await deps.findInitialCluster());
}

async function bootstrapCluster(
  { options, config, network, signal }: LogDeps,
  initialCluster: InitialCluster,
): Promise<OpenedLog> {
  const first = bootstrapOf(config, initialCluster);
  await askPeers(network.calls(undefined), signal, (calls) => refuseSecondBootstrap(first, calls, options.clock));
  return writeFirst(createWal(options, { nodeID: first.self.id, clusterID: first.clusterId }), first, signal);
}

function bootstrapOf({ name }: ServerConfig, { members, token }: InitialCluster): Bootstrap {
  return bootstrap(sha1, members, token, name);
}

async function writeFirst(log: DurableLog, first: Bootstrap, signal: AbortSignal): Promise<OpenedLog> {
  const { self, clusterId, hardState, entries, members } = first;
  await closeOnFailure(log, () => appendSynced(log, first, signal));
  const logStart = { index: 0, term: 0 };
  return {
    memberId: self.id,
    clusterId,
    log,
    hardState,
    logStart,
    isRestored: false,
    isBootstrap: true,
    entries,
    contacts: members,
  };
}

/** Throws if a peer knows that this member has run before. That peer may be down now, so PeerAdmission checks again. */
async function refuseSecondBootstrap({ self, members }: Bootstrap, calls: PeerCalls, clock: Clock): Promise<void> {
  const others = new Map(members.filter(({ id }) => id !== self.id).map(({ id, peerURLs }) => [id, peerURLs]));
  if (others.size === 0) return;
  const finding = await new DataLossCheck({ memberId: self.id, calls, clock }).poll(others);
  if (finding.kind !== 'has-run') return;
  throw new Error(`member ${self.id.toString(16)} has already been bootstrapped`);
}

/** Joins a cluster that already lists this member's peer URLs. The log starts empty and is filled by the leader. */
async function joinCluster(
  { options, directory, config, network, signal }: LogDeps,
  initialCluster: InitialCluster,
): Promise<OpenedLog> {
  const { clock, logger } = options;
  const { clusterId, members, self, rejoining } = await askPeers(network.calls(undefined), signal, (calls) =>
    prepareJoin(config, initialCluster, { calls, clock, logger, signal }),
  );
  if (rejoining.isCertain) {
    logger.warn('the cluster knows this member with data: it does not vote until it has caught up', {
      member: self.id.toString(16),
    });
  }
  directory.write('rejoining', rejoining);
  const log = createWal(options, { nodeID: self.id, clusterID: clusterId });
  return {
    memberId: self.id,
    clusterId,
    log,
    hardState: { term: 0, vote: 0n, commit: 0 },
    logStart: { index: 0, term: 0 },
    isRestored: false,
    entries: [],
    contacts: members,
  };
}
