/**
 * Which history of the backup is this member's own, and whether it may write there.
 *
 * A history is the member's own if its log contains the history's last restore point. The member records the ID in its
 * data directory, because the log is purged and a destination can vanish. Followers do that too, since they may lead next.
 */
import { shellWord } from '#core/base/shell-word.ts';
import { messageOf } from '#core/base/thrown.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { Archive } from './archive.ts';
import { historyIdsOf, isStray, type Generation } from './catalog.ts';
import { contenders, dismissalAdvice, holdsData, readHistories, type History } from './histories.ts';
import { BEGIN_ANEW, closureText, historyRecordText, type HistoryRecord } from './history-records.ts';
import { inferRecords } from './inferred-records.ts';
import { hasClusterTag, type Superseded } from './lineage.ts';
import { locationOf, type LocalRecord } from './local-record.ts';
import { standingOf, type BackedUpMember } from './member-log.ts';
import { clusterTagOf, type RestorePoint } from './names.ts';
import type { Origin } from './origin.ts';

/** What the member's data directory and settings say about its backup. */
export interface LocalLineage {
  /** The destination, without credentials. */
  readonly url: string;
  load(): LocalRecord | undefined;
  save(record: LocalRecord): void;
  /** Set if this member's data was restored. */
  readonly origin?: Origin | undefined;
  /** The IDs of the keys in --restore-key-files. Throws if a file is unusable. */
  retiredKeyIds(): readonly string[];
  /** Sees the listing before the member writes, and rejects if it must not. It may change the record. */
  beforeWriting(generations: readonly Generation[]): Promise<void>;
  /** What the member's data replaced at its first listing. */
  superseded(): Superseded;
}

export interface OwnHistoryDeps {
  readonly lineage: LocalLineage;
  readonly keyId: string;
  readonly archive: Pick<Archive, 'list' | 'write' | 'has' | 'remove'>;
  readonly member: BackedUpMember;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Generates hexadecimal digits. */
  readonly randomHex: (digits: number) => string;
  readonly stopping: AbortSignal;
}

/** The member does not write to this destination until an operator acts. */
export class WriteRefusal extends Error {
  readonly problem: 'history-lost' | 'needs-key';

  constructor(problem: WriteRefusal['problem'], message: string) {
    super(message);
    this.problem = problem;
  }
}

/** A history whose end the member's log contains, or cannot contradict because it was purged. */
export interface Own {
  readonly history: History;
  readonly isProven: boolean;
}

interface Observation {
  /** The member's history is recorded and current. */
  readonly isSettled: boolean;
  readonly end: RestorePoint | undefined;
}

const POLL_MS_MIN = 1000;
/** While the member has not found its history, or another one competes with it. */
const POLL_MS_UNSETTLED = 60_000;
const POLL_MS_MAX = 30 * 60_000;

export class OwnHistory {
  readonly #deps: OwnHistoryDeps;
  readonly #location: string;
  /** A record that the disk has refused. */
  #unsaved: LocalRecord | undefined;
  #poll = { term: 0, periodMs: POLL_MS_MIN, dueMs: 0, isRunning: false };
  /** The operator's BEGIN_ANEW has been used, and is still stored. */
  #hasUsedPermit = false;

  constructor(deps: OwnHistoryDeps) {
    this.#deps = deps;
    this.#location = locationOf(deps.lineage.url);
  }

