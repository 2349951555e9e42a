/** Tells from the process's block reads whether its files are in the page cache. Page faults and all threads count. */

const SAMPLE_MS = 100;
const BLOCK_BYTES = 512;
/** One page fault with its read-ahead, or a few prefetched values. */
const COLD_BYTES = 128 * 1024;
const COLD_MS = 10_000;

export class DiskReads {
  #blocks = process.resourceUsage().fsRead;
  #sampledMs = -Infinity;
  #coldUntilMs = -Infinity;

  get areRecent(): boolean {
    const nowMs = performance.now();
    if (nowMs - this.#sampledMs >= SAMPLE_MS) this.#sample(nowMs);
    return nowMs < this.#coldUntilMs;
  }

  #sample(nowMs: number): void {
    const blocks = process.resourceUsage().fsRead;
    this.#sampledMs = nowMs;
    if ((blocks - this.#blocks) * BLOCK_BYTES < COLD_BYTES) return;
    this.#blocks = blocks;
    this.#coldUntilMs = nowMs + COLD_MS;
  }
}
