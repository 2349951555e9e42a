/**
 * Ends the streams that require a leader (`hasleader` metadata) once the member has had no leader for three consecutive
 * election timeouts (etcd-behaviour §4).
 */

import type { Clock } from '#core/ports/clock.ts';

const TICKS_WITHOUT_LEADER_MAX = 3;

export class LeaderMonitor {
  readonly #clock: Clock;
  readonly #electionTimeoutMs: number;
  readonly #hasLeader: () => boolean;
  readonly #watched = new Set<() => void>();
  #ticksWithoutLeader = 0;
  #stopTimer: (() => void) | undefined;

  constructor(clock: Clock, electionTimeoutMs: number, hasLeader: () => boolean) {
    this.#clock = clock;
    this.#electionTimeoutMs = electionTimeoutMs;
    this.#hasLeader = hasLeader;
  }

  /** `onLost` runs once if the member stays without a leader. The returned function unsubscribes. */
  watch(onLost: () => void): () => void {
    this.#watched.add(onLost);
    this.#stopTimer ??= this.#arm();
    return () => {
      this.#watched.delete(onLost);
      if (this.#watched.size === 0) this.stop();
    };
  }

  stop(): void {
    this.#stopTimer?.();
    this.#stopTimer = undefined;
    this.#ticksWithoutLeader = 0;
  }

  #arm(): () => void {
    return this.#clock.after(this.#electionTimeoutMs, () => this.#tick());
  }

  #tick(): void {
    this.#stopTimer = this.#arm();
    this.#ticksWithoutLeader = this.#hasLeader() ? 0 : this.#ticksWithoutLeader + 1;
    if (this.#ticksWithoutLeader < TICKS_WITHOUT_LEADER_MAX) return;
    const lost = [...this.#watched];
    this.#watched.clear();
    this.stop();
    for (const onLost of lost) onLost();
  }
}
