/** Gives the verdicts on a stopped member's files, on which plan-repair.ts decides. It changes none of them. */
import { join } from 'node:path';
import { codeOf } from '#core/base/thrown.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import { decodeMetadata } from '#core/gen/etcdserver.ts';
import { isOwnedBy } from '../../migrate/foreign-data.ts';
import type { Clock } from '#core/ports/clock.ts';
import { runWithPauses } from '#core/ports/job.ts';
import type { Finding } from '#core/ports/verifier.ts';
import type { Verifier } from '#server/integrity/verifier.ts';
import { decodeConfState } from '#server/raft/conf-state.ts';
import { readApplied, type AppliedState } from '#server/state/applied-state.ts';
import { inImage, type IncomingDeps } from '../../snapshot/incoming-snapshot.ts';
import { readFileBytes, removeIfThere } from '#adapters/storage/atomic-files.ts';
import { DAMAGED_FILE, DATABASE_FILE } from '#adapters/storage/database-files.ts';
import { examineWal, type ExaminedWal } from '#adapters/storage/wal/examine.ts';
import { TEMP_SUFFIX } from '#adapters/storage/wal/format.ts';
import { nextIteration } from '../waits.ts';
import type { DataDirectory } from '../directory/data-directory.ts';
import type { DatabaseFacts, RepairFacts } from './plan-repair.ts';
import { mayResume, type RepairRecord, type SetAside } from './repair-record.ts';

export const EMPTY_STATE: AppliedState = { index: 0, term: 0, confState: decodeConfState(undefined) };
const PROBE_BYTES = 64 * 1024;

export interface ExaminerDeps extends Pick<IncomingDeps, 'open'> {
  readonly config: Pick<ServerConfig, 'readRetryMs'>;
  readonly directory: DataDirectory;
  readonly segmentBytes: number | undefined;
  readonly verifier: Verifier;
  readonly record: RepairRecord;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

export interface Examination {
  readonly database: DatabaseFacts;
  /** Set if the database is damaged or unreadable. */
  readonly finding: Finding | undefined;
  /** Set if it is sound. */
  readonly applied: AppliedState | undefined;
  readonly wal: ExaminedWal;
  readonly readFailure: RepairFacts['readFailure'];
  /** The database that the pending repair has set aside, if that may still return. */
  readonly setAside:
    | { readonly verdict: SetAside; readonly appliedIndex?: number | undefined; readonly isRebuildable?: boolean }
    | undefined;
}

export class Examiner {
  readonly #deps: ExaminerDeps;
  readonly #path: string;
  /** The monotonic time since which each examination of a file has failed to read it. */
  readonly #unreadableSinceMs = new Map<Finding['file'], number>();
  /** The results of complete verifications by path. They take long, and hold until a step replaces the database. */
  readonly #verified = new Map<string, Finding | undefined>();

  constructor(deps: ExaminerDeps) {
    const { pending } = deps.record;
    this.#deps = deps;
    this.#path = join(deps.directory.databaseDir, DATABASE_FILE);
    // The previous process has retried already.
    if (pending?.isUnreadable === true && pending.step === undefined)
      this.#unreadableSinceMs.set(pending.file, -Infinity);
  }

