/** Keeps the memory plan and the pool in line with the kernel: the container's limit, and what it charges against it. */
import { getHeapStatistics } from 'node:v8';
import { limitGarbage, type GarbageLimit } from '#adapters/platform/garbage-limit.ts';
import { memoryLimitBytes, socketMemoryReader } from '#adapters/platform/memory-limit.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { Permit } from '#server/callers/lane.ts';
import type { MemoryPool } from '#server/callers/memory-pool.ts';
import { LEASE_BYTES, resizePlan, type MemoryPlan } from '#server/memory-plan.ts';
import { logMemoryPlan } from './metrics/memory-metrics.ts';

/** The kernel announces no change of a limit. */
const LIMIT_POLL_MS = 2000;

export interface MemoryMonitorDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly plan: MemoryPlan;
  readonly pool: MemoryPool;
  /** Otherwise the process's memory says nothing about the member's, and its garbage is not the member's to collect. */
  readonly ownsProcess: boolean;
}

export class MemoryMonitor {
  /** The size of the peers' proposals that wait here. They have no call that would hold a permit. */
  forwardedBytes = (): number => 0;
  leases = (): number => 0;
  readonly #deps: MemoryMonitorDeps;
  readonly #leasePermit: Permit;
  /** V8 has sized its heap for the limit at the start, and cannot enlarge it. */
  readonly #objectBytesMax: number;
  #garbage: GarbageLimit | undefined;
  #cancelPoll: () => void;

  constructor(deps: MemoryMonitorDeps) {
    this.#deps = deps;
    this.#leasePermit = deps.pool.standing.charge();
    this.#objectBytesMax = Math.max(deps.plan.poolBytes, getHeapStatistics().heap_size_limit / 2);
    this.#watchProcess();
    this.#cancelPoll = deps.clock.after(LIMIT_POLL_MS, () => this.#followLimit());
  }

  /** For work that allocates much within one event-loop iteration. */
  checkGarbage(): void {
    this.#garbage?.check();
  }

  close(): void {
    this.#cancelPoll();
    this.#garbage?.close();
  }

  #followLimit(): void {
    const { clock, logger, plan, pool } = this.#deps;
    this.#cancelPoll = clock.after(LIMIT_POLL_MS, () => this.#followLimit());
    // More leases, from a larger member or an earlier limit, must not lock out the client that would revoke them.
    this.#leasePermit.resize(Math.min(this.leases(), plan.leasesMax) * LEASE_BYTES);
    const availableBytes = memoryLimitBytes();
    if (availableBytes === plan.availableBytes) return;
    resizePlan(plan, availableBytes);
    logMemoryPlan(logger, plan);
    pool.resize(plan.poolBytes, this.#objectBytesMax);
    this.#watchProcess();
  }

  #watchProcess(): void {
    const { clock, plan, pool, ownsProcess } = this.#deps;
    if (!ownsProcess) return;
    const readSocketBytes = socketMemoryReader();
    this.#garbage?.close();
    this.#garbage = limitGarbage(clock, plan);
    pool.onTurnover = this.#garbage.check;
    pool.isProcessFull = this.#garbage.isFull;
    this.#garbage.onUse = (share) => {
      const socketBytes = readSocketBytes();
      pool.noteProcessUse(share + socketBytes / plan.totalBytes, socketBytes, this.forwardedBytes());
    };
  }
}
