/** Infers whether a file exceeds the page cache, from the process's block reads. Page faults and all threads count. */
import { availableMemoryBytes } from './memory-limit.ts';

const SAMPLE_MS = 500;
const BLOCK_BYTES = 512;
/** Per sample: one page fault with its read-ahead, or a few prefetched values. */
const COLD_BYTES_PER_SECOND = 200 * 1024;
const COLD_MS = 10_000;
/** A smaller file is cached again after a few reads. */
const COLD_FILE_BYTES_MIN = 64 * 1024 ** 2;

export interface PageCacheGauges {
  nowMs(): number;
  /** Since the process started. */
  diskReadBytes(): number;
  /** Under a container's limit, cached pages count as used, so this approaches 0 once the cache has filled. */
  availableBytes(): number;
}

const PROCESS_GAUGES: PageCacheGauges = {
  nowMs: () => performance.now(),
  diskReadBytes: () => process.resourceUsage().fsRead * BLOCK_BYTES,
  availableBytes: availableMemoryBytes,
};

export class PageCacheMonitor {
  readonly #fileBytes: () => number;
  readonly #gauges: PageCacheGauges;
  #readBytes: number;
  #sampledMs: number;
  #coldUntilMs = -Infinity;

  constructor(fileBytes: () => number, gauges: PageCacheGauges = PROCESS_GAUGES) {
    this.#fileBytes = fileBytes;
    this.#gauges = gauges;
    this.#readBytes = gauges.diskReadBytes();
    this.#sampledMs = gauges.nowMs();
  }

  get isCold(): boolean {
    const nowMs = this.#gauges.nowMs();
    if (nowMs - this.#sampledMs >= SAMPLE_MS) this.#sample(nowMs);
    return nowMs < this.#coldUntilMs;
  }

  #sample(nowMs: number): void {
    const readBytes = this.#gauges.diskReadBytes();
    const bytesPerSecond = ((readBytes - this.#readBytes) * 1000) / (nowMs - this.#sampledMs);
    if (bytesPerSecond >= COLD_BYTES_PER_SECOND && this.#exceedsMemory()) this.#coldUntilMs = nowMs + COLD_MS;
    this.#sampledMs = nowMs;
    this.#readBytes = readBytes;
  }

  /** Otherwise a page that was read stays cached, so the misses soon end. */
  #exceedsMemory(): boolean {
    return this.#fileBytes() >= Math.max(this.#gauges.availableBytes(), COLD_FILE_BYTES_MIN);
  }
}
