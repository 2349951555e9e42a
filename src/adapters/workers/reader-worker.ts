/**
 * Entry point of the worker threads that reader-threads.ts starts. Concurrent reads take time slices in rotation, and a
 * read that sends chunks pauses when its credit is used up.
 */
import { setImmediate as nextIteration } from 'node:timers/promises';
import { rangeTaskResponseJob } from '#core/apply/range-response-job.ts';
import { must } from '#core/base/assert.ts';
import { BlockPool } from '#core/base/block-pool.ts';
import type { BackendView } from '#core/mvcc/backend.ts';
import { buffersOf, packedState } from '#core/mvcc/packed-layer.ts';
import type { RangeTask } from '#core/mvcc/range-task.ts';
import { NodeFileSystem } from '../platform/node-file-system.ts';
import { serveCalls, type ServedCall } from '../platform/worker-server.ts';
import type { Job } from '#core/ports/job.ts';
import { SnapshotStreamJob } from '../storage/bbolt/snapshot-stream-job.ts';
import { ThreadViews } from '../storage/database/thread-views.ts';
import { encodeHistory } from '#core/watch/encoded-history.ts';
import { taskJob } from './reader-tasks.ts';
import {
  CHUNKS_AHEAD,
  CHUNK_BYTES,
  SPARE_BLOCKS_MAX,
  type ReaderApi,
  type ReadRequest,
  type ReadResults,
} from './reader-messages.ts';
import { tidyTimer } from './tidy-timer.ts';

/** Units of work between two checks of the time slice and the chunk size. */
const STEP_UNITS = 256;
/** How long one read may run before the others get their time slice. */
const SLICE_MS = 5;

type Call = ServedCall<ReaderApi>;

let runningReads = 0;
const views = new ThreadViews();
/** Buffers for the blocks of responses. */
const pool = new BlockPool(SPARE_BLOCKS_MAX);
const tidyLater = tidyTimer(() => {
  pool.dropUnused();
  if (runningReads === 0) views.clear();
  return runningReads > 0 || pool.size > 0;
});

function addSpare(buffers: readonly ArrayBuffer[]): void {
  for (const buffer of buffers) pool.give(buffer);
  tidyLater();
}

/** Runs the job to its end, and sends each chunk that `takeChunk` returns. The caller closes the job. */
async function runInSlices<T>(
  job: Job<T>,
  call: Call,
  takeChunk?: () => ReaderApi['progress'] | undefined,
): Promise<T> {
  let credit = CHUNKS_AHEAD;
  let wake: (() => void) | undefined;
  const creditOrAbort = (): Promise<void> => new Promise((resolve) => (wake = resolve));
  call.onInput = (spare) => {
    addSpare(spare);
    credit++;
    wake?.();
  };
  call.signal.addEventListener('abort', () => wake?.());
  let startMs = performance.now();
  while (!job.step(STEP_UNITS)) {
    const chunk = takeChunk?.();
    if (chunk !== undefined) {
      call.report(chunk);
      if (--credit === 0) await creditOrAbort();
    } else if (performance.now() - startMs <= SLICE_MS) continue;
    await nextIteration();
    call.signal.throwIfAborted();
    startMs = performance.now();
  }
  return job.result();
}

async function readRange(range: RangeTask, view: BackendView, call: Call): Promise<ReadResults['range']> {
  const job = rangeTaskResponseJob(range, view, pool);
  // Memory for sorting is reported in chunks too, so that a range waits for the memory budget before it uses more.
  let sortBytes = 0;
  try {
    const { builder, count, more, cut } = await runInSlices(job, call, () => {
      if (job.heldBytes - sortBytes < CHUNK_BYTES) return undefined;
      ({ sortBytes } = job);
      return { segments: job.builder.takeComplete(), sortBytes };
    });
    return { segments: builder.finish(), sortBytes: 0, end: { count, more, cut } };
  } finally {
    job.close();
  }
}

async function readSnapshot(job: SnapshotStreamJob, call: Call): Promise<ReadResults['snapshot']> {
  const take = (): ReadResults['snapshot'] => ({
    segments: job.take(),
    sizeBytes: must(job.sizeBytes, 'snapshot size'),
  });
  try {
    await runInSlices(job, call, () => (job.hasChunk ? take() : undefined));
    return take();
  } finally {
    job.close();
  }
}

async function read(request: ReadRequest, view: BackendView, call: Call): Promise<ReaderApi['result']> {
  switch (request.kind) {
    case 'range':
      return readRange(request.range, view, call);
    case 'snapshot':
      return readSnapshot(new SnapshotStreamJob(packedState(view, request.layers), request.order, CHUNK_BYTES), call);
    case 'history': {
      // A history batch is small enough for a single slice.
      const { fields, facts, nextRev } = encodeHistory(packedState(view, []), request.query);
      return { segments: [fields, new Uint8Array(facts.buffer)], nextRev };
    }
    case 'task': {
      const job = taskJob(request.task, view, request.layers, new NodeFileSystem());
      return { segments: [], value: await runInSlices(job, call).finally(() => job.close()) };
    }
  }
}

serveCalls<ReaderApi>(
  async (request, call) => {
    addSpare(request.spare);
    const view = views.open(request.pages);
    runningReads++;
    try {
      // A read must not run inside the message handler, or a stream of new requests would starve the running reads.
      await nextIteration();
      call.signal.throwIfAborted();
      return await read(request, view, call);
    } finally {
      runningReads--;
      view.close();
      // They may be as large as the write buffer, and an idle thread collects no garbage.
      if ('layers' in request) for (const buffer of buffersOf(request.layers)) buffer.transfer(0);
    }
  },
  ({ segments }) => segments.map(({ buffer }) => buffer as ArrayBuffer),
);
