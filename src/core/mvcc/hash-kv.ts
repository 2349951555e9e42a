/**
 * HashKV: a checksum of the history up to a revision. It is equal on all members, including etcd members. See
 * etcd-behaviour §2.11.
 */
import { assert } from '../base/assert.ts';
import { etcdError } from '../base/etcd-error.ts';
import type { Job } from '../ports/job.ts';
import type { RunningChecksum } from './visitors.ts';
import type { RangeSource } from './range.ts';
import { RevisionHasher } from './revision-hasher.ts';
import type { Snapshot } from './snapshot.ts';

/** The hash that a compaction computed over the history since the previous compaction. */
export interface CompactionHash {
  readonly hash: number;
  /** The last revision that the hash covers. */
  readonly hashRevision: number;
  /** Hashes of members compare only where these are equal; -1 before the first compaction. */
  readonly compactRevision: number;
  /**
   * An equally valid hash. If a compaction keeps only tombstones, it hashes fewer rows than HashKV does without a
   * compaction. Members with the same data return one or the other, depending on whether they have compacted at
   * hashRevision.
   */
  readonly twin?: number | undefined;
}

export interface HashKv extends CompactionHash {
  /** The store's current revision at the first step. */
  readonly revision: number;
}

export type HashSource = Pick<RangeSource, 'currentRev' | 'compactRev' | 'pin'>;

/** Hashes in slices. The first step pins the state, and may throw Compacted or FutureRev. */
export class HashKvJob implements Job<HashKv> {
  readonly #source: HashSource;
  readonly #askedRevision: number;
  /** The hashes that compactions computed. As in etcd, a request for one of their revisions returns the stored hash. */
  readonly #compactions: readonly CompactionHash[];
  readonly #checksum: RunningChecksum | undefined;
  /** Set by the first step, unless a stored hash is returned. */
  #walk:
    | { readonly hasher: RevisionHasher; readonly snapshot: Snapshot; readonly revisions: Omit<HashKv, 'hash'> }
    | undefined;
  #result: HashKv | undefined;

  constructor(
    source: HashSource,
    revision: number,
    compactions: readonly CompactionHash[],
    checksum?: RunningChecksum,
  ) {
    this.#checksum = checksum;
    this.#source = source;
    this.#askedRevision = revision;
    this.#compactions = compactions;
  }

  step(units: number): boolean {
    if (this.#walk === undefined && this.#result === undefined) this.#start();
    if (this.#walk === undefined) return true;
    const { hasher, snapshot, revisions } = this.#walk;
    hasher.work(snapshot, units);
    if (hasher.done) this.#result = { ...revisions, hash: hasher.hash, twin: hasher.twin };
    return hasher.done;
  }

  result(): HashKv {
    assert(this.#result !== undefined, 'result of an unfinished hash');
    return this.#result;
  }

  close(): void {
    this.#walk?.snapshot.release();
    this.#walk = undefined;
  }

  #start(): void {
    const { currentRev: revision, compactRev: compactRevision } = this.#source;
    const asked = this.#askedRevision;
    const made = this.#compactions.find(({ hashRevision }) => hashRevision === asked);
    if (made !== undefined) {
      this.#result = { ...made, revision };
      return;
    }
    if (asked > 0 && asked < compactRevision) throw etcdError('Compacted');
    if (asked > revision) throw etcdError('FutureRev');
    const revisions = { hashRevision: asked === 0 ? revision : asked, compactRevision, revision };
    const hasher = new RevisionHasher(revisions, { tombstonesAreKept: false, checksum: this.#checksum });
    this.#walk = { hasher, snapshot: this.#source.pin(), revisions };
  }
}
