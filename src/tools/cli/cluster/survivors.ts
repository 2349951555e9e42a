/** Compares and restores what has survived, with the code of `inspect`, `snapshot save` and `restore`. */
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '#core/base/thrown.ts';
import type { Chain, Generation } from '#adapters/backup/catalog.ts';
import { growthBetween, hasOutgrown, type Growth } from '#adapters/backup/growth.ts';
import { readHistories, rivalryText, stateText } from '#adapters/backup/histories.ts';
import { keyId, parseBackupKey, type BackupKey } from '#adapters/backup/key.ts';
import { warnOfMove } from '#adapters/backup/move-notice.ts';
import { clusterTagOf, generationTag } from '#adapters/backup/names.ts';
import type { ObjectStore } from '#adapters/backup/object-store.ts';
import type { Origin } from '#adapters/backup/origin.ts';
import { findTarget, highestRevision, type Target } from '#adapters/backup/target.ts';
import type { DirectoryPaths, DirectorySummary } from '#core/ports/directory-access.ts';
import { directoryAccess as access, readMembers } from '#member/offline/offline-member.ts';
import { readRaftState, restoreBackup, REVISIONS_AHEAD } from '#member/restore/restore-backup.ts';
import { restore, type RestoreOptions } from '#member/restore/restore.ts';
import { isFile } from '../../cluster/files.ts';
import { realPathOf } from '../../cluster/program.ts';
import { BACKUP_IDLE_MS, listGenerations, openForReading } from '../../cluster/read-backup.ts';
import type { NewIdentity, Restored, Survivors } from '../../cluster/recover.ts';
import { BACKUP, type Candidate, type Survey } from '../../cluster/recovery-plan.ts';
import { backupUrlOf, type ClusterSettings } from '../../cluster/settings.ts';
import type { Reporter } from '../../cluster/steps.ts';
import type { ListedMember } from '../../cluster/view.ts';
import { anyKeyOf, withStore } from '../data/backup-commands.ts';
import { compareBackup, inspectBackup, type InspectedBackup } from '../data/inspect-backup.ts';
import { inspect, type InspectedDirectory } from '../data/inspect.ts';
import { snapshotStatus } from '../data/snapshot-status.ts';
import { withTemporaryDirectory } from '../temporary-files.ts';
import { listedOf } from './cluster-client.ts';

const REHEARSAL = { name: 'rehearsal', peerUrl: 'https://localhost:2380', token: 'rehearsal' };

interface Listing {
  readonly generations: readonly Generation[];
  readonly atMs: number;
}

export class StoredSurvivors implements Survivors {
  readonly #paths: readonly string[];
  readonly #settings: ClusterSettings;
  readonly #target: Target;
  readonly #report: Reporter;
  readonly #own: DirectoryPaths | undefined;
  /** The new cluster's key, and then those that are only for reading. undefined stands for no encryption. */
  readonly #keys: readonly (BackupKey | undefined)[];
  /** The directories and the backup. */
  #compared: readonly Candidate[] = [];
  /** The highest revision that any source has. */
  #revisionMax = 0;
  /** Why the backup is restored only with a named generation. */
  #ambiguity: string | undefined;
  #latestGeneration = '';
  #listing: Listing | 'unreachable' | undefined;

  /** `paths` are data directories and snapshot files. `target` selects a state of the backup. Only `own` has a separate WAL. */
  constructor(
    paths: readonly string[],
    settings: ClusterSettings,
    target: Target,
    report: Reporter,
    own?: DirectoryPaths,
    formerKeys: readonly (BackupKey | undefined)[] = [],
  ) {
    this.#keys = [keyIn(settings), ...formerKeys];
    this.#own = own;
    this.#paths = paths;
    this.#settings = settings;
    this.#target = target;
    this.#report = report;
  }

