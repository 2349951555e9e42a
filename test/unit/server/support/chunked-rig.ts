/** A store with its compactor, for chunked ranges on virtual time. */
import { setImmediate } from 'node:timers/promises';
import { fromBinaryString } from '#core/base/bytes.ts';
import type { RangeRequest, ResponseHeader } from '#core/gen/rpc.ts';
import type { Part } from '#core/mvcc/parts.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { openChunkedRange, type ChunkedMessage } from '#server/api/chunked-range.ts';
import { SELF } from '#server/callers/caller.ts';
import { JobRunner } from '#server/job-runner.ts';
import { Compactor } from '#server/state/compactor.ts';
import type { Flusher } from '#server/state/flusher.ts';
import type { Readers } from '#server/state/readers.ts';
import { RevisionHolds } from '#server/state/revision-holds.ts';
import { modelQuery } from '../../../model/mvcc-model.ts';
import { StoreRig, toQuery } from '../../../model/mvcc-rig.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

export const ALL_KEYS: RangeRequest = { ...toQuery(modelQuery('\0', '\0', {})), serializable: true };

export function header(revision: number): ResponseHeader {
  return { clusterId: 1n, memberId: 2n, revision, raftTerm: 3, leaderId: 2n };
}

export class ChunkedRig {
  readonly data = StoreRig.inMemory();
  readonly store = this.data.store;
  readonly clock = new ManualClock();
  readonly jobs = new JobRunner(this.clock);
  readonly errors: string[] = [];
  readonly logger = { ...silentLogger, error: (message: string): void => void this.errors.push(message) };
  readonly core = { header };
  readonly limits = { rangeChunkBytes: 1 };
  readonly storage = undefined;
  readers: Readers | undefined;
  isShortOfSpace = false;
  readonly compactor = new Compactor({
    jobs: this.jobs,
    logger: this.logger,
    holds: new RevisionHolds({
      clock: this.clock,
      compactRev: () => this.store.compactRev,
      isShortOfSpace: () => this.isShortOfSpace,
    }),
    nextJob: () => this.store.compactionJob(),
    flusher: { noteApplied: () => {}, flush: (done: () => void) => done() } as unknown as Flusher,
    pendingBytes: () => 0,
    writes: () => 0,
    lastSyncMs: () => 0,
    lastCommitMs: () => 0,
    monotonicMs: () => this.clock.monotonicMs(),
  });

  put(key: string, value: string, lease = 0n): void {
    const txn = this.store.begin();
    txn.put(fromBinaryString(key), fromBinaryString(value), lease);
    txn.end();
  }

  compact(revision = this.store.currentRev): void {
    this.store.compact(revision);
    this.compactor.kick();
  }

  open(request = ALL_KEYS, parts?: readonly Part[]): Promise<ChunkedMessage> {
    return openChunkedRange(this, SELF, request, parts);
  }

  async advance(ms: number): Promise<void> {
    this.clock.advance(ms);
    await setImmediate();
  }
}
