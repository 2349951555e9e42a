/**
 * Divides a member's memory among its consumers, and derives their limits in bytes. A new limit on memory belongs here.
 *
 * Invariants:
 * - The consumers add up to the memory. Each includes the copies that its limits imply, so all may be full at once.
 * - Clients get all that the member does not need, and nothing of the log, the write buffer or a large write.
 *   Replicating, applying and flushing therefore continue while clients wait, and that frees their memory.
 * - Every limit admits one item of any size while it is empty.
 * - A plan changes with the container's limit, so its users read a limit when they need it.
 */
import { assert } from '#core/base/assert.ts';

const MIB = 1024 ** 2;

/** Node, the heap of an idle member, the scrub, and the caches of fixed size. */
const RUNTIME_BYTES = 64 * MIB;
/** The backup's thread, and the entries and parts that it uploads. */
const BACKUP_BYTES = 40 * MIB;
const READER_THREAD_BYTES = 32 * MIB;
const STORAGE_THREAD_BYTES = 12 * MIB;
/** Each such step of memory after the first allows a reader thread. The second also allows the storage thread. */
const THREAD_STEP_BYTES = 256 * MIB;
/** More threads do not help, because the main thread has to send everything that they read. */
const READER_THREADS_MAX = 8;
/** Shares of the memory: objects and buffers that await collection, and the least that the page cache gets. */
const GARBAGE_SHARE = 1 / 8;
const PAGE_CACHE_SHARE = 1 / 16;
/** One write may take a tenth of the memory. Half of the garbage's share is for new allocations, and covers the rest. */
const LARGE_WRITE_SHARE = 1 / 16;
/** What remains is the working memory. With less than this, a member cannot pass on requests of the usual size. */
const WORKING_BYTES_MIN = 40 * MIB;

/** A lease on the leader: its object, its ID, its entries in a map and two heaps, and the copies while those grow. */
export const LEASE_BYTES = 256;
/** A new leader restarts all leases in one step. */
const LEASES_MAX = 1_000_000;

/**
 * A row is in the active layer or the frozen one, and a commit copies the latter into instructions and into pages.
 * A defragmentation suspends commits, and uses their share for its batches.
 */
const WRITE_BUFFER_COPIES = 4;

export const CONSUMERS = [
  'runtime',
  'garbage',
  'threads',
  'backup',
  'write-buffer',
  'raft-log',
  'large-write',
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
  /** As they were at the member's start. */
  readonly initialFacts: MemoryFacts;
  readonly availableBytes: number;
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
  /** For building a database from a snapshot. Nothing applies meanwhile, so the write buffer's memory is free. */
  readonly importBytes: number;
  /** Otherwise the main thread builds that database. */
  readonly hasImportThread: boolean;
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
  /** What the values of one write may take on every member, however much the clients hold. */
  readonly writeBytesMax: number;
  /** Beyond this many leases, grants are refused. Every member holds all leases, in up to half of the pool. */
  readonly leasesMax: number;
  /** `clients` and `pending-writes` together, which lend to each other: see MemoryPool. */
  readonly poolBytes: number;
}

type Threads = Pick<MemoryPlan, 'readerThreads' | 'blockPoolBytes' | 'hasStorageThread'>;

export function planMemory(facts: MemoryFacts): MemoryPlan {
  return divide(facts.availableBytes, planThreads(facts), facts);
}

/** Changes the plan in place. A member keeps its storage thread, and never has more reader threads than at its start. */
export function resizePlan(plan: MemoryPlan, availableBytes: number): void {
  const { initialFacts: facts, hasStorageThread } = plan;
  const threads = planThreads({ ...facts, availableBytes: Math.min(availableBytes, facts.availableBytes) });
  Object.assign(plan, divide(availableBytes, { ...threads, hasStorageThread }, facts));
}

