/** `quorate restore`: point-in-time restore of a backup into a new data directory. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Chain, Generation } from '#adapters/backup/catalog.ts';
import { keyId, type BackupKey } from '#adapters/backup/key.ts';
import { ObjectMissing, type ObjectStore } from '#adapters/backup/object-store.ts';
import {
  DamagedObject,
  LIST_ATTEMPTS,
  chainBatches,
  listBackup,
  readObject,
  type BackupSource,
} from '#adapters/backup/read-chain.ts';
import { clockWarnings, highestRevision, otherChoices, type Target } from '#adapters/backup/target.ts';
import { type Member, decodeMember } from '#core/membership/member.ts';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import type { DirectoryAccess, LoggedEntry } from '#core/ports/directory-access.ts';
import { ancestryOf } from './ancestry.ts';
import { planRestore, refuseFuture, type Shortfall } from './restore-plan.ts';
import { BACKUP_WORK } from './restore-work.ts';
import { inEmptyDirectory, restore, type RestoreOptions } from './restore.ts';
import { getUint64BE } from '#core/base/bytes.ts';
import { APPLIED } from '#core/mvcc/meta.ts';
import type { DatabaseRow } from '#adapters/storage/bbolt/database-reader.ts';
import { withDatabase } from './snapshot-file.ts';
import { DataDirectory, MEMBER_DIR } from '../bootstrap/directory/data-directory.ts';
import { ETCD_DATABASE_FILE } from '#adapters/storage/database-files.ts';

/**
 * Added to the backup's highest revision, to exceed any revision that clients saw after the backup ended. At 10,000
 * writes per second, that many writes take more than a day.
 */
export const REVISIONS_AHEAD = 1_000_000_000;

export interface RestoreBackupOptions extends Omit<
  RestoreOptions,
  'file' | 'skipHashCheck' | 'bumpRevision' | 'markers'
> {
  readonly store: ObjectStore;
  /** The store's. The restored member does not write its backup there while that lacks what was restored. */
  readonly url?: string | undefined;
  readonly key: BackupKey | undefined;
  readonly target: Target;
  /** Do not bump the revision. For inspecting data only: clients of the old cluster would not notice the rollback. */
  readonly exact: boolean;
  /** A revision that clients may have seen, which the bump must exceed even if the backup does not reach it. */
  readonly revisionSeen?: number;
  readonly access: DirectoryAccess;
  /** Chooses the key for a generation, in place of `key`. Throws if there is none. */
  readonly keyFor?: (generation: Generation) => BackupKey | undefined;
  /** For which causes an older state than the requested one is restored, with a warning. Default: none. */
  readonly tolerated?: readonly Shortfall['cause'][];
  /** Sees the objects of each attempt before they are read. Rejects to refuse. */
  readonly beforeDownload?: (chain: Chain) => Promise<void>;
  /** Sees the voters of the restored state before the data directory changes. Throws to refuse. */
  readonly checkVoters?: (voters: readonly Member[]) => void;
  /** As in RestoreOptions, from the listing that the restore used. */
  readonly markersFor?: (generations: readonly Generation[]) => RestoreOptions['markers'];
}

/** A state that the backup holds. */
export interface BackedUpState {
  readonly generation: string;
  /** The revision before the bump. */
  readonly revision: number;
  /** When the state's last entry was known to be committed. Never the time that the caller asked for. */
  readonly timeMs: number;
}

/** What was restored. */
export interface Restored extends BackedUpState {
  /** States in other generations that the operator may have meant. Their revisions and times are upper bounds. */
  readonly others: readonly BackedUpState[];
  /** One line each for damaged objects, a state older than requested, and clock jumps near the target. The caller must show them. */
  readonly warnings: readonly string[];
}

/** Objects of the requested state are missing or damaged. */
export class IncompleteBackup extends Error {
  override readonly name = 'IncompleteBackup';
  /** The message without its advice. */
  readonly problem: string;
  /** The best state that the remaining objects reach, if any. */
  readonly restorable: BackedUpState | undefined;

