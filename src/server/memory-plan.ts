/**
 * Divides a member's memory among its consumers, and derives their limits in bytes. A new limit on memory belongs here.
 *
 * Invariants:
 * - The consumers add up to the memory. Each includes the copies that its limits imply, so all may be full at once.
 * - Clients cannot take the memory of the log or the write buffer. Replicating, applying and flushing therefore
 *   continue while clients wait, and that frees the memory for which they wait.
 * - Every limit admits one item of any size while it is empty.
 */
import { assert } from '#core/base/assert.ts';

const MIB = 1024 ** 2;

/** Node, the heap of an idle member, the scrub, and the caches of fixed size. */
const RUNTIME_BYTES = 64 * MIB;
/** The backup's thread, and the entries and parts that it uploads. */
const BACKUP_BYTES = 40 * MIB;
const READER_THREAD_BYTES = 40 * MIB;
const STORAGE_THREAD_BYTES = 16 * MIB;
/** Each such step of memory after the first allows a reader thread. The second also allows the storage thread. */
const THREAD_STEP_BYTES = 256 * MIB;
/** More threads do not help, because the main thread has to send everything that they read. */
const READER_THREADS_MAX = 8;
/** Shares of the memory: objects and buffers that await collection, and the least that the page cache gets. */
const GARBAGE_SHARE = 1 / 8;
const PAGE_CACHE_SHARE = 1 / 12;
/** What remains is the working memory. With less than this, a member cannot pass on requests of the usual size. */
const WORKING_BYTES_MIN = 48 * MIB;

/** A row is in the active layer or the frozen one, and a commit copies the latter into instructions and into pages. */
const WRITE_BUFFER_COPIES = 4;
/** Lease revocations and other urgent writes may exceed the limit on pending writes by this factor. */
export const URGENT_WRITES_FACTOR = 1.25;

export const CONSUMERS = [
  'runtime',
  'garbage',
  'threads',
  'backup',
  'write-buffer',
  'raft-log',
  'pending-writes',
  'watch-index',
  'clients',
  'page-cache',
] as const;

export type Consumer = (typeof CONSUMERS)[number];

export interface MemoryFacts {
  /** The container's limit, or the machine's memory. */
  readonly availableBytes: number;
  readonly cpus: number;
  /** --reader-threads. Default: as many as the CPUs and the memory allow. */
  readonly readerThreads?: number | undefined;
  readonly hasBackup?: boolean | undefined;
}

export interface MemoryPlan {
  /** The sum of the consumers. It exceeds the available memory only if that is too small for a member. */
  readonly totalBytes: number;
  readonly consumers: Readonly<Record<Consumer, number>>;
  readonly readerThreads: number;
  /** Blocks of sent responses that are kept for the reader threads. */
  readonly blockPoolBytes: number;
  readonly hasStorageThread: boolean;
  /** At this size of the write buffer, applying waits for the running flush. */
  readonly writeBufferBytes: number;
  /** While snapshots pin more of the write buffer than this, a client's next snapshot waits. */
  readonly snapshotPinBytes: number;
  /** Applied entries that the backup keeps for its next upload. Beyond that, it reads the WAL. */
  readonly backupBufferBytes: number;
  /** Flushed entries that stay in memory for followers that lag. */
  readonly retainedLogBytes: number;
  /** Entries that a leader has sent to one follower, and that the follower has not acknowledged. */
  readonly inflightBytes: number;
  /** Beyond this much memory in pending proposals, writes are refused. */
  readonly pendingWritesBytes: number;
  /** Beyond this many undelivered bytes in all watch streams, each stream may hold only a little. */
  readonly watchBacklogBytes: number;
  /** The budget for requests and responses in progress, while connections and watches leave enough of `clients`. */
  readonly clientBudgetBytes: number;
}

export function planMemory({ availableBytes, cpus, readerThreads, hasBackup = false }: MemoryFacts): MemoryPlan {
  const share = (bytes: number, fraction: number, maxMib = Infinity): number =>
    Math.floor(Math.min(bytes * fraction, maxMib * MIB));
  const threadsMax = Math.max(0, Math.min(cpus - 1, Math.floor(availableBytes / THREAD_STEP_BYTES) - 1));
  const readers = readerThreads ?? Math.min(threadsMax, READER_THREADS_MAX);
  const hasStorageThread = threadsMax > 0 && readers > 0;
  const blockPoolBytes = readers === 0 ? 0 : share(availableBytes, 1 / 32, 64);
  const threads = readers * READER_THREAD_BYTES + blockPoolBytes + (hasStorageThread ? STORAGE_THREAD_BYTES : 0);
  const backup = hasBackup ? BACKUP_BYTES : 0;

  const fixedBytes = RUNTIME_BYTES + threads + backup;
  const usableShare = 1 - GARBAGE_SHARE - PAGE_CACHE_SHARE;
  const totalBytes = Math.max(availableBytes, Math.ceil((fixedBytes + WORKING_BYTES_MIN) / usableShare));
  const workingBytes = share(totalBytes, usableShare) - fixedBytes;

  const writeBufferBytes = share(workingBytes, 1 / 32, 96);
  const retainedLogBytes = share(workingBytes, 1 / 32, 16);
  const pendingWritesBytes = share(workingBytes, 1 / 8, 512);
  const planned = {
    runtime: RUNTIME_BYTES,
    garbage: share(totalBytes, GARBAGE_SHARE),
    threads,
    backup,
    'write-buffer': WRITE_BUFFER_COPIES * writeBufferBytes,
    // An entry stays until it is flushed, so the log holds both layers of the buffer. As much again may wait for them.
    'raft-log': retainedLogBytes + 4 * writeBufferBytes,
    'pending-writes': share(pendingWritesBytes, URGENT_WRITES_FACTOR),
    'watch-index': share(workingBytes, 1 / 64, 8),
    clients: share(workingBytes, 35 / 64),
  };
  const restBytes = Object.values(planned).reduce((rest, bytes) => rest - bytes, totalBytes);
  assert(restBytes >= share(totalBytes, PAGE_CACHE_SHARE), 'the memory plan exceeds the memory', planned);
  return {
    totalBytes,
    consumers: { ...planned, 'page-cache': restBytes },
    readerThreads: readers,
    blockPoolBytes,
    hasStorageThread,
    writeBufferBytes,
    snapshotPinBytes: share(writeBufferBytes, 1 / 4),
    backupBufferBytes: share(workingBytes, 1 / 64, 32),
    retainedLogBytes,
    inflightBytes: share(workingBytes, 1 / 32, 32),
    pendingWritesBytes,
    watchBacklogBytes: share(workingBytes, 1 / 16, 256),
    clientBudgetBytes: share(workingBytes, 1 / 8, 256),
  };
}

/** Every limit at its maximum. For offline commands, and for tests that do not model memory. */
export const AMPLE_MEMORY: MemoryPlan = planMemory({ availableBytes: 1024 ** 4, cpus: 2 });