  async survey(): Promise<Survey> {
    const dirs = this.#paths.filter((path) => !isFile(path)).map((dir) => this.#pathsOf(dir));
    const { directories, newest } = await inspect(dirs, access);
    for (const { found, isBlank } of directories) if (isBlank && typeof found === 'string') this.#report.warn(found);
    const ordered = await this.#withBackup(
      directories.filter(({ isBlank }) => !isBlank),
      newest[0],
    );
    const files = await Promise.all(this.#paths.filter(isFile).map(snapshotCandidate));
    this.#compared = ordered.candidates;
    // Wherever a snapshot comes from, it replaces the cluster with the newest state.
    const clusterTag = ordered.candidates.find(({ source }) => source === ordered.newest)?.clusterTag;
    const candidates = [...ordered.candidates, ...files.map((file) => ({ ...file, clusterTag }))];
    const [first, ...others] = candidates;
    if (first === undefined)
      throw new Error('nothing has survived here: give a data directory, a snapshot, --invitation or --backup-to');
    const revisions = candidates.map(({ revision = 0, lastRevision = revision }) => lastRevision);
    this.#revisionMax = Math.max(this.#revisionMax, ...revisions);
    if (files.length === 0) return ordered;
    // A snapshot does not name its cluster, so it cannot be compared.
    return { candidates, newest: others.length === 0 && first.revision !== undefined ? first.source : undefined };
  }

