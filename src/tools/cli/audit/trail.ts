/**
 * Turns the steps of one or more replays into the changes of a period, each once and in log order.
 *
 * An entry names its user, and the replayed store shows its outcome, so a denied request or a failed comparison yields
 * nothing. Where entries are missing, the states on both sides show whether they changed keys or permissions.
 */
import type { Stamp } from '#adapters/backup/clock-records.ts';
import { IDLE_MS_MAX } from '#adapters/backup/locate-time.ts';
import type { AuthChange } from '#core/ports/auth-change.ts';
import { decodeKeyValue } from '#core/gen/mvccpb.ts';
import type { ReplayedEntry, ReplayedStore, Writer } from '#core/ports/directory-access.ts';
import type { Period } from './plan.ts';

export const KEY_ACTIONS = ['created', 'modified', 'deleted'] as const;

interface Event extends Writer {
  /** A change of users or roles has no revision of its own, and gets the last one before it. */
  readonly revision: number;
  readonly timeMs: number;
}

export type AuditEvent =
  | (Event & { readonly type: 'key'; readonly action: (typeof KEY_ACTIONS)[number]; readonly key: Uint8Array })
  | (Event & { readonly type: 'auth'; readonly change: AuthChange });

/** Changes within the period that the backup cannot show. */
export interface Missing {
  /** The revisions; none if `lastRevision` is below `firstRevision`. An open end is Infinity, and null in JSON. */
  readonly firstRevision: number;
  readonly lastRevision: number;
  /** Whether users, roles or authentication changed there, or may have. */
  readonly auth: boolean;
  readonly cause: 'before the oldest snapshot' | 'in a gap' | 'after its end';
}

interface Position {
  readonly index: number;
  readonly revision: number;
  readonly timeMs: number;
  /** undefined: unknown. */
  readonly authVersion?: number | undefined;
}

const EMPTY_STORE: Position = { index: 0, revision: 1, timeMs: -Infinity, authVersion: 0 };

export class Trail {
  readonly missing: Missing[] = [];
  /** The first and the latest state that were seen. */
  first: Position | undefined;
  last: Position | undefined;
  /** The backup's end, if the period is not known to lack changes, but the writer may have stopped there. */
  earlyEndMs: number | undefined;
  readonly #period: Period;
  readonly #visit: (event: AuditEvent) => void;

  constructor(period: Period, visit: (event: AuditEvent) => void) {
    this.#period = period;
    this.#visit = visit;
  }

  /** A replay begins with this snapshot. */
  begin({ currentRev: revision, authVersion }: ReplayedStore, { index, timeMs }: Stamp): void {
    const { last } = this;
    if (last !== undefined && index <= last.index) return;
    const position = { index, revision, timeMs, authVersion };
    const { sinceMs, untilMs, firstRevision, lastRevision } = this.#period;
    // A period without a start begins here, unless it also ends here.
    const reachesBack = Math.max(sinceMs, firstRevision) > -Infinity || untilMs < timeMs || lastRevision <= revision;
    if (last !== undefined) this.#skipped(last, position, 'in a gap');
    // What precedes the first key is the cluster's set-up.
    else if (reachesBack && revision > 1) this.#skipped(EMPTY_STORE, position, 'before the oldest snapshot');
    this.first ??= position;
    this.last = position;
  }

  applied(store: ReplayedStore, entry: ReplayedEntry, timeMs: number): void {
    const { last = EMPTY_STORE } = this;
    if (entry.index <= last.index) return;
    const { currentRev: revision, authVersion } = store;
    this.last = { index: entry.index, revision, timeMs, authVersion };
    if (!this.#overlaps(this.last, this.last)) return;
    const change = authVersion === last.authVersion ? undefined : entry.authChange();
    if (change !== undefined) this.#visit({ type: 'auth', revision, timeMs, ...entry.writer(), change });
    if (revision === last.revision) return;
    const event = { type: 'key', revision, timeMs, ...entry.writer() } as const;
    for (const { key, kv } of store.changesFrom(revision)) {
      const action = kv === undefined ? 'deleted' : decodeKeyValue(kv).version === 1 ? 'created' : 'modified';
      this.#visit({ ...event, action, key });
    }
  }

  /** All replays are done. `end`: see AuditPlan. */
  finish(end: Stamp, nowMs: number): void {
    const { last = EMPTY_STORE } = this;
    if (end.index > last.index) this.#skipped(last, end, 'in a gap');
    const { sinceMs, untilMs, firstRevision, lastRevision } = this.#period;
    const known = Math.max(last.revision, end.revision);
    if (known >= lastRevision || end.timeMs > untilMs) return;
    // A period without any bound ends with the backup.
    const isBounded = [sinceMs, untilMs, firstRevision, lastRevision].some(Number.isFinite);
    const hasStopped = Math.min(untilMs, nowMs) - end.timeMs > IDLE_MS_MAX;
    const lacksRevision = Number.isFinite(lastRevision) || firstRevision > known;
    if (lacksRevision || (isBounded && hasStopped)) {
      const revisions = { firstRevision: Math.max(firstRevision, known + 1), lastRevision };
      this.missing.push({ ...revisions, auth: true, cause: 'after its end' });
    } else if (hasStopped || sinceMs > end.timeMs) this.earlyEndMs = end.timeMs;
  }

  #skipped(from: Position, to: Position, cause: Missing['cause']): void {
    if (!this.#overlaps(from, to)) return;
    const firstRevision = Math.max(from.revision + 1, this.#period.firstRevision);
    const lastRevision = Math.min(to.revision, this.#period.lastRevision);
    const auth = from.authVersion !== to.authVersion;
    if (auth || firstRevision <= lastRevision) this.missing.push({ firstRevision, lastRevision, auth, cause });
  }

  #overlaps(from: Position, to: Position): boolean {
    const { sinceMs, untilMs, firstRevision, lastRevision } = this.#period;
    if (to.revision < firstRevision || from.revision > lastRevision) return false;
    return Math.max(from.timeMs, to.timeMs) >= sinceMs && Math.min(from.timeMs, to.timeMs) <= untilMs;
  }
}
