/**
 * Repairs a member's files before they are opened: examines them (examiner.ts), plans one step (plan-repair.ts), takes
 * it, and repeats that until the files can be opened.
 *
 * Invariants:
 * - The repair is recorded before the first file is replaced. After a crash at any step it is still pending, and the
 *   next start reaches the same result.
 * - `member/rejoining` is written before the log is given up, and nothing here removes it.
 * - No step begins after an abort, and an aborted source does not count as a failed one.
 */
import { join } from 'node:path';
import { assert, must } from '#core/base/assert.ts';
import { ifReadable, isReadFailure, RETRYING_READ } from '#core/base/read-failure.ts';
import { messageOf } from '#core/base/thrown.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import { encodeMetadata } from '#core/gen/etcdserver.ts';
import type { Entry } from '#core/gen/raftpb.ts';
import type { ImportSource } from '../../migrate/import-source.ts';
import type { Logger } from '#core/ports/logger.ts';
import { isAtOrAfter } from '#core/raft/raft-log.ts';
import type { LogPosition } from '#core/raft/types.ts';
import { askForSources, type PeerSources } from '#server/integrity/peer-sources.ts';
import type { PeerNetwork } from '#server/peers/peer-transport.ts';
import { sleep } from '#server/sleep.ts';
import { askPeers } from '../waits.ts';
import { discardIncoming, incomingMetadata, type IncomingDeps } from '../../snapshot/incoming-snapshot.ts';
import { DAMAGED_FILE, DATABASE_FILE } from '#adapters/storage/database-files.ts';
import { walMisfit } from '#adapters/storage/wal/errors.ts';
import { readableEntries, type ExaminedWal } from '#adapters/storage/wal/examine.ts';
import { readWal, type WalContents } from '#adapters/storage/wal/recovery.ts';
import type { NewLog } from '#adapters/storage/wal/replace.ts';
import type { LogLock } from '#adapters/storage/wal/wal-options.ts';
import {
  keepDatabase,
  putDatabaseBack,
  replaceDamagedWal,
  replaceDatabase,
  setDatabaseAside,
  settleReplacement,
} from './damaged-files.ts';
import { EMPTY_STATE, Examiner, type Examination, type ExaminerDeps } from './examiner.ts';
import type { KnownCluster } from './known-peers.ts';
import { planRepair, type RepairFacts, type RepairMode, type RepairStep } from './plan-repair.ts';
import { RetryPause } from './read-retry.ts';
import { refusalAdvice } from './refusals.ts';
import { isDatabaseSetAside, type PendingRepair, type RepairSource } from './repair-record.ts';

/** The entries that a member's WAL has to offer. */
export interface WalRange {
  /** The WAL continues from a state at this index or a later one. */
  readonly continuesFrom: number;
  readonly lastIndex: number;
  readonly entryAt: (index: number) => Entry | undefined;
}

/**
 * Calls `use` with a bbolt file that holds a state of this member within `range`. Rejects with a message that names the
 * missing entries if the backup has none.
 */
export type BackupSource = (
  range: WalRange,
  use: (file: string) => Promise<void>,
  signal: AbortSignal,
) => Promise<void>;

export interface RepairDeps extends ExaminerDeps, Pick<IncomingDeps, 'importDatabase'> {
  readonly config: Pick<ServerConfig, 'readRetryMs'>;
  readonly mode: RepairMode;
  readonly lock: LogLock;
  /** undefined: the member is not known to have peers. Throws if the list is unreadable. */
  readonly cluster: () => KnownCluster | undefined;
  readonly network: Pick<PeerNetwork, 'calls'>;
  readonly backup: BackupSource | undefined;
  /** Gets a line for each damage, which says what is lost. */
  readonly onLoss: ((warning: string) => void) | undefined;
  readonly logger: Logger;
}

/** While it waits for its peers, a member examines damaged files again after this many polls. */
const POLLS_PER_EXAMINATION = 20;

export class Repair {
  readonly #deps: RepairDeps;
  readonly #path: string;
  readonly #examiner: Examiner;
  readonly #pause: RetryPause;
  readonly #tried = new Set<RepairStep>();
  /** A sentence for each source that has failed. */
  readonly #failures = new Map<RepairSource, string>();
  /** The source of the database that is now in place, if a step has put it there. */
  #source: RepairSource | undefined;
  #polls = 0;
  /** Whether this object has changed a file. */
  hasChanged = false;

  constructor(deps: RepairDeps) {
    this.#deps = deps;
    this.#path = join(deps.directory.databaseDir, DATABASE_FILE);
    this.#examiner = new Examiner(deps);
    this.#pause = new RetryPause(deps);
  }

