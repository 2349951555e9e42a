import { setTimeout as sleep } from 'node:timers/promises';
import type { CallError, Client } from '../load/client.ts';
import { Watcher } from '../load/watcher.ts';
import type { Resource } from './resources.ts';
import type { Tally } from './tally.ts';
import { WatchLag } from './watch-lag.ts';
import { dueMsOf, type Ledger } from './writer.ts';

const CATCH_UP_DEADLINE_MS = 120_000;
const POLL_MS = 10;

/** An API server's watch of one resource, with `prev_kv`. It measures the delay of events and checks that none is missing. */
export class Informer {
  readonly #client: Client;
  readonly #resource: Resource;
  readonly #ledger: Ledger;
  readonly #changesBefore: number;
  readonly #tally: () => Tally;
  readonly #lag = new WatchLag();
  #watcher: Watcher;
  #events = 0;
  /** The revision of the last event, or of the store when the informer started. */
  #revision: number;
  #wasCancelled = false;
  #error: CallError | undefined;

  constructor(client: Client, resource: Resource, ledger: Ledger, revision: number, tally: () => Tally) {
    this.#revision = revision;
    this.#client = client;
    this.#resource = resource;
    this.#ledger = ledger;
    this.#changesBefore = ledger.changes;
    this.#tally = tally;
    ledger.lags.add(this.#lag);
    this.#watcher = this.#watch();
  }

  get created(): Promise<void> {
    return this.#watcher.created;
  }

  lagMs(nowMs: number): number {
    return this.#lag.currentMs(nowMs);
  }

  /** Waits for the events of all acknowledged writes. Call it when no write is pending. */
  async verify(): Promise<void> {
    const ledger = this.#ledger;
    const expected = ledger.changes - this.#changesBefore;
    const deadlineMs = performance.now() + CATCH_UP_DEADLINE_MS;
    const isBehind = (): boolean => expected > 0 && this.#revision < ledger.revision;
    while (isBehind() && !this.#wasCancelled && this.#error === undefined && performance.now() < deadlineMs)
      await sleep(POLL_MS);
    ledger.lags.delete(this.#lag);
    if (this.#error !== undefined) throw this.#error;
    // A failed write may have been applied, and then has an event too.
    const isComplete = ledger.uncertain.size === 0 ? this.#events === expected : this.#events >= expected;
    if ((!isComplete || isBehind()) && !this.#wasCancelled)
      throw new Error(`a watch received ${this.#events} events for ${expected} writes`);
  }

  #watch(startRevision = 0): Watcher {
    const watcher = new Watcher(
      this.#client,
      { ...this.#resource.keys.range, prevKv: true, startRevision },
      {
        onEvent: (kv, head) => {
          this.#events++;
          this.#revision = head.modRevision;
          const tally = this.#tally();
          tally.recordWatchLag(this.#lag.onEvent(head.modRevision, performance.now()));
          // A delete has no value, and so no scheduled time.
          if (head.version === 0) return;
          tally.record(tally.watchDelays, dueMsOf(kv, head.valueStart));
        },
        onFailure: (error) => {
          const { reconnected } = this.#client;
          if (reconnected !== undefined) {
            void reconnected.then(() => (this.#watcher = this.#watch(this.#revision + 1)));
            return;
          }
          if (error.status !== 0) {
            this.#error ??= error;
            return;
          }
          // The watch fell behind a compaction. A new watch keeps the load on the server the same.
          this.#tally().cancelledWatchers++;
          this.#tally().recordWatchLag(this.#lag.onCancelled(performance.now()));
          this.#wasCancelled = true;
          this.#watcher = this.#watch();
        },
      },
    );
    // onFailure handles the failure of a watch that no caller waits for.
    watcher.created.catch(() => {});
    return watcher;
  }
}
