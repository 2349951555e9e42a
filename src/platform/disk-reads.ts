/** Infers from the process's block reads whether its files are in the page cache. Page faults and all threads count. */

const SAMPLE_MS = 500;
const BLOCK_BYTES = 512;
/** Per sample: one page fault with its read-ahead, or a few prefetched values. */
const COLD_BYTES_PER_SECOND = 200 * 1024;
const COLD_MS = 10_000;

export class DiskReads {
  #blocks = process.resourceUsage().fsRead;
  #sampledMs = performance.now();
  #coldUntilMs = -Infinity;

  get areRecent(): boolean {
    const nowMs = performance.now();
    if (nowMs - this.#sampledMs >= SAMPLE_MS) this.#sample(nowMs);
    return nowMs < this.#coldUntilMs;
  }

  #sample(nowMs: number): void {
    const blocks = process.resourceUsage().fsRead;
    const bytesPerSecond = ((blocks - this.#blocks) * BLOCK_BYTES * 1000) / (nowMs - this.#sampledMs);
    if (bytesPerSecond >= COLD_BYTES_PER_SECOND) this.#coldUntilMs = nowMs + COLD_MS;
    this.#sampledMs = nowMs;
    this.#blocks = blocks;
  }
}