  /**
   * Rejects with a one-line Error if the files cannot be repaired. If the member must get a peer's state, the record stays
   * pending. With `scope` set to `database`, the WAL is read only if the database is not sound.
   */
  async run(scope: 'all' | 'database'): Promise<void> {
    if (this.#deps.record.pending !== undefined) settleReplacement(this.#deps.directory);
    await this.#backOff();
    if (scope === 'database' && (await this.#examiner.isDatabaseSound())) return;
    for (let found = await this.#examiner.examine(); ;) {
      const own = this.#facts(found);
      const facts = planRepair(own) === 'ask-peers' ? { ...own, offered: await this.#askPeers(own) } : own;
      const step = planRepair(facts);
      this.#deps.signal.throwIfAborted();
      this.#tried.add(step);
      const next = await this.#take(step, found, facts);
      if (next === 'open') return;
      if (next === 'examine') found = await this.#examiner.examine();
    }
  }

  async #backOff(): Promise<void> {
    const { record, clock, logger, signal } = this.#deps;
    const { pending, delayMs } = record;
    if (pending === undefined || pending.step !== undefined || pending.isUnreadable === true || delayMs === 0) return;
    logger.error('damage keeps recurring: replace the disk of this member', { 'repair-in': `${delayMs / 1000}s` });
    await sleep(clock, delayMs, signal);
  }

  #facts({ database, wal, readFailure, setAside }: Examination): RepairFacts {
    const { mode, directory, record, backup } = this.#deps;
    const cluster = this.#deps.cluster();
    const others = cluster?.members.filter(({ id }) => id !== cluster.memberId) ?? [];
    return {
      mode,
      database,
      wal: wal.isUnreadable ? 'unreadable' : wal.fault === undefined ? 'sound' : 'damaged',
      tail: wal.tail,
      readFailure,
      hasSnapshot: incomingMetadata(directory.files, directory.databaseDir) !== undefined,
      setAside: isDatabaseSetAside(record)
        ? {
            isUnreadable: setAside?.verdict === 'unreadable',
            appliedIndex: setAside?.appliedIndex,
            isRebuildable: setAside?.isRebuildable === true,
          }
        : undefined,
      wasOutvoted: record.pending?.majority !== undefined,
      needsLeaderSnapshot: record.pending?.step === 'discarding-log',
      peers: others.some(({ isLearner }) => !isLearner) ? 'voters' : others.length > 0 ? 'learners' : 'none',
      offered: undefined,
      hasBackup: backup !== undefined,
      tried: this.#tried,
    };
  }

  /** The peers cannot reach this member meanwhile, so no two members count on each other's log. */
  #askPeers({ tail, readFailure, setAside }: RepairFacts): Promise<PeerSources> {
    const cluster = must(this.#deps.cluster(), 'known peers');
    const { network, signal } = this.#deps;
    const mayRecover = readFailure !== undefined || setAside?.isUnreadable === true;
    const query = { ...cluster, indexMin: tail?.continuesFrom ?? 0, mayRecover };
    return askPeers(network.calls(cluster.clusterId), signal, (calls) => askForSources(calls, query));
  }

  /** Resolves to what comes next: opening the files, another examination, or another plan for the same findings. */
  async #take(step: RepairStep, found: Examination, facts: RepairFacts): Promise<'open' | 'examine' | 'plan'> {
    const { directory, record } = this.#deps;
    const { file, fault } = this.#causeOf(found);
    assert(step !== 'ask-peers', 'a plan asks the peers once');
    switch (step) {
      case 'retry-read':
        await this.#pause.wait(RETRYING_READ, fault);
        return 'examine';
      case 'await-peers':
        await this.#pause.wait('waiting for enough healthy members to repair this one; its files are unchanged', fault);
        if (++this.#polls % POLLS_PER_EXAMINATION !== 0) return facts.readFailure === undefined ? 'plan' : 'examine';
        // An operator may have freed space meanwhile.
        this.#tried.delete('rebuild-indexes');
        return 'examine';
      case 'refuse-unreadable':
      case 'refuse-no-source':
      case 'refuse-disabled': {
        const advice = refusalAdvice(step, facts, [...this.#failures.values()], directory.dataDir);
        throw new Error(`${file === 'wal' ? '' : `${this.#path}: `}${fault}. ${advice}`);
      }
      case 'restore-meta-page':
        return this.#restoreMetaPage(found);
      case 'rebuild-indexes': {
        const source = found.finding === undefined ? join(directory.databaseDir, DAMAGED_FILE) : this.#path;
        return this.#attempt('revisions', () => this.#rebuild(found, { source, format: 2 }));
      }
      case 'restore-backup':
        return this.#attempt('backup', () => this.#restoreBackup(found));
      case 'resume':
        putDatabaseBack(directory);
        record.completed('none');
        return this.#replacedFrom(undefined);
      case 'open':
        // The installation of a stored snapshot completes the repair.
        if (facts.hasSnapshot || found.applied === undefined) break;
        if (record.pending?.givesUpLog === true) record.awaitLeader();
        else record.completed(this.#sourceOf(found.applied.index));
        break;
      case 'replay-wal':
        this.#setDatabaseAside(found);
        record.completed('wal');
        break;
      case 'await-state':
        this.#setDatabaseAside(found);
        break;
      case 'restart-wal':
        this.#restartWal(found);
        break;
      case 'discard-log':
        this.#discardLog(found);
        break;
      case 'replace-lost-log':
        this.#replaceLostLog(found);
        break;
    }
    return 'open';
  }

  #sourceOf(appliedIndex: number): RepairSource {
    if (this.#deps.record.pending?.step === undefined) return this.#source ?? 'none';
    return this.#source ?? (appliedIndex > 0 ? 'peer' : 'wal');
  }

  #replacedFrom(source: RepairSource | undefined): 'examine' {
    this.hasChanged = true;
    this.#source = source;
    this.#examiner.databaseChanged();
    return 'examine';
  }

  #restoreMetaPage(found: Examination): 'examine' | 'plan' {
    const isUnreadable = found.database.verdict === 'unreadable';
    const restore = (): boolean => this.#deps.verifier.restoreMetaPage(this.#path, isUnreadable);
    if ((isUnreadable ? ifReadable(restore) : restore()) !== true) return 'plan';
    this.#begin(found);
    return this.#replacedFrom('meta-page');
  }

  /** If the source fails, the next plan chooses another. A failed read is no failure of the source: the start retries. */
  async #attempt(source: 'revisions' | 'backup', replace: () => Promise<void>): Promise<'examine'> {
    try {
      await replace();
      return this.#replacedFrom(source);
    } catch (error) {
      if (isReadFailure(error) || this.#deps.signal.aborted) throw error;
      this.#deps.logger.warn('a source of the repair has failed', { source, error: messageOf(error) });
      this.#failures.set(source, `The ${source} cannot repair it: ${messageOf(error)}`);
      // The failure may have come after the rename.
      return this.#replacedFrom(this.#source);
    }
  }

  #restoreBackup(found: Examination): Promise<void> {
    const { continuesFrom, lastIndex } = must(found.wal.tail, 'end of the log');
    const entryAt = (index: number): Entry | undefined => this.#readTail(found.wal, index - 1).entries[0];
    const backup = must(this.#deps.backup, 'backup');
    return backup(
      { continuesFrom, lastIndex, entryAt },
      (source) => this.#rebuild(found, { source }),
      this.#deps.signal,
    );
  }

  #rebuild(found: Examination, source: ImportSource): Promise<void> {
    const { directory, importDatabase, record, signal } = this.#deps;
    this.#begin(found);
    return replaceDatabase(directory, !isDatabaseSetAside(record), (target) =>
      importDatabase({ ...source, target, signal }),
    );
  }

  #setDatabaseAside(found: Examination): void {
    const { directory, record } = this.#deps;
    const { verdict } = found.database;
    const isFirst = !isDatabaseSetAside(record);
    // A pending repair without a database was interrupted after the rename, so the verdict is still open.
    const isRenamed = record.pending !== undefined && !directory.files.exists(this.#path);
    const own = verdict === 'damaged' ? verdict : verdict === 'unreadable' || isRenamed ? 'unreadable' : 'unusable';
    this.#begin(found);
    // Otherwise the database in place is an empty one or a peer's, and the member's own must not be overwritten.
    if (!isFirst && verdict === 'unreadable') keepDatabase(directory, DATABASE_FILE);
    setDatabaseAside(directory, isFirst);
    record.advance('replacing', isFirst ? own : found.setAside?.verdict);
  }

  /** Replaces a WAL whose fault lies among the entries that the database has applied. */
  #restartWal(found: Examination): void {
    const { record, onLoss } = this.#deps;
    const { wal } = found;
    const applied = must(found.applied, 'applied state');
    this.#begin(found);
    onLoss?.(`${wal.fault}; the database already holds the damaged entries`);
    this.#replaceWal({ ...this.#readTail(wal, applied.index), start: applied });
    record.completed(this.#source ?? 'database');
  }

  /** A leader sends data only to a member whose log does not match. The old log's end still decides the member's vote. */
  #discardLog(found: Examination): void {
    const { directory, record, logger } = this.#deps;
    const { metadataBytes, hardState, start, entries } = must(found.wal.tail, 'end of the log');
    const { applied = EMPTY_STATE } = found;
    const { index, term = 0 } = entries.at(-1) ?? start;
    const current = hardState.term >= term ? hardState : { term, vote: 0n };
    const mark = directory.read('rejoining');
    // A member that has lost a log before must not regain its vote.
    const end = mark === undefined ? { index, term } : mark.discardedEnd && later(mark.discardedEnd, { index, term });
    if (found.applied === undefined) this.#setDatabaseAside(found);
    else this.#begin(found);
    logger.warn('the WAL does not continue from the database: giving up the log, which the leader replaces');
    directory.markRolledBack(current.term, end);
    record.givingUpLog();
    this.#replaceWal({ metadataBytes, start: applied, entries: [], hardState: { ...current, commit: applied.index } });
    record.awaitLeader();
  }

  /** The WAL lacks entries that this member may have acknowledged, and perhaps its last term and vote. */
  #replaceLostLog(found: Examination): void {
    const { mode, directory, record, cluster, onLoss, logger } = this.#deps;
    const { wal, applied: start = EMPTY_STATE } = found;
    const { memberId: nodeID = 1n, clusterId: clusterID = 1n } = cluster() ?? {};
    const metadataBytes = wal.metadataBytes ?? encodeMetadata({ nodeID, clusterID });
    // No leader will send a copy its entries.
    const entries = mode === 'copy' ? readableEntries(directory.files, directory.walDir, start.index) : [];
    const term = Math.max(wal.tail?.hardState.term ?? 0, entries.at(-1)?.term ?? start.term);
    onLoss?.(`${this.#causeOf(found).fault}; any writes after entry ${start.index + entries.length} are missing`);
    if (found.applied === undefined) this.#setDatabaseAside(found);
    else this.#begin(found);
    if (mode !== 'copy') {
      directory.markRolledBack(term);
      logger.warn('the WAL has lost entries: this member does not vote until it has caught up');
    }
    record.givingUpLog();
    this.#replaceWal({ metadataBytes, start, entries, hardState: { term, vote: 0n, commit: start.index } });
    record.awaitLeader();
  }

  #readTail({ options }: ExaminedWal, from: number): WalContents {
    const { files, walDir } = this.#deps.directory;
    return readWal(files, walDir, from, options);
  }

  #replaceWal(log: Omit<NewLog, 'crc'>): void {
    const { directory, record, lock } = this.#deps;
    const { files, databaseDir, walDir } = directory;
    assert(record.pending !== undefined, 'a repair is recorded before it replaces the WAL');
    // The new log does not begin at a stored snapshot.
    const stored = incomingMetadata(files, databaseDir);
    if (stored !== undefined) discardIncoming(files, databaseDir, stored);
    replaceDamagedWal({ files, walDir, lock }, { ...log, crc: 0 }, record.rejoining !== undefined);
  }