  get #record(): LocalRecord {
    return this.#unsaved ?? this.#deps.lineage.load() ?? { began: 'existing' };
  }

  /** Call periodically. It lists the destination soon after an election, and then ever more rarely. */
  poll(): void {
    const { member, clock } = this.#deps;
    const poll = this.#poll;
    const { term } = member.applied();
    if (term !== poll.term)
      Object.assign(poll, { term, periodMs: POLL_MS_MIN, dueMs: clock.monotonicMs() + POLL_MS_MIN });
    if (term === 0 || poll.isRunning || clock.monotonicMs() < poll.dueMs) return;
    poll.isRunning = true;
    void this.observe().then(({ isSettled }) => {
      poll.periodMs = Math.min(2 * poll.periodMs, isSettled ? POLL_MS_MAX : POLL_MS_UNSETTLED);
      poll.dueMs = clock.monotonicMs() + poll.periodMs;
      poll.isRunning = false;
    });
  }

  pollSoon(): void {
    this.#poll.dueMs = 0;
  }

  /** Lists the destination. Never rejects: the member's check of its backup reports one that fails. */
  async observe(): Promise<Observation> {
    const { archive, stopping, logger } = this.#deps;
    try {
      const record = this.#record;
      const histories = readHistories(withoutStrays(await archive.list(stopping)));
      const [current, rival] = contenders(histories);
      // Recognising a history reads the WAL.
      const isKnown = current !== undefined && current.id === record.id && record.location === this.#location;
      if (isKnown && rival === undefined) return { isSettled: true, end: current.end };
      const own = await this.#find(histories, record);
      // The writer may have begun a history meanwhile.
      if (own !== undefined && this.#record.id === record.id) this.#remember(own.history, own.history.end.index);
      return { isSettled: false, end: own?.history.end };
    } catch (error) {
      logger.debug("cannot look for this cluster's history in the backup", { error: messageOf(error) });
      return { isSettled: false, end: undefined };
    }
  }

  /**
   * For a leader that has caught up. Resolves to the history that it continues, if the listing has one. Rejects with
   * WriteRefusal.
   */
  async claim(generations: readonly Generation[]): Promise<Own | undefined> {
    const { archive, lineage, stopping } = this.#deps;
    const histories = readHistories(withoutStrays(generations));
    const isLost = this.#isLost(generations) && (await this.#find(histories, this.#record)) === undefined;
    if (isLost && !(await archive.has(BEGIN_ANEW, stopping))) throw lostError(lineage.url);
    this.#hasUsedPermit ||= isLost;
    await lineage.beforeWriting(generations);
    const own = await this.#find(
      isLost ? readHistories(generations) : histories,
      isLost ? { began: 'existing' } : this.#record,
    );
    this.#checkKey(own === undefined ? contenders(histories) : [own.history]);
    for (const name of inferRecords(generations).inferred) await archive.write(name, [], stopping);
    if (own !== undefined) this.#remember(own.history, own.history.end.index);
    return own;
  }

  /** Records the history of a new generation, before that gets any other object. Resolves to the record's name. */
  async begin(generation: string, own: Own | undefined, generations: readonly Generation[]): Promise<string> {
    const { archive, member, stopping } = this.#deps;
    const record = own?.history ?? this.#recordOfNew(generations);
    if (own === undefined) {
      const { formerIds } = this.#record;
      const replaced = this.#replaced(generations);
      const closed = formerIds === undefined ? replaced : await this.#onlyRelated(replaced, formerIds, generations);
      for (const { newest, end } of closed)
        await archive.write(closureText(newest.text, { index: end.index, by: record.id }), [], stopping);
    }
    const name = historyRecordText(generation, record);
    await archive.write(name, [], stopping);
    if (own === undefined) this.#remember(record, member.applied().index);
    return name;
  }

  /** Call once the history has a snapshot. A permit that stayed would excuse the next loss too. */
  async spendPermit(): Promise<void> {
    if (this.#hasUsedPermit) await this.#deps.archive.remove(BEGIN_ANEW, this.#deps.stopping);
    this.#hasUsedPermit = false;
  }

  async #find(histories: readonly History[], record: LocalRecord): Promise<Own | undefined> {
    // The other members of its former cluster may continue the history that its log contains.
    if (record.began === 'chosen' && record.id === undefined) return undefined;
    const fitting: Own[] = [];
    for (const history of histories) {
      const standing = await standingOf(this.#deps, history.end);
      const isFit = isRecorded(history, record) ? standing !== 'contradicted' : standing === 'contained';
      if (isFit) fitting.push({ history, isProven: standing === 'contained' });
    }
    const [own, ...earlier] = fitting.sort((a, b) => b.history.end.index - a.history.end.index);
    if (own === undefined) return undefined;
    // What an earlier accident left on a bare mount point is in the log too.
    const isLeftover = record.location === this.#location && own.history.end.index < (record.index ?? 0);
    if (isLeftover && !fitting.some(({ history }) => isRecorded(history, record))) return undefined;
    await this.#link(own.history, earlier);
    return own;
  }

  /** Two leaders have each begun this log's history, because the second did not see or recognise the first's objects. */
  async #link(own: History, earlier: readonly Own[]): Promise<void> {
    const { archive, stopping } = this.#deps;
    if (own.began === 'chosen' || own.began === 'forked') return;
    for (const { history } of earlier) {
      if (history.state === 'open') await archive.write(historyRecordText(history.newest.text, own), [], stopping);
    }
  }

  #isLost(generations: readonly Generation[]): boolean {
    const { id, location, replaces = {} } = this.#record;
    if (location !== this.#location) return false;
    const listed = inferRecords(withoutStrays(generations)).generations;
    // A restored cluster has no history of its own yet, but it has read one here.
    return id === undefined ? !listed.some(({ text }) => text in replaces) : !historyIdsOf(...listed).includes(id);
  }

  #checkKey(followed: readonly History[]): void {
    const { keyId, lineage } = this.#deps;
    if (keyId !== 'plain') return;
    const encrypted = followed.find(
      ({ newest: { name } }) => name.key !== 'plain' && !lineage.retiredKeyIds().includes(name.key),
    );
    if (encrypted === undefined) return;
    throw new WriteRefusal(
      'needs-key',
      `generation ${encrypted.newest.text} is encrypted, and this member has no key: set --backup-key-file, ` +
        'or name the old key in --restore-key-files to turn encryption off',
    );
  }

  /** For a log that continues none of the listed histories. */
  #recordOfNew(generations: readonly Generation[]): HistoryRecord {
    const { id, began } = this.#record;
    const random = this.#deps.randomHex(16);
    if (id === undefined) return { id: random, began };
    if (readHistories(withoutStrays(generations)).some((history) => isRecorded(history, this.#record)))
      return { id: random, began: 'forked' };
    // With its old ID, the member would later accept an outdated copy of the destination.
    return this.#isLost(generations) ? { id: random, began: 'existing' } : { id, began };
  }

  /** The histories that a new one closes. It leaves out those that a restorable successor has closed already. */
  #replaced(generations: readonly Generation[]): History[] {
    const histories = readHistories(generations);
    const restorableIds = new Set(histories.flatMap(({ chain, ids }) => (chain === undefined ? [] : ids)));
    const hasRivals = contenders(histories).length > 1;
    return histories
      .filter(({ successorIds }) => !successorIds.some((id) => restorableIds.has(id)))
      .filter((history) => this.#isOwnStray(history, generations) || this.#replaces(history, hasRivals));
  }

  #replaces({ newest, end }: History, hasRivals: boolean): boolean {
    const { lineage } = this.#deps;
    const { id, began, replaces } = this.#record;
    // An election in the old cluster after the restore loses nothing.
    if (replaces !== undefined) return end.revision <= (replaces[newest.text] ?? 0);
    // An operator's choice counts once. Nothing says which of several histories a snapshot or a directory came from.
    if (id !== undefined || began === 'empty' || hasRivals) return false;
    const origin = began === 'chosen' ? undefined : lineage.origin;
    const hasOutgrown = origin?.clusterTag === clusterTagOf(newest.name) && end.revision > origin.lastRevision;
    return !hasOutgrown && end.index <= (lineage.superseded()[newest.text] ?? -1);
  }

  /**
   * A forced member may belong to a cluster that was bootstrapped by accident. It therefore closes only the histories
   * that its data comes from, and those that have replaced them.
   */
  async #onlyRelated(
    candidates: readonly History[],
    formerIds: readonly string[],
    generations: readonly Generation[],
  ): Promise<History[]> {
    const { lineage, logger } = this.#deps;
    const histories = readHistories(generations);
    const related = new Set<History>();
    for (const history of histories) {
      if (history.ids.some((id) => formerIds.includes(id)) || (await this.#sharesLog(history))) related.add(history);
    }
    // The loop also visits what it adds.
    for (const history of related) {
      if (history.state !== 'replaced' || !holdsData(history)) continue;
      for (const later of histories) if (later.ids.some((id) => history.successorIds.includes(id))) related.add(later);
    }
    const relatedIds = new Set([...related].map(({ id }) => id));
    return candidates.filter((history) => {
      if (relatedIds.has(history.id) || !holdsData(history) || this.#isOwnStray(history, generations)) return true;
      if (history.state !== 'open') return false;
      logger.warn('leaving a history of the backup open, because it may belong to another cluster', {
        generation: history.newest.text,
        hint: dismissalAdvice(lineage.url),
      });
      return false;
    });
  }

  /** A survivor may lack the history's end, so its snapshots count too. */
  async #sharesLog({ end, generations }: History): Promise<boolean> {
    for (const point of [end, ...generations.flatMap(({ snapshots }) => snapshots.map((each) => each.end))]) {
      if ((await standingOf(this.#deps, point)) === 'contained') return true;
    }
    return false;
  }

  /** Whether it is only what this cluster wrote before it noticed that the destination was emptied. */
  #isOwnStray({ generations: [first], newest }: History, listed: readonly Generation[]): boolean {
    const isLeft = listed.some((generation) => generation.text === first?.text && isStray(generation));
    return this.#hasUsedPermit && isLeft && hasClusterTag(newest, this.#deps.member.clusterId);
  }

  #remember({ id, began }: HistoryRecord, index: number): void {
    const record = this.#record;
    if (id === record.id && record.location === this.#location) return;
    this.#unsaved = { ...record, began, id, index, location: this.#location };
    try {
      this.#deps.lineage.save(this.#unsaved);
      this.#unsaved = undefined;
    } catch (error) {
      // A full or failing disk must not stop the backup.
      this.#deps.logger.warn("cannot record the backup's history in the data directory", { error: messageOf(error) });
    }
  }
}

function isRecorded({ ids }: History, { id = '' }: LocalRecord): boolean {
  return ids.includes(id);
}

function withoutStrays(generations: readonly Generation[]): Generation[] {
  return generations.filter((generation) => !isStray(generation));
}

function lostError(url: string): WriteRefusal {
  return new WriteRefusal(
    'history-lost',
    `${url} has lost this cluster's backup: mount its volume, or correct the URL. ` +
      `If both are right, run \`quorate backups ${shellWord(url)} --begin-anew\``,
  );
}
