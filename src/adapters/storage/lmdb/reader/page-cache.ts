/**
 * A thread's cache of pages. Kubernetes writes its objects in random order, so a range reads pages from all over the
 * file, and a streamed range does so again for each chunk.
 */
import type { Branch } from './branch.ts';

/** Enough for all branch pages above 1 GB of rows. They take 10 MB. */
const BRANCHES_MAX = 2048;
/**
 * After this many misses the cached blocks no longer match the workload, and the next view starts with an empty cache.
 */
const MISSES_MAX = 65_536;

/** The cached pages of one commit. They are valid for every view of that commit, whenever it is opened. */
export class KnownPages {
  readonly commit: string;
  /** Blocks by number: see PageFile. An undefined value means that one page of the block has been read on its own. */
  readonly blocks = new Map<number, Uint8Array | undefined>();
  /** Number of blocks read in full. */
  blocksRead = 0;
  /** Number of misses since the block cache became full. */
  misses = 0;
  /** Reference count: one per view, plus one while this is the cache's newest commit. */
  users = 0;
  readonly #branches = new Map<number, Branch>();

  constructor(commit: string) {
    this.commit = commit;
  }

  branch(page: number): Branch | undefined {
    return this.#branches.get(page);
  }

  addBranch(page: number, branch: Branch): void {
    // The most useful branches, near the roots, are cached again after one search.
    if (this.#branches.size === BRANCHES_MAX) this.#branches.clear();
    this.#branches.set(page, branch);
  }
}

export class ThreadPageCache {
  /** Buffers of evicted blocks, kept because allocation costs more than a read. */
  readonly spareBlocks: Uint8Array[] = [];
  #newest: KnownPages | undefined;

  /** `commit` must be unique across all files that use this cache. */
  open(commit: string): KnownPages {
    if (this.#newest?.commit !== commit || this.#newest.misses > MISSES_MAX) {
      if (this.#newest !== undefined) this.close(this.#newest);
      this.#newest = new KnownPages(commit);
      this.#newest.users++;
    }
    this.#newest.users++;
    return this.#newest;
  }

  /** Once for each open(). */
  close(pages: KnownPages): void {
    if (--pages.users > 0) return;
    for (const block of pages.blocks.values()) if (block !== undefined) this.spareBlocks.push(block);
  }

  /** Forgets all that no view uses. */
  clear(): void {
    if (this.#newest !== undefined) this.close(this.#newest);
    this.#newest = undefined;
    this.spareBlocks.length = 0;
  }
}
