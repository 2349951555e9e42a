/** What the dashboard tells of the backup that the members write. */
import { latestChain, newestChain, type Generation } from '../backup/catalog.ts';
import { untilAborted } from '../backup/until-aborted.ts';
import type { Clock } from '../ports/clock.ts';
import type { Logger } from '../ports/logger.ts';
import type { BackupsView } from '../ui/cluster-view.ts';

/** The oldest generation first. */
export type ListBackup = (signal: AbortSignal) => Promise<readonly Generation[]>;

/** Listing may cost money, and days of a backup are thousands of objects. */
const LISTED_MS = 30_000;
const LIST_TIMEOUT_MS = 20_000;
const SNAPSHOTS_MAX = 10;

export class BackupOverview {
  readonly #list: ListBackup;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #closing = new AbortController();
  #latest: BackupsView = { snapshots: [] };
  #nextMs = 0;
  /** Until the place has answered, or what asks it has given up: also when nobody waits for it any more. */
  #isListing = false;

  constructor(list: ListBackup, clock: Clock, logger: Logger) {
    this.#logger = logger;
    this.#list = list;
    this.#clock = clock;
  }

  /**
   * As it was listed last. Nobody waits for the place where the backup is; who asks next finds what it said. However many ask, it is
   * listed once at a time: what hangs there may keep a thread that the log needs.
   */
  get view(): BackupsView {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs >= this.#nextMs && !this.#isListing) {
      this.#nextMs = nowMs + LISTED_MS;
      void this.#look();
    }
    return this.#latest;
  }

  close(): void {
    this.#nextMs = Infinity;
    this.#closing.abort();
  }

  async #look(): Promise<void> {
    const late = new AbortController();
    const cancel = this.#clock.after(LIST_TIMEOUT_MS, () => {
      late.abort(new Error(`no answer within ${LIST_TIMEOUT_MS / 1000} s`));
    });
    const signal = AbortSignal.any([this.#closing.signal, late.signal]);
    this.#isListing = true;
    const listing = this.#list(signal).finally(() => {
      this.#isListing = false;
    });
    try {
      this.#latest = viewOf(await untilAborted(listing, signal));
    } catch (error) {
      if (this.#closing.signal.aborted) return;
      this.#latest = { ...this.#latest, isUnreadable: true };
      this.#logger.warn('cannot list the backup for the dashboard', { error: String(error) });
    } finally {
      cancel();
    }
  }
}

function viewOf(generations: readonly Generation[]): BackupsView {
  const latest = latestChain(generations.flatMap((generation) => newestChain(generation) ?? []));
  const newest = latest?.end;
  // Not sorted by time, which a clock jump would reorder.
  const others = generations.filter((generation) => generation !== latest?.generation);
  const snapshots = [...others.flatMap((generation) => generation.snapshots), ...(latest?.generation.snapshots ?? [])];
  return {
    ...(newest !== undefined && { newest: { seconds: newest.timeMs / 1000, revision: newest.revision } }),
    snapshots: snapshots
      .slice(-SNAPSHOTS_MAX)
      .reverse()
      .map(({ end, bytes }) => ({ seconds: end.timeMs / 1000, revision: end.revision, bytes })),
  };
}