  /** Call before the first change of a file. */
  #begin(found: Examination): void {
    const { record, onLoss } = this.#deps;
    this.hasChanged = true;
    if (found.finding !== undefined)
      onLoss?.(`${found.finding.fault}; nothing is lost, because the other data replaces that part`);
    if (record.pending === undefined) record.detected(this.#causeOf(found));
  }

  #causeOf({ finding, applied, wal }: Examination): PendingRepair {
    const { mode, directory, record } = this.#deps;
    const { fault, isUnreadable, tail } = wal;
    if (finding !== undefined) return finding;
    if (fault !== undefined) return { file: 'wal', fault, isUnreadable };
    const { continuesFrom, lastIndex } = must(tail, 'end of an intact log');
    const index = applied?.index ?? 0;
    if (index > lastIndex || (mode === 'copy' && index > 0))
      return { file: 'wal', fault: walMisfit(directory.walDir, continuesFrom, lastIndex, index) };
    const state = index === 0 ? 'missing or empty' : `at entry ${index}`;
    const behind = `the database is ${state}, and the WAL continues from entry ${continuesFrom}`;
    return record.pending ?? { file: 'database', fault: behind };
  }
}

function later(a: LogPosition, b: LogPosition): LogPosition {
  return isAtOrAfter(a, b) ? a : b;
}
