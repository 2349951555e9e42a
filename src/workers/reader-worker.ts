/** Entry point of the worker threads that reader-threads.ts starts. */
import { parentPort } from 'node:worker_threads';
import { rangeTaskResponseJob } from '../apply/range-response-job.ts';
import { BlockPool } from '../base/block-pool.ts';
import { messageOf } from '../base/thrown.ts';
import type { BackendView } from '../mvcc/backend.ts';
import { packedState } from '../mvcc/packed-layer.ts';
import { NodeFileSystem } from '../platform/node-file-system.ts';
import type { Job } from '../ports/job.ts';
import { SnapshotStreamJob } from '../storage/bbolt/snapshot-stream-job.ts';
import { ThreadViews } from '../storage/database/thread-views.ts';
import { encodeHistory } from '../watch/encoded-history.ts';
import { taskJob } from './reader-tasks.ts';
import {
  CHUNKS_AHEAD,
  CHUNK_BYTES,
  READY,
  SPARE_BLOCKS_MAX,
  type FromReader,
  type ReadOutput,
  type ReadEnd,
  type ReadOrder,
  type ToReader,
} from './reader-messages.ts';
import { tidyTimer } from './tidy-timer.ts';

/** Units of work between two checks of the time slice and the chunk size. */
const STEP_UNITS = 256;
/** How long one read may run before the others get their time slice. */
const SLICE_MS = 5;

type Last = ReadOutput & { readonly end: ReadEnd };

interface Running {
  readonly id: number;
  readonly view: BackendView;
  readonly job: Pick<Job<unknown>, 'close'>;
  /** Whether the read may continue, that is, has credit. */
  readonly isReady: () => boolean;
  /** Runs one time slice. Returns the final message once the read has ended. */
  readonly runSlice: () => Last | undefined;
  /** Grants credit for one more chunk. */
  readonly addCredit: () => void;
}

const running = new Map<number, Running>();
let isScheduled = false;
const views = new ThreadViews();
/** Buffers for the blocks of responses. */
const pool = new BlockPool(SPARE_BLOCKS_MAX);
const tidyLater = tidyTimer(() => {
  pool.dropUnused();
  if (running.size === 0) views.clear();
  return running.size > 0 || pool.size > 0;
});

function post(message: FromReader): void {
  const buffers = message.pieces.map(({ buffer }) => buffer as ArrayBuffer);
  parentPort?.postMessage(message, buffers);
}

/** Runs one time slice of every ready read. Messages are handled between rounds. */
function runSlices(): void {
  isScheduled = false;
  for (const read of running.values()) {
    if (!read.isReady()) continue;
    try {
      const last = read.runSlice();
      if (last !== undefined) end(read, last);
    } catch (error) {
      end(read, { pieces: [], end: { error: messageOf(error) } });
    }
  }
  schedule();
}

function schedule(): void {
  if (isScheduled || ![...running.values()].some(({ isReady }) => isReady())) return;
  isScheduled = true;
  setImmediate(runSlices);
}

function end({ id, job, view }: Running, last: Last): void {
  running.delete(id);
  job.close();
  view.close();
  post({ id, ...last });
}

/**
 * Sends the response in chunks, as far as the credit allows. A range that filters out most rows still yields after each
 * time slice.
 */
function readRange({ id, range }: Extract<ToReader, { range: unknown }>, view: BackendView): Running {
  const job = rangeTaskResponseJob(range, view, pool);
  let credit = CHUNKS_AHEAD;
  // Memory for sorting is reported in chunks too, so that a range waits for the memory budget before it uses more.
  let reportedSortBytes = 0;
  const runSlice: Running['runSlice'] = () => {
    const startMs = performance.now();
    while (!job.step(STEP_UNITS)) {
      if (job.heldBytes - reportedSortBytes < CHUNK_BYTES) {
        if (performance.now() - startMs > SLICE_MS) return undefined;
        continue;
      }
      credit--;
      reportedSortBytes = job.sortBytes;
      post({ id, pieces: job.builder.takeComplete(), sortBytes: reportedSortBytes });
      return undefined;
    }
    const { builder, count, more, cut } = job.result();
    return { pieces: builder.finish(), end: { count, more, cut } };
  };
  return { id, view, job, isReady: () => credit > 0, runSlice, addCredit: () => credit++ };
}

/** Runs in a single slice, because a history batch is small. */
function readHistory({ id, history }: Extract<ToReader, { history: unknown }>, view: BackendView): Running {
  const state = packedState(view, []);
  const runSlice: Running['runSlice'] = () => {
    const { fields, facts, nextRev } = encodeHistory(state, history);
    return { pieces: [fields, new Uint8Array(facts.buffer)], end: { nextRev } };
  };
  return { id, view, job: { close() {} }, isReady: () => true, runSlice, addCredit: () => {} };
}

function doTask({ id, task, layers }: Extract<ToReader, { task: unknown }>, view: BackendView): Running {
  const job = taskJob(task, view, layers, new NodeFileSystem());
  const runSlice: Running['runSlice'] = () => {
    const startMs = performance.now();
    while (!job.step(STEP_UNITS)) if (performance.now() - startMs > SLICE_MS) return undefined;
    return { pieces: [], end: { answer: job.result() } };
  };
  return { id, view, job, isReady: () => true, runSlice, addCredit: () => {} };
}

/** Sends the snapshot in chunks, as far as the credit allows. */
function makeSnapshot({ id, snapshot, layers }: Extract<ToReader, { snapshot: unknown }>, view: BackendView): Running {
  const job = new SnapshotStreamJob(packedState(view, layers), snapshot, CHUNK_BYTES);
  let credit = CHUNKS_AHEAD;
  const runSlice: Running['runSlice'] = () => {
    const startMs = performance.now();
    while (!job.step(STEP_UNITS)) {
      if (job.hasChunk) {
        credit--;
        post({ id, pieces: job.take(), snapshotBytes: job.sizeBytes });
        return undefined;
      }
      if (performance.now() - startMs > SLICE_MS) return undefined;
    }
    return { pieces: job.take(), snapshotBytes: job.sizeBytes, end: { answer: job.result() } };
  };
  return { id, view, job, isReady: () => credit > 0, runSlice, addCredit: () => credit++ };
}

function runningOf(message: ReadOrder, view: BackendView): Running {
  if ('range' in message) return readRange(message, view);
  if ('snapshot' in message) return makeSnapshot(message, view);
  return 'history' in message ? readHistory(message, view) : doTask(message, view);
}

function begin(message: ReadOrder): void {
  try {
    const view = views.open(message.pages);
    running.set(message.id, runningOf(message, view));
  } catch (error) {
    post({ id: message.id, pieces: [], end: { error: messageOf(error) } });
  }
}

parentPort?.on('message', (message: ToReader) => {
  for (const buffer of message.spare ?? []) pool.give(buffer);
  tidyLater();
  if ('pages' in message) begin(message);
  else {
    const read = running.get(message.id);
    if (message.isWanted) read?.addCredit();
    else if (read !== undefined) end(read, { pieces: [], end: { isGivenUp: true } });
  }
  schedule();
});
// oxlint-disable-next-line unicorn/require-post-message-target-origin
parentPort?.postMessage(READY);