  constructor(problem: string, restorable: BackedUpState | undefined) {
    const advice =
      restorable === undefined
        ? 'list the intact states with `quorate backups --check`'
        : `restore an older state with --generation=${restorable.generation} --at-revision=${restorable.revision}`;
    super(`${problem}: ${advice}`);
    this.problem = problem;
    this.restorable = restorable;
  }
}

/** On failure, removes what it wrote and rejects with a one-line Error. */
export function restoreBackup(options: RestoreBackupOptions): Promise<Restored> {
  const work = join(options.dataDir, BACKUP_WORK);
  return inEmptyDirectory({ ...options, file: '', skipHashCheck: false, bumpRevision: 0 }, async () => {
    try {
      return await withRelisting((damaged, isRelisted) => restoreOnce(options, work, damaged, isRelisted));
    } finally {
      rmSync(work, { recursive: true, force: true });
    }
  });
}

/**
 * Repeats `read`, which must list the backup itself, when an object turns out to be damaged or has been merged away.
 * `damaged` holds the error message for each damaged object, by name.
 */
export async function withRelisting<T>(
  read: (damaged: ReadonlyMap<string, string>, isRelisted: boolean) => Promise<T>,
): Promise<T> {
  const damaged = new Map<string, string>();
  for (let attempt = 1; ;) {
    try {
      return await read(damaged, attempt > 1);
    } catch (error) {
      if (error instanceof DamagedObject && !damaged.has(error.object)) damaged.set(error.object, error.message);
      else if (!isListingRace(error) || ++attempt > LIST_ATTEMPTS) throw error;
    }
  }
}

/** A listing taken while the writer merges may have neither the parts nor the merged object, so a gap is confirmed by a second one. */
export class UnconfirmedGap extends Error {}

function isListingRace(error: unknown): boolean {
  return error instanceof ObjectMissing || error instanceof UnconfirmedGap;
}

async function restoreOnce(
  options: RestoreBackupOptions,
  work: string,
  damaged: ReadonlyMap<string, string>,
  isRelisted: boolean,
): Promise<Restored> {
  const { store, target, exact, tolerated = [], signal = new AbortController().signal } = options;
  signal.throwIfAborted();
  const generations = await listBackup({ store, signal });
  refuseFuture(generations, target, Date.now());
  const { chain, shortfall } = planRestore(generations, target, damaged);
  if (shortfall?.cause === 'missing' && !isRelisted) throw new UnconfirmedGap();
  if (chain === undefined || (shortfall !== undefined && !tolerated.includes(shortfall.cause))) {
    throw new IncompleteBackup(shortfall?.text ?? '', chain && stateOf(chain, target));
  }
  const key = keyOfGeneration(chain.generation, options);
  await options.beforeDownload?.(chain);
  const { file, hasHash, revision, timeMs, voters } = await assemble(options, { store, key, signal }, chain, work);
  options.checkVoters?.(voters);
  const highest = Math.max(revision, highestRevision(generations), options.revisionSeen ?? 0);
  // The source of one prefix keeps writing, and each member's restore must still arrive at the same revision.
  const seen = options.prefix === undefined ? highest : Math.ceil(highest / REVISIONS_AHEAD) * REVISIONS_AHEAD;
  const bumpRevision = exact ? 0 : seen - revision + REVISIONS_AHEAD;
  const markers = {
    ...options.markersFor?.(generations),
    ...ancestryOf(generations, chain.generation, revision, options.url),
  };
  await restore({ ...options, file, skipHashCheck: !hasHash, bumpRevision, markers, isLocked: true });
  const others = otherChoices(generations, target, chain).map((other) => stateOf(other, target));
  const warnings = [...damaged.values()].map((problem) => `${problem}; restored from ${chain.snapshot.name} instead`);
  if (shortfall !== undefined) warnings.push(`${shortfall.text}; the restored state ends at revision ${revision}`);
  warnings.push(...clockWarnings(chain));
  return { generation: chain.generation.text, revision, timeMs, others, warnings };
}

/** A database in etcd's format that holds the state at the target. */
export interface Assembled {
  readonly file: string;
  readonly hasHash: boolean;
  readonly revision: number;
  readonly timeMs: number;
  readonly voters: readonly Member[];
}