  async isDatabaseSound(): Promise<boolean> {
    return (await this.#verify(this.#path)) === undefined;
  }

  databaseChanged(): void {
    this.#verified.clear();
  }

  async examine(): Promise<Examination> {
    const { directory, segmentBytes, record, clock, signal } = this.#deps;
    const { files, walDir } = directory;
    // The probes come first. If a failure of the storage ended after the examination, they would blame a sound file.
    const databaseScope = this.#scopeOfFailure('database');
    const walScope = this.#scopeOfFailure('wal');
    const isOutvoted = record.pending?.majority !== undefined && record.pending.step === undefined;
    const finding = isOutvoted ? undefined : await this.#verify(this.#path);
    const wal = await runWithPauses(examineWal({ fs: files, dir: walDir, segmentBytes }, walScope === 'file'), 1, () =>
      nextIteration(clock, signal),
    );
    const scopes = [
      this.#noteVerdict('database', finding?.isUnreadable === true) && databaseScope,
      this.#noteVerdict('wal', wal.isUnreadable) && walScope,
    ];
    const readFailure = (['recent', 'storage', 'file'] as const).find((scope) => scopes.includes(scope));
    const applied = isOutvoted || finding !== undefined ? undefined : this.#readApplied(this.#path, wal);
    const database = isOutvoted ? ({ verdict: 'outvoted' } as const) : factsOf(finding, applied);
    const setAside = applied?.index === 0 ? await this.#examineSetAside(wal) : undefined;
    return { database, finding, applied, wal, readFailure, setAside };
  }

  async #examineSetAside(wal: ExaminedWal): Promise<Examination['setAside']> {
    const { directory, record } = this.#deps;
    const path = join(directory.databaseDir, DAMAGED_FILE);
    if (!mayResume(record) || !directory.files.exists(path)) return undefined;
    const finding = await this.#verify(path);
    if (finding?.isUnreadable === true) return { verdict: 'unreadable' };
    if (finding !== undefined) return { verdict: 'damaged', isRebuildable: finding.areRevisionsSound === true };
    const appliedIndex = this.#readApplied(path, wal)?.index;
    removeIfThere(directory.files, `${path}-lock`);
    return { verdict: 'unusable', appliedIndex };
  }

  async #verify(path: string): Promise<Finding | undefined> {
    const { directory, verifier, signal } = this.#deps;
    if (this.#verified.has(path)) return this.#verified.get(path);
    const finding = directory.files.exists(path) ? await verifier.verifyFile(path, signal) : undefined;
    if (finding?.isUnreadable !== true) this.#verified.set(path, finding);
    return finding;
  }

  /** undefined if the database belongs to another member than the WAL does. */
  #readApplied(path: string, { metadataBytes }: ExaminedWal): AppliedState | undefined {
    const { directory, open } = this.#deps;
    if (!directory.files.exists(path)) return EMPTY_STATE;
    const ids = metadataBytes && decodeMetadata(metadataBytes);
    return inImage(path, open, (view) => {
      const isOwn = ids === undefined || isOwnedBy(view, { memberId: ids.nodeID, clusterId: ids.clusterID });
      return isOwn ? readApplied(view) : undefined;
    });
  }

  /** What it means if the next examination cannot read `file`. */
  #scopeOfFailure(file: Finding['file']): NonNullable<RepairFacts['readFailure']> {
    const { config, directory, clock } = this.#deps;
    const sinceMs = this.#unreadableSinceMs.get(file);
    if (sinceMs === undefined || clock.monotonicMs() - sinceMs < config.readRetryMs) return 'recent';
    return readsNewFile(directory, file) ? 'file' : 'storage';
  }

  #noteVerdict(file: Finding['file'], isUnreadable: boolean): boolean {
    const since = this.#unreadableSinceMs;
    if (!isUnreadable) since.delete(file);
    else if (!since.has(file)) since.set(file, this.#deps.clock.monotonicMs());
    return isUnreadable;
  }
}

function factsOf(finding: Finding | undefined, applied: AppliedState | undefined): DatabaseFacts {
  if (applied !== undefined) return { verdict: 'sound', appliedIndex: applied.index };
  if (finding === undefined) return { verdict: 'foreign' };
  const { isUnreadable = false, areRevisionsSound = false } = finding;
  return { verdict: isUnreadable ? 'unreadable' : 'damaged', areRevisionsSound };
}

/** Whether a replacement for `file` could be created and read. The probe is sparse, so that it needs no free space. */
export function readsNewFile({ files, databaseDir, walDir }: DataDirectory, file: Finding['file']): boolean {
  const path = file === 'wal' ? join(walDir, `probe.wal${TEMP_SUFFIX}`) : join(databaseDir, `${DATABASE_FILE}-probe`);
  try {
    removeIfThere(files, path);
    const probe = files.open(path, 'create');
    try {
      probe.truncate(PROBE_BYTES);
      return readFileBytes(files, path).length === PROBE_BYTES;
    } finally {
      probe.close();
      files.remove(path);
    }
  } catch (error) {
    if (codeOf(error) === undefined) throw error;
    return false;
  }
}