function planThreads({ availableBytes, cpus, readerThreads }: MemoryFacts): Threads {
  const threadsMax = Math.max(0, Math.min(cpus - 1, Math.floor(availableBytes / THREAD_STEP_BYTES) - 1));
  const readers = readerThreads ?? Math.min(threadsMax, READER_THREADS_MAX);
  const hasStorageThread = threadsMax > 0 && readers > 0;
  const blockPoolBytes = readers === 0 ? 0 : share(availableBytes, 1 / 32, 64);
  return { readerThreads: readers, blockPoolBytes, hasStorageThread };
}

function share(bytes: number, fraction: number, maxMib = Infinity): number {
  return Math.floor(Math.min(bytes * fraction, maxMib * MIB));
}

function divide(
  availableBytes: number,
  { readerThreads, blockPoolBytes, hasStorageThread }: Threads,
  initialFacts: MemoryFacts,
): MemoryPlan {
  const backup = initialFacts.hasBackup === true ? BACKUP_BYTES : 0;
  const threads = readerThreads * READER_THREAD_BYTES + blockPoolBytes + (hasStorageThread ? STORAGE_THREAD_BYTES : 0);
  const fixedBytes = RUNTIME_BYTES + threads + backup;
  const usableShare = 1 - GARBAGE_SHARE - PAGE_CACHE_SHARE - LARGE_WRITE_SHARE;
  const totalBytes = Math.max(availableBytes, Math.ceil((fixedBytes + WORKING_BYTES_MIN) / usableShare));
  const workingBytes = share(totalBytes, usableShare) - fixedBytes;

  const writeBufferBytes = share(workingBytes, 1 / 32, 96);
  const retainedLogBytes = share(workingBytes, 1 / 32, 16);
  const reserved = {
    runtime: RUNTIME_BYTES,
    garbage: share(totalBytes, GARBAGE_SHARE),
    threads,
    backup,
    'write-buffer': WRITE_BUFFER_COPIES * writeBufferBytes,
    // An entry stays until it is flushed, so the log holds both layers of the buffer. As much again may wait for them.
    'raft-log': retainedLogBytes + 4 * writeBufferBytes,
    'large-write': share(totalBytes, LARGE_WRITE_SHARE),
    'watch-index': share(workingBytes, 1 / 64, 8),
    'page-cache': share(totalBytes, PAGE_CACHE_SHARE),
  };
  const poolBytes = Object.values(reserved).reduce((rest, bytes) => rest - bytes, totalBytes);
  assert(poolBytes > workingBytes / 2, 'the memory plan leaves too little to clients', reserved);
  // The pool counts a pending write twice, so it holds back clients before this limit does.
  const pendingWritesBytes = share(poolBytes, 1 / 2, 512);
  return {
    initialFacts,
    availableBytes,
    totalBytes,
    consumers: { ...reserved, 'pending-writes': pendingWritesBytes, clients: poolBytes - pendingWritesBytes },
    readerThreads,
    blockPoolBytes,
    hasStorageThread,
    writeBufferBytes,
    snapshotPinBytes: share(writeBufferBytes, 1 / 4),
    importBytes: reserved['write-buffer'],
    hasImportThread: availableBytes >= 2 * THREAD_STEP_BYTES,
    backupBufferBytes: share(workingBytes, 1 / 64, 32),
    retainedLogBytes,
    inflightBytes: share(workingBytes, 1 / 32, 32),
    pendingWritesBytes,
    watchBacklogBytes: share(workingBytes, 1 / 16, 256),
    writeBytesMax: reserved['large-write'] + share(reserved.garbage, 1 / 2),
    leasesMax: Math.min(share(poolBytes, 1 / 2 / LEASE_BYTES), LEASES_MAX),
    poolBytes,
  };
}

/** Every limit at its maximum. For tests that do not model memory. */
export const AMPLE_MEMORY: MemoryPlan = planMemory({ availableBytes: 1024 ** 4, cpus: 2 });
