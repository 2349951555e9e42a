/** The dashboard's summary of the backup. */
import type { Generation } from '#adapters/backup/catalog.ts';
import { newestRestorable, readHistories } from '#adapters/backup/histories.ts';
import { abortable } from '#server/sleep.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { BackupsView } from '../../ui/cluster-view.ts';

/** Lists the backup's generations, oldest first. */
export type ListBackup = (signal: AbortSignal) => Promise<readonly Generation[]>;

/** How long a listing is cached. Listing may cost money, and a few days of backup are thousands of objects. */
const CACHE_MS = 30_000;
const LIST_TIMEOUT_MS = 20_000;
const SNAPSHOTS_MAX = 10;

export class BackupOverview {
  readonly #list: ListBackup;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #closing = new AbortController();
  #latest: BackupsView = { snapshots: [] };
  #nextMs = 0;
  /** True until the listing call settles, even if it has outlived its timeout here. */
  #isListing = false;

  constructor(list: ListBackup, clock: Clock, logger: Logger) {
    this.#logger = logger;
    this.#list = list;
    this.#clock = clock;
  }

  /**
   * Returns the latest listing without waiting, and refreshes it in the background if it is stale. Only one listing
   * runs at a time, because a hung one may occupy a thread that the WAL needs.
   */
  get view(): BackupsView {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs >= this.#nextMs && !this.#isListing) {
      this.#nextMs = nowMs + CACHE_MS;
      void this.#refresh();
    }
    return this.#latest;
  }

  close(): void {
    this.#nextMs = Infinity;
    this.#closing.abort();
  }

  async #refresh(): Promise<void> {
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
      this.#latest = viewOf(await abortable(listing, signal));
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
  const latest = newestRestorable(readHistories(generations));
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
