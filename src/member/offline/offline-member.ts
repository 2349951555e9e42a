/**
 * Opens a stopped member's data directory in the state that the member would have after a restart. The server's own
 * code opens or upgrades the database and applies the WAL, but on a copy, so the directory is unchanged.
 */
import { isReadFailure } from '#core/base/read-failure.ts';
import { codeOf, messageOf } from '#core/base/thrown.ts';
import { chmodSync, copyFileSync, constants, mkdirSync, renameSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { parseCommandLine } from '#adapters/config/command-line.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import type { HardState } from '#core/gen/raftpb.ts';
import type { Member } from '#core/membership/member.ts';
import { createEtcdMetrics } from '#adapters/observability/etcd-metrics.ts';
import type { RootLogger } from '#adapters/observability/logger.ts';
import { MetricRegistry } from '#adapters/observability/metric-registry.ts';
import { NodeClock } from '#adapters/platform/node-clock.ts';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import type { DirectoryAccess, DirectorySummary, OfflineDirectory } from '#core/ports/directory-access.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { membersAfter } from '#server/raft/forced-cluster.ts';
import { Scope } from '#server/scope.ts';
import { openDatabase } from '#adapters/storage/database/open.ts';
import { presentSegments } from '#adapters/storage/wal/recovery.ts';
import { findOwnDatabase } from '../migrate/own-database.ts';
import type { LocalMember } from '../wiring/local-member.ts';
import type { MemberDeps } from '../wiring/member-deps.ts';
import { stateDepsOf } from '../wiring/state-deps.ts';
import type { MemberState } from '../bootstrap/member-state.ts';
import { openMemberState } from '../bootstrap/start.ts';
import type { MvccStore } from '#core/mvcc/store.ts';
import { threadVerifier } from '#adapters/workers/verify-thread.ts';
import { lockIdle } from './idle-directory.ts';
import { NoStateError } from './no-state.ts';
import { offlineMemoryPlan, withinPlan } from './offline-memory.ts';
import { replayLog } from './replay-log.ts';
import { withMember } from './with-member.ts';
import { copySparse, linkOrCopy } from '#adapters/storage/atomic-files.ts';
import { DataDirectory } from '../bootstrap/directory/data-directory.ts';
import { GUARD_AND_SNAPSHOT_FILES, LMDB_FILES, UNFINISHED_FILES } from '#adapters/storage/database-files.ts';

const DIR_MODE = 0o700;
const FILE_MODE = 0o600;

const logger: RootLogger = {
  ...silentLogger,
  level: 'fatal',
  panic: () => {},
  fatal: () => {},
  child: () => logger,
};

export const directoryAccess: DirectoryAccess = {
  saveDirectory: (directory, file, onWarning) =>
    withOfflineMember(directory, (member) => saveTo(file, member), onWarning),
  salvageDirectory: async (directory, file) => (await import('./salvage.ts')).salvageDirectory(directory, file),
  verifyDirectory: async (paths, onProgress) =>
    (await import('./verify-directory.ts')).verifyDirectory(paths, onProgress),
  summarize: (directory) => withOfflineMember(directory, (member, end) => Promise.resolve(summaryOf(member, end))),
  saveReplayed: (source, file) =>
    replayLog({ ...source, member: memberDeps(source.workDir) }, (member) => saveTo(file, member)),
  replayInPlace: (source, observe) =>
    replayLog({ ...source, member: memberDeps(source.workDir), observe }, () => Promise.resolve()),
  convertToEtcd: async (conversion) => (await import('./to-etcd/convert.ts')).convertToEtcd(conversion),
};

export function withOfflineStore<T>(directory: OfflineDirectory, read: (store: MvccStore) => Promise<T>): Promise<T> {
  return withOfflineMember(directory, ({ state }) => read(state.store));
}

export function readMembers(directory: OfflineDirectory): Promise<readonly Member[]> {
  return withOfflineMember(directory, ({ state }) => Promise.resolve(state.cluster.members()));
}

/** Creates the data directory of a new cluster with one member, as a first start would. */
export async function bootstrapDirectory(dataDir: string, name: string, peerUrl: string, token: string): Promise<void> {
  const flags = [`--name=${name}`, `--initial-advertise-peer-urls=${peerUrl}`, `--initial-cluster=${name}=${peerUrl}`];
  const config = configFor(dataDir, [...flags, `--initial-cluster-token=${token}`]);
  await settleLog({ ...memberDeps(dataDir), config }, true);
}

/** Writes to a temporary file, and renames it once complete. */
async function saveTo(path: string, { snapshots }: LocalMember): Promise<void> {
  const files = new NodeFileSystem();
  const part = `${path}.part`;
  rmSync(part, { force: true });
  try {
    await snapshots.save(part);
    renameSync(part, path);
    files.syncDir(dirname(path));
  } catch (error) {
    rmSync(part, { force: true });
    throw error;
  }
}

function summaryOf({ state }: LocalMember, { term, index, commit }: LogEnd): DirectorySummary {
  const { memberId, clusterId, cluster, store } = state;
  const members = cluster.members().map(({ id, name, isLearner }) => {
    return `${name === '' ? id.toString(16) : name}${isLearner ? ' (learner)' : ''}`;
  });
  return {
    name: cluster.member(memberId)?.name ?? '',
    memberId: memberId.toString(16),
    clusterId: clusterId.toString(16),
    term,
    index,
    commitIndex: commit,
    revision: store.currentRev,
    members: members.sort(),
  };
}

/** The last entry and the commit index of the WAL. */
interface LogEnd {
  readonly term: number;
  readonly index: number;
  readonly commit: number;
  /** There was no WAL, so the start has founded a cluster with the default flags. */
  readonly isBootstrap: boolean;
}

/** With `onLoss`, the copy is verified and repaired first. */
async function withOfflineMember<T>(
  directory: OfflineDirectory,
  body: (member: LocalMember, end: LogEnd) => Promise<T>,
  onLoss?: (warning: string) => void,
): Promise<T> {
  const { dataDir, workDir } = directory;
  // Name the original directory, not the copy.
  const renamed = (text: string): string => text.replaceAll(workDir, dataDir);
  rmSync(workDir, { recursive: true, force: true });
  try {
    copyDirectory(directory, onLoss);
    return await withinPlan(memberDeps(workDir), async (deps) => {
      const repairing = onLoss && {
        platform: { ...deps.platform, verifier: threadVerifier },
        repairMode: 'copy' as const,
        onLoss: (warning: string) => onLoss(renamed(warning)),
      };
      const end = await settleLog({ ...deps, ...repairing }, directory.committedOnly);
      if (end.isBootstrap) throw new NoStateError(dataDir);
      return withMember(deps, async (member) => {
        await member.replay();
        return body(member, end);
      });
    });
  } catch (error) {
    if (error instanceof NoStateError) throw error;
    const advice = codeOf(error) === 'EIO' && onLoss !== undefined ? ': --salvage saves what is readable' : '';
    throw new Error(`${renamed(messageOf(error))}${advice}`, { cause: error });
  } finally {
    rmSync(workDir, { recursive: true, force: true });
  }
}

/** Copies the directory. Files that startup does not modify are hard-linked if the file system allows it. */
function copyDirectory(directory: OfflineDirectory, warn?: (warning: string) => void): void {
  const { workDir } = directory;
  const { files, databaseDir, walDir, release } = lockIdle(
    directory,
    'get a snapshot from the running server with --endpoints',
  );
  const from = { snap: databaseDir, wal: walDir };
  try {
    checkNotEmptied(new DataDirectory(files, directory), warn);
    const work = new DataDirectory(files, { dataDir: workDir });
    const to = { snap: work.databaseDir, wal: work.walDir };
    for (const dir of Object.values(to)) mkdirSync(dir, { recursive: true, mode: DIR_MODE });
    const names = files.exists(from.snap) ? files.list(from.snap) : [];
    const own = findOwnDatabase(files, from.snap);
    for (const name of names.filter((each) =>
      own === undefined ? !UNFINISHED_FILES.test(each) : each === own || GUARD_AND_SNAPSHOT_FILES.test(each),
    )) {
      const [source, target] = [join(from.snap, name), join(to.snap, name)];
      if (LMDB_FILES.test(name)) copyWritable(source, target);
      else linkOrCopy(files, source, target);
    }
    const segments = presentSegments(files, from.wal);
    for (const [at, { name }] of segments.entries()) {
      const copy = at === segments.length - 1 ? copySparse : linkOrCopy;
      copy(files, join(from.wal, name), join(to.wal, name));
    }
  } finally {
    release();
  }
}

/** Throws if a repair has emptied the database. Without `warn`, it also throws if that is unknown. */
function checkNotEmptied(directory: DataDirectory, warn?: (warning: string) => void): void {
  try {
    if (directory.read('repairs')?.rejoining?.step === undefined) return;
  } catch (error) {
    if (warn === undefined || !isReadFailure(error)) throw error;
    return warn(
      'member/repairs is unreadable, so it was not checked whether an unfinished repair has emptied the database. ' +
        'Check the revision with `quorate snapshot status`',
    );
  }
  const advice = 'Use another member, or save what is readable with `snapshot save --salvage`';
  throw new Error(
    `the database in ${directory.dataDir} was damaged, and the leader has not replaced it yet. ${advice}`,
  );
}

function copyWritable(source: string, target: string): void {
  // A reflink needs no extra space, where the file system supports it.
  copyFileSync(source, target, constants.COPYFILE_FICLONE);
  chmodSync(target, FILE_MODE);
}

export function memberDeps(dataDir: string): MemberDeps {
  const files = new NodeFileSystem();
  return {
    config: configFor(dataDir),
    platform: { files, memory: offlineMemoryPlan(), openBackend: (path) => openDatabase({ path, noSync: true }) },
    clock: new NodeClock(),
    installAtOnce: true,
    logger,
    metrics: createEtcdMetrics(new MetricRegistry()),
    onFatal: (_what, error) => {
      throw error;
    },
  };
}

/** A copy has a WAL, so it needs no bootstrap flags. */
function configFor(dataDir: string, flags: readonly string[] = []): ServerConfig {
  const command = parseCommandLine(
    [`--data-dir=${dataDir}`, ...flags],
    {},
    () => '',
    () => true,
  );
  if (command.kind !== 'run') throw new Error(command.kind === 'error' ? command.line : command.text);
  return command.config;
}

/** Commits the uncommitted tail of the copy's WAL. With `committedOnly`, does so only for a sole voter. */
async function settleLog(deps: MemberDeps, committedOnly: boolean): Promise<LogEnd> {
  const scope = new Scope();
  try {
    const state = await openMemberState(stateDepsOf(deps, scope));
    const { hardState, entries, logStart } = state;
    const { index, term } = entries.at(-1) ?? logStart;
    const isSettled = hardState.commit >= index;
    if (!isSettled && (!committedOnly || isOnlyVoter(state))) await appendState(state, { ...hardState, commit: index });
    return { term, index, commit: hardState.commit, isBootstrap: state.isBootstrap === true };
  } finally {
    await scope.close();
  }
}

export function isOnlyVoter({ applied, entries, memberId }: MemberState): boolean {
  const { voters } = membersAfter(
    applied.confState,
    entries.filter(({ index }) => index > applied.index),
  );
  return voters.size === 1 && voters.has(memberId);
}

function appendState({ log }: MemberState, hardState: HardState): Promise<void> {
  return new Promise((resolve, reject) => {
    log.append(hardState, [], 'sync', (error) => (error === undefined ? resolve() : reject(error)));
  });
}