/** `work` is a directory for the result and for temporary files. Rejects with DamagedObject. */
export async function assemble(
  { target, access }: Pick<RestoreBackupOptions, 'target' | 'access'>,
  source: BackupSource,
  chain: Chain,
  work: string,
): Promise<Assembled> {
  const database = await downloadSnapshot(source, chain, work);
  const start = chain.snapshot.end;
  if (chain.logs.length === 0) {
    const { voters } = await readRaftState(database);
    return { file: database, hasHash: false, revision: start.revision, timeMs: start.timeMs, voters };
  }
  // The replay reads ahead of what it applies, so the time is looked up afterwards.
  const commitTimes = [{ index: start.index, timeMs: start.timeMs }];
  const entries = async function* (): AsyncGenerator<readonly LoggedEntry[]> {
    for await (const batch of chainBatches(source, chain)) {
      source.signal.throwIfAborted();
      commitTimes.push({ index: batch.entries.at(-1)?.index ?? 0, timeMs: batch.timeMs });
      yield batch.entries;
    }
  };
  const file = join(work, 'restored.db');
  const replay = { workDir: work, entries: entries(), throughRevision: target.revision };
  const revision = await access.saveReplayed(replay, file);
  // Delete the working copy now, so that the volume need not hold three copies of the database.
  rmSync(join(work, MEMBER_DIR), { recursive: true });
  const { appliedIndex, voters } = await readRaftState(file);
  const { timeMs } = commitTimes.find(({ index }) => index >= appliedIndex) ?? chain.end;
  return { file, hasHash: true, revision, timeMs, voters };
}

function stateOf({ generation, end }: Chain, target: Target): BackedUpState {
  return { generation: generation.text, revision: target.revision ?? end.revision, timeMs: end.timeMs };
}

/** Throws if the generation's key is not among those given. */
export function keyOfGeneration(
  generation: Generation,
  { key, keyFor }: Pick<RestoreBackupOptions, 'key' | 'keyFor'>,
): BackupKey | undefined {
  if (keyFor !== undefined) return keyFor(generation);
  const { text, name } = generation;
  if (name.key === keyId(key)) return key;
  if (name.key === 'plain') throw new Error(`${text} is not encrypted: leave out the key`);
  throw new Error(`${text} is encrypted${key === undefined ? '' : ' with another key'}: give its key file`);
}

/** Empties `work` and stores the snapshot in it, as DatabaseWithLog requires. Resolves to the file's path. */
export async function downloadSnapshot(source: BackupSource, { snapshot }: Chain, work: string): Promise<string> {
  rmSync(work, { recursive: true, force: true });
  const directory = new DataDirectory(new NodeFileSystem(), { dataDir: work });
  directory.create();
  const path = join(directory.databaseDir, ETCD_DATABASE_FILE);
  const file = directory.files.open(path, 'create');
  try {
    let at = 0;
    for await (const chunk of readObject(source, snapshot.name)) {
      source.signal.throwIfAborted();
      file.write(chunk, at);
      at += chunk.length;
    }
    return path;
  } finally {
    file.close();
  }
}

// The Raft state in a database that is about to be restored. The restore replaces it.

export interface RaftState {
  readonly appliedIndex: number;
  readonly voters: readonly Member[];
}

export function readRaftState(file: string): Promise<RaftState> {
  return withDatabase(file, (reader) => {
    const rowsOf = (name: string): Iterable<DatabaseRow> => {
      const bucket = reader.buckets().get(name);
      return bucket === undefined ? [] : reader.rows(bucket);
    };
    let appliedIndex = 0;
    for (const { key, value } of rowsOf('meta')) {
      if (Buffer.from(key).toString('latin1') === APPLIED.index) appliedIndex = getUint64BE(value, 0);
    }
    const members = Array.from(rowsOf('members'), ({ value }) => decodeMember(value));
    return Promise.resolve({ appliedIndex, voters: members.filter(({ isLearner }) => !isLearner) });
  });
}
