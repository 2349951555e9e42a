/** The thread that src/workers/reader-threads.ts starts. Its own file, because threads begin with one. */
import { parentPort } from 'node:worker_threads';
import { rangeTaskResponseJob } from '../apply/range-response-job.ts';
import { BlockPool } from '../base/block-pool.ts';
import { messageOf } from '../base/thrown.ts';
import { packedState } from '../mvcc/packed-layer.ts';
import { NodeFileSystem } from '../platform/node-file-system.ts';
import type { Job } from '../ports/job.ts';
import { SnapshotStreamJob } from '../storage/bbolt/snapshot-stream-job.ts';
import { PageCache } from '../storage/lmdb/reader/page-cache.ts';
import { PageView } from '../storage/lmdb/reader/page-view.ts';
import { encodeHistory } from '../watch/encoded-history.ts';
import { taskJob } from './reader-tasks.ts';
import {
  PORTIONS_AHEAD,
  CHUNK_BYTES,
  READY,
  SPARE_BLOCKS_MAX,
  type FromReader,
  type Heard,
  type ReadEnd,
  type ReadOrder,
  type ToReader,
} from './reader-messages.ts';
import { tidyTimer } from './tidy-timer.ts';

/** Of a job, between two looks at what else there is to do. */
const STEP_UNITS = 256;
/** How long a task may take until others have their turn. */
const TURN_MS = 5;

type Last = Heard & { readonly end: ReadEnd };

interface Running {
  readonly id: number;
  readonly view: PageView;
  readonly job: Pick<Job<unknown>, 'close'>;
  /** Whether it may go on. */
  readonly isReady: () => boolean;
  /** Does a part of it; how it ended, where it has, and what is left to tell then. */
  readonly go: () => Last | undefined;
  /** One more portion may come. */
  readonly want: () => void;
}

const running = new Map<number, Running>();
let isScheduled = false;
const cache = new PageCache();
/** For the blocks of answers. */
const pool = new BlockPool(SPARE_BLOCKS_MAX);
const tidyLater = tidyTimer(() => {
  pool.dropUnused();
  if (running.size === 0) cache.clear();
  return running.size > 0 || pool.size > 0;
});

function tell(message: FromReader): void {
  const buffers = message.pieces.map(({ buffer }) => buffer as ArrayBuffer);
  parentPort?.postMessage(message, buffers);
}

/** A part of all that may go on; messages are looked at in between. */
function turn(): void {
  isScheduled = false;
  for (const one of running.values()) {
    if (!one.isReady()) continue;
    try {
      const last = one.go();
      if (last !== undefined) end(one, last);
    } catch (error) {
      end(one, { pieces: [], end: { error: messageOf(error) } });
    }
  }
  schedule();
}

function schedule(): void {
  if (isScheduled || ![...running.values()].some(({ isReady }) => isReady())) return;
  isScheduled = true;
  setImmediate(turn);
}

function end({ id, job, view }: Running, last: Last): void {
  running.delete(id);
  job.close();
  view.close();
  tell({ id, ...last });
}

/** Sends the answer in portions, no more of them than are wanted. Where little of what it reads is wanted, others have their turn in between. */
function readRange({ id, range }: Extract<ToReader, { range: unknown }>, view: PageView): Running {
  const job = rangeTaskResponseJob(range, view, pool);
  let credit = PORTIONS_AHEAD;
  // Memory for sorting is told of in portions too, so that a range waits for room before it takes more.
  let toldSortBytes = 0;
  const go: Running['go'] = () => {
    const startMs = performance.now();
    while (!job.step(STEP_UNITS)) {
      if (job.heldBytes - toldSortBytes < CHUNK_BYTES) {
        if (performance.now() - startMs > TURN_MS) return undefined;
        continue;
      }
      credit--;
      toldSortBytes = job.sortBytes;
      tell({ id, pieces: job.builder.takeComplete(), sortBytes: toldSortBytes });
      return undefined;
    }
    const { builder, count, more, cut } = job.result();
    return { pieces: builder.finish(), end: { count, more, cut } };
  };
  return { id, view, job, isReady: () => credit > 0, go, want: () => credit++ };
}

/** All at once: a stretch is short. */
function readHistory({ id, history }: Extract<ToReader, { history: unknown }>, view: PageView): Running {
  const state = packedState(view, []);
  const go: Running['go'] = () => {
    const { fields, facts, nextRev } = encodeHistory(state, history);
    return { pieces: [fields, new Uint8Array(facts.buffer)], end: { nextRev } };
  };
  return { id, view, job: { close() {} }, isReady: () => true, go, want: () => {} };
}

function doTask({ id, task, layers }: Extract<ToReader, { task: unknown }>, view: PageView): Running {
  const job = taskJob(task, view, layers, new NodeFileSystem());
  const go: Running['go'] = () => {
    const startMs = performance.now();
    while (!job.step(STEP_UNITS)) if (performance.now() - startMs > TURN_MS) return undefined;
    return { pieces: [], end: { answer: job.result() } };
  };
  return { id, view, job, isReady: () => true, go, want: () => {} };
}

/** Sends the pieces in portions, no more of them than are wanted. */
function makeSnapshot({ id, snapshot, layers }: Extract<ToReader, { snapshot: unknown }>, view: PageView): Running {
  const job = new SnapshotStreamJob(packedState(view, layers), snapshot, CHUNK_BYTES);
  let credit = PORTIONS_AHEAD;
  const go: Running['go'] = () => {
    const startMs = performance.now();
    while (!job.step(STEP_UNITS)) {
      if (job.hasChunk) {
        credit--;
        tell({ id, pieces: job.take(), snapshotBytes: job.sizeBytes });
        return undefined;
      }
      if (performance.now() - startMs > TURN_MS) return undefined;
    }
    return { pieces: job.take(), snapshotBytes: job.sizeBytes, end: { answer: job.result() } };
  };
  return { id, view, job, isReady: () => credit > 0, go, want: () => credit++ };
}

function runningOf(message: ReadOrder, view: PageView): Running {
  if ('range' in message) return readRange(message, view);
  if ('snapshot' in message) return makeSnapshot(message, view);
  return 'history' in message ? readHistory(message, view) : doTask(message, view);
}

function begin(message: ReadOrder): void {
  try {
    const view = new PageView(message.pages, cache);
    running.set(message.id, runningOf(message, view));
  } catch (error) {
    tell({ id: message.id, pieces: [], end: { error: messageOf(error) } });
  }
}

parentPort?.on('message', (message: ToReader) => {
  for (const buffer of message.spare ?? []) pool.give(buffer);
  tidyLater();
  if ('pages' in message) begin(message);
  else {
    const one = running.get(message.id);
    if (message.isWanted) one?.want();
    else if (one !== undefined) end(one, { pieces: [], end: { isGivenUp: true } });
  }
  schedule();
});
// oxlint-disable-next-line unicorn/require-post-message-target-origin
parentPort?.postMessage(READY);
