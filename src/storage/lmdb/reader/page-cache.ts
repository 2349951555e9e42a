/**
 * What a thread keeps of the pages that it has read. Kubernetes' objects are written in no order, so that a range asks for pages all over the
 * file, and a stream does so anew for each of its chunks.
 */
import type { Branch } from './branch.ts';

/** These are all branches above a gigabyte of rows, and take 10 MB. */
const BRANCHES_MAX = 2048;
/** After so many misses the blocks are of other ranges than are read now, and the next view begins anew. */
const MISSES_MAX = 65_536;

/** The pages of one commit. They are good for every view of it, whenever that is opened. */
export class KnownPages {
  readonly commit: string;
  /** Runs of pages by their number: see PageFile. undefined: a page of it was read once, alone. */
  readonly blocks = new Map<number, Uint8Array | undefined>();
  /** How many blocks were read whole. */
  blocksRead = 0;
  /** How often a page was in none of them, when there was no room for more. */
  misses = 0;
  /** How many views use them, and the cache counts as one while they are its newest. */
  users = 0;
  readonly #branches = new Map<number, Branch>();

  constructor(commit: string) {
    this.commit = commit;
  }

  branch(page: number): Branch | undefined {
    return this.#branches.get(page);
  }

  addBranch(page: number, branch: Branch): void {
    // Those that matter most, near the roots, are back after one search.
    if (this.#branches.size === BRANCHES_MAX) this.#branches.clear();
    this.#branches.set(page, branch);
  }
}

export class PageCache {
  /** The memory of blocks that nobody needs any more. New memory costs more than reading into it. */
  readonly spareBlocks: Uint8Array[] = [];
  #newest: KnownPages | undefined;

  /** `commit` names it among all commits of all files that this cache is used for. */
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