  async growth(clusterTag: string | undefined, watchMs: number): Promise<readonly Growth[]> {
    const url = backupUrlOf(this.#settings);
    if (url === undefined || this.#listing === 'unreachable') return [];
    try {
      const before = this.#listing ?? {
        generations: await listGenerations(url, BACKUP_IDLE_MS),
        atMs: performance.now(),
      };
      await sleep(Math.max(0, before.atMs + watchMs - performance.now()));
      return growthBetween(before.generations, await listGenerations(url, BACKUP_IDLE_MS), clusterTag);
    } catch (error) {
      this.#report.warn(`cannot check whether the old cluster still writes its backup: ${messageOf(error)}`);
      return [];
    }
  }

  rehearse(candidate: Candidate): Promise<Restored> {
    return withTemporaryDirectory('recover', (dir) =>
      this.restore(candidate, { ...REHEARSAL, dataDir: join(dir, 'data') }),
    );
  }

  async votersOf(source: string, workDir?: string): Promise<readonly ListedMember[]> {
    if (workDir === undefined)
      return withTemporaryDirectory('recover', (dir) => this.votersOf(source, join(dir, 'copy')));
    try {
      if (source === BACKUP) {
        const member = newMemberOf({ ...REHEARSAL, dataDir: workDir });
        return (await this.#fromBackup({ generation: this.#latestGeneration }, member, ['missing'])).voters;
      }
      if (isFile(source)) return (await readRaftState(source)).voters.map(listedOf);
      const members = await readMembers({ ...this.#pathsOf(source), workDir, committedOnly: false });
      return members.filter(({ isLearner }) => !isLearner).map(listedOf);
    } finally {
      rmSync(workDir, { recursive: true, force: true });
    }
  }

  async restore(candidate: Candidate, identity: NewIdentity): Promise<Restored> {
    const { source } = candidate;
    const member = newMemberOf(identity);
    if (source !== BACKUP)
      return isFile(source) ? this.#fromSnapshot(source, candidate, member) : this.#fromDirectory(candidate, member);
    if (this.#ambiguity !== undefined && this.#target.generation === undefined)
      throw new Error(`${this.#ambiguity}: choose one with --generation`);
    return this.#fromBackup(this.#target, member);
  }

  #pathsOf(dataDir: string): DirectoryPaths {
    const own = this.#own;
    return { dataDir, walDir: own !== undefined && realPathOf(own.dataDir) === realPathOf(dataDir) ? own.walDir : '' };
  }

  async #withBackup(directories: readonly InspectedDirectory[], newest: string | undefined): Promise<Survey> {
    const url = backupUrlOf(this.#settings);
    const found = directories.find(({ dir }) => dir === newest)?.found;
    const survivor = typeof found === 'object' ? { ...this.#pathsOf(newest ?? ''), ...found } : undefined;
    const listed = url === undefined ? undefined : await inspectBackup(url, BACKUP_IDLE_MS).catch(messageOf);
    // If the directory cannot be compared, the order stays unknown.
    const backup = typeof listed === 'object' ? await compareBackup(listed, survivor).catch(() => listed) : listed;
    const contained = typeof backup === 'object' && backup.newer === 'directory' ? backup.chain : undefined;
    this.#listing =
      typeof backup === 'object' ? { generations: backup.generations, atMs: performance.now() } : 'unreachable';
    const candidates: Candidate[] = [];
    for (const each of directories)
      candidates.push(await candidateOf(each, this.#pathsOf(each.dir), each.dir === newest ? contained : undefined));
    if (backup === undefined) return { candidates, newest };
    if (typeof backup === 'string') {
      this.#report.warn('the backup cannot be read, and may hold later writes, or show that a cluster still runs');
      if (url?.startsWith('file:') === true)
        this.#report.warn(
          "unless the backup's volume is mounted, the new cluster writes its backup to this machine's disk",
        );
      return { candidates: [...candidates, { source: BACKUP, revision: undefined, detail: backup }], newest };
    }
    await this.#withStore((store) => warnOfMove(store, url ?? '', (line) => this.#report.warn(line)));
    const stored = this.#backupCandidate(backup);
    const continued = candidates.filter(({ clusterTag = '', revision = 0 }) =>
      backup.open.some((history) => hasOutgrown(history, clusterTag, revision)),
    );
    for (const { source } of continued)
      this.#report.warn(`${source} has writes that were unknown when a later generation was restored from its cluster`);
    const isOrdered = stored.isSuperseded !== true && backup.open.length === 1 && continued.length === 0;
    const newer = !isOrdered ? 'unknown' : directories.length === 0 ? 'backup' : backup.newer;
    return {
      candidates: [...candidates, stored],
      newest: newer === 'directory' ? newest : newer === 'backup' ? BACKUP : undefined,
    };
  }

  #backupCandidate({ generations, open, chain: latest }: InspectedBackup): Candidate {
    const isNamed = Object.values(this.#target).some((value) => value !== undefined);
    const { generation, end } = isNamed ? findTarget(generations, this.#target) : latest;
    if (generation.name.key !== 'plain' && this.#settings.backupKey === undefined) {
      throw new Error(
        'the backup is encrypted, and the new cluster would continue it without a key: give --invitation or ' +
          '--backup-key-file. A recovery from a directory also works with a new key',
      );
    }
    const ownKey = keyId(this.#keys[0]);
    if (ownKey !== latest.generation.name.key && generations.some(({ name }) => name.key === ownKey))
      this.#report.warn(
        'the new cluster would continue the backup with a retired key: give the current key as --backup-key-file, ' +
          'and the former one as --key-file',
      );
    this.#revisionMax = highestRevision(generations);
    this.#latestGeneration = latest.generation.text;
    this.#ambiguity = open.length > 1 ? rivalryText(open) : undefined;
    if (this.#ambiguity !== undefined) this.#report.warn(this.#ambiguity);
    const revision = this.#target.revision ?? end.revision;
    const isSuperseded =
      generation.text !== latest.generation.text || revision < latest.end.revision || this.#target.timeMs !== undefined;
    if (isSuperseded) this.#report.warn(`generation ${latest.generation.text} may be newer: ${stateText(latest.end)}`);
    // A time may fall within an object, of which the listing shows only the end.
    const bound = this.#target.timeMs === undefined ? '' : 'at most this revision, of ';
    const detail = `${bound}${new Date(end.timeMs).toISOString()}, generation ${generation.text}`;
    const clusterTag = clusterTagOf(generation.name);
    return { source: BACKUP, revision, detail, generation: generation.text, clusterTag, isSuperseded };
  }

  async #fromDirectory(candidate: Candidate, member: NewMember): Promise<Restored> {
    const { source } = candidate;
    const work = join(member.dataDir, 'recover.tmp');
    mkdirSync(work, { recursive: true, mode: 0o700 });
    const file = join(work, 'snapshot.db');
    const directory = { ...this.#pathsOf(source), workDir: join(work, 'copy'), committedOnly: false };
    const losses: string[] = [];
    await access.saveDirectory(directory, file, (line) => losses.push(line));
    // The surveyed revision would then be a false promise.
    if (losses.length > 0)
      throw new Error(`${source} is damaged (${losses.join('; ')}): choose another state, or see docs/restore.md`);
    const restored = await this.#fromSnapshot(file, candidate, member);
    rmSync(work, { recursive: true });
    return restored;
  }

  #originOf({ clusterTag, revision = 0, lastRevision = revision }: Candidate): Origin | undefined {
    if (clusterTag === undefined) return undefined;
    const histories = readHistories(typeof this.#listing === 'object' ? this.#listing.generations : []);
    const backedUp = histories.findLast(({ newest }) => clusterTagOf(newest.name) === clusterTag)?.end.revision ?? 0;
    const seen = this.#compared.filter((each) => each.clusterTag === clusterTag).map((each) => each.lastRevision ?? 0);
    return { clusterTag, revision: lastRevision, lastRevision: Math.max(backedUp, ...seen) };
  }

  async #fromSnapshot(file: string, candidate: Candidate, member: NewMember): Promise<Restored> {
    const { revision = 0, lastRevision = revision } = candidate;
    const markers = { origin: this.#originOf(candidate) };
    const { voters } = await readRaftState(file);
    const bumpRevision = this.#revisionMax - lastRevision + REVISIONS_AHEAD;
    await restore({ ...member, markers, file, skipHashCheck: false, bumpRevision, allowOtherFiles: true });
    return { revision, voters: voters.map(listedOf) };
  }

  #fromBackup(target: Target, member: NewMember, tolerated: readonly 'missing'[] = []): Promise<Restored> {
    const read = async (store: ObjectStore): Promise<Restored> => {
      let voters: ListedMember[] = [];
      const { revision, warnings } = await restoreBackup({
        ...member,
        store,
        url: backupUrlOf(this.#settings),
        ...anyKeyOf(this.#keys),
        access,
        exact: false,
        target,
        tolerated,
        revisionSeen: this.#revisionMax,
        checkVoters: (found) => void (voters = found.map(listedOf)),
      });
      for (const warning of warnings) this.#report.warn(warning);
      return { revision, voters };
    };
    return this.#withStore(read);
  }

  #withStore<T>(read: (store: ObjectStore) => Promise<T>): Promise<T> {
    return withStore(backupUrlOf(this.#settings) ?? '', read, (url) => openForReading(url, BACKUP_IDLE_MS));
  }
}

export function keyIn({ backupKey }: Pick<ClusterSettings, 'backupKey'>): BackupKey | undefined {
  return backupKey === undefined ? undefined : parseBackupKey('the backup key', Buffer.from(backupKey, 'base64'));
}

type NewMember = Omit<RestoreOptions, 'file' | 'skipHashCheck' | 'bumpRevision'>;

function newMemberOf({ dataDir, name, peerUrl, token }: NewIdentity): NewMember {
  const initialCluster = [{ name, peerURLs: [peerUrl] }];
  return { dataDir, walDir: '', name, initialCluster, initialClusterToken: token, advertisePeerURLs: [peerUrl] };
}

/** `contained` is a state of the backup that is not newer than the directory. A backup holds only committed entries. */
async function candidateOf(
  { dir, found }: InspectedDirectory,
  paths: DirectoryPaths,
  contained: Chain | undefined,
): Promise<Candidate> {
  if (typeof found === 'string') return { source: dir, revision: undefined, detail: found };
  const { clusterId, term, index, revision: lastRevision } = found;
  const clusterTag = generationTag(BigInt(`0x${clusterId}`), '');
  const isInLog =
    contained !== undefined &&
    clusterTagOf(contained.generation.name) === clusterTag &&
    contained.end.revision <= lastRevision;
  const revision = Math.max(await committedRevision(paths, found), isInLog ? contained.end.revision : 0);
  const tail = revision < lastRevision ? `, and unconfirmed writes up to ${lastRevision}` : '';
  const detail = `cluster ${clusterId}, term ${term}, index ${index}${tail}`;
  return { source: dir, revision, lastRevision, clusterTag, detail };
}

async function committedRevision(paths: DirectoryPaths, found: DirectorySummary): Promise<number> {
  if (found.commitIndex >= found.index) return found.revision;
  const { revision } = await withTemporaryDirectory('recover', (dir) =>
    access.summarize({ ...paths, workDir: join(dir, 'copy'), committedOnly: true }),
  );
  return revision;
}

/** 0 if no file is a readable snapshot. */
export async function highestRevisionOf(files: readonly string[]): Promise<number> {
  const candidates = await Promise.all(files.map(snapshotCandidate));
  return Math.max(0, ...candidates.map(({ revision = 0 }) => revision));
}

function snapshotCandidate(source: string): Promise<Candidate> {
  return snapshotStatus(source).then(
    ({ revision }) => ({ source, revision: Math.max(1, revision), detail: 'a snapshot file' }),
    (error: unknown) => ({ source, revision: undefined, detail: messageOf(error) }),
  );
}
