/**
 * --early-compaction: when history nearly fills the store, the leader compacts as far as it must to free space, but
 * never the last five minutes. Every member samples its revisions, so that a new leader can act at once.
 */
import { goDuration } from '#core/base/go-duration.ts';
import type { Ledger } from '#core/usage/ledger.ts';
import { compactAsLeader } from '../background/auto-compactor.ts';
import type { Server } from '../core.ts';
import type { UsageMonitor } from './usage-monitor.ts';

export const KEPT_MS = 5 * 60_000;
const POLL_MS = 5000;
/** Shares of the store. It acts before puts are rejected (core/base/shortage.ts), and frees enough to pause afterwards. */
const FREE_SHARE_MIN = 0.15;
const FREE_SHARE_WANTED = 0.25;
/** A compaction must add this share to the free space. Otherwise all clients would lose their history for little gain. */
const GAIN_SHARE_MIN = 0.25;
const SAMPLES_MAX = 1024;

interface Sample {
  readonly ms: number;
  readonly revision: number;
  /** Account.replacedBytes of the whole store. */
  readonly replacedBytes: number;
}

export type EarlyCompactorDeps = Pick<Server, 'clock' | 'core' | 'logger' | 'node' | 'store'>;

export class EarlyCompactor {
  compactions = 0;
  readonly #deps: EarlyCompactorDeps;
  readonly #usage: Pick<UsageMonitor, 'ledger'>;
  /** Oldest first, each with a higher revision. They belong to #ledger. */
  #samples: Sample[] = [];
  #ledger: Ledger | undefined;
  /** The finished compaction at the previous poll. The space of a later one may not be flushed yet. */
  #compactRev = 0;
  #cancel: (() => void) | undefined;
  #isStopped = false;

  constructor(deps: EarlyCompactorDeps, usage: Pick<UsageMonitor, 'ledger'>) {
    this.#deps = deps;
    this.#usage = usage;
  }

  start(): void {
    if (this.#isStopped) return;
    this.#cancel = this.#deps.clock.after(POLL_MS, () => void this.#poll().finally(() => this.start()));
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancel?.();
  }

  async #poll(): Promise<void> {
    const { clock, core, logger, node, store } = this.#deps;
    this.#sample();
    const isSettled = this.#compactRev === store.compactRev;
    this.#compactRev = store.finishedCompactRev;
    const target = node.isLeader && isSettled ? this.#target() : undefined;
    if (target === undefined) return;
    const fields = {
      'from-revision': Math.max(1, store.compactRev),
      revision: target.revision,
      kept: goDuration(Math.floor((clock.monotonicMs() - target.ms) / 1000) * 1000),
      'history-bytes': this.#freedBy(target),
      'free-bytes': core.space().freeBytes,
    };
    try {
      await compactAsLeader(this.#deps, target.revision);
      this.compactions++;
      logger.warn('compacted early, because history has nearly filled the store', fields);
    } catch (error) {
      logger.warn('failed to compact early; will retry', { ...fields, error: String(error) });
    }
  }

  #sample(): void {
    const { clock, store } = this.#deps;
    const { ledger } = this.#usage;
    let samples = ledger === this.#ledger ? this.#samples.filter(({ revision }) => revision > store.compactRev) : [];
    // The older half loses every second sample, so that the recent ones stay dense.
    if (samples.length >= SAMPLES_MAX) samples = samples.filter((_, at) => at % 2 === 0 || at >= SAMPLES_MAX / 2);
    if (store.currentRev > (samples.at(-1)?.revision ?? store.compactRev)) {
      const { replacedBytes } = ledger.tree.root;
      samples.push({ ms: clock.monotonicMs(), revision: store.currentRev, replacedBytes });
    }
    this.#samples = samples;
    this.#ledger = ledger;
  }

  /** The oldest sample that frees enough, or else the newest that may be compacted. */
  #target(): Sample | undefined {
    const { clock, core } = this.#deps;
    const { freeBytes, totalBytes } = core.space();
    if (freeBytes >= totalBytes * FREE_SHARE_MIN || !this.#usage.ledger.tree.root.isComplete) return undefined;
    const old = this.#samples.filter(({ ms }) => clock.monotonicMs() - ms >= KEPT_MS);
    const wantedBytes = totalBytes * FREE_SHARE_WANTED - freeBytes;
    const target = old.find((sample) => this.#freedBy(sample) >= wantedBytes) ?? old.at(-1);
    return target !== undefined && this.#freedBy(target) > freeBytes * GAIN_SHARE_MIN ? target : undefined;
  }

  /** A compaction leaves the versions that were replaced after its revision. */
  #freedBy({ replacedBytes }: Sample): number {
    const { root } = this.#usage.ledger.tree;
    return root.historyBytes - (root.replacedBytes - replacedBytes);
  }
}
