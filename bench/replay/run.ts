/** One replay in a process of its own. main.ts bundles this file with each source tree, and runs it. */
import { once } from 'node:events';
import { closeSync, copyFileSync, fsyncSync, mkdirSync, openSync, readFileSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { GCProfiler, getHeapStatistics, setFlagsFromString } from 'node:v8';
import { readEntries, writeEntries } from './log-file.ts';
import { LogGenerator, type LogSettings } from './log.ts';
import { Replayer } from './replayer.ts';

/**
 * The length of the warm-up, and of the measurement. A compaction deletes what was written two periods earlier, so after
 * the warm-up a process is in the state of one that has run for long.
 */
const PERIODS = 2;
/** A run waits for main.ts before each slice of this many entries. */
const SLICE_ENTRIES = 500;

export interface Task {
  /** `record` fills the directory with a database and the entries that follow. The others replay them on a copy. */
  readonly kind: 'record' | 'time' | 'count';
  readonly directory: string;
  readonly settings: LogSettings;
}

/** Microseconds of CPU time per entry. */
export interface Times {
  readonly process: number;
  readonly mainThread: number;
}

export interface Counts {
  readonly entries: number;
  /** Bytes allocated per payload byte, in V8's heap and in array buffers. */
  readonly heap: number;
  readonly buffers: number;
  /** Bytes written to the database file per payload byte. null on systems other than Linux. */
  readonly written: number | null;
  readonly stateHash: number;
}

async function record({ directory, settings }: Task): Promise<object> {
  const log = new LogGenerator(settings);
  const replayer = new Replayer(join(directory, 'base.mdb'));
  await replayer.replay(log.preload());
  await replayer.replay(log.period());
  await replayer.replay(log.period());
  replayer.close();
  for (const name of ['warm-up.log', 'measured.log']) {
    writeEntries(join(directory, name), Array.from({ length: PERIODS }, () => log.period()).flat());
  }
  return {};
}

async function time(replayer: Replayer, entries: readonly Uint8Array[]): Promise<Times> {
  const [all, main] = [process.cpuUsage(), process.threadCpuUsage()];
  await replayInSlices(replayer, entries);
  const perEntry = ({ user, system }: NodeJS.CpuUsage): number => (user + system) / entries.length;
  return { process: perEntry(process.cpuUsage(all)), mainThread: perEntry(process.threadCpuUsage(main)) };
}

async function replayInSlices(replayer: Replayer, entries: readonly Uint8Array[]): Promise<void> {
  for (let at = 0; at < entries.length; at += SLICE_ENTRIES) {
    // Without a parent, as under a profiler, the run does not pause.
    if (process.send !== undefined) {
      process.send('paused');
      await once(process, 'message');
    }
    await replayer.apply(entries.slice(at, at + SLICE_ENTRIES));
  }
  await replayer.replay([]);
}

/** What was allocated is what the collections have freed, plus the growth. */
async function count(replayer: Replayer, entries: readonly Uint8Array[]): Promise<Counts> {
  const profiler = new GCProfiler();
  const [before, payloadBefore] = [getHeapStatistics(), replayer.payloadBytes];
  const writtenBefore = writtenBytes();
  profiler.start();
  await replayer.replay(entries);
  const after = getHeapStatistics();
  let heap = after.used_heap_size - before.used_heap_size;
  let buffers = after.external_memory - before.external_memory;
  for (const { beforeGC, afterGC } of profiler.stop().statistics) {
    heap += beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize;
    buffers += beforeGC.heapStatistics.externalMemory - afterGC.heapStatistics.externalMemory;
  }
  const payload = replayer.payloadBytes - payloadBefore;
  const written = (writtenBytes() - writtenBefore) / payload;
  return {
    entries: entries.length,
    written,
    heap: heap / payload,
    buffers: buffers / payload,
    stateHash: replayer.stateHash(),
  };
}

function writtenBytes(): number {
  return process.platform === 'linux' ? Number(/wchar: (\d+)/.exec(readFileSync('/proc/self/io', 'utf8'))?.[1]) : NaN;
}

async function replay({ kind, directory }: Task): Promise<object> {
  const path = join(directory, `copy-${process.pid}`, 'data.mdb');
  mkdirSync(dirname(path));
  copyFileSync(join(directory, 'base.mdb'), path);
  // A member's file is clean, too. Otherwise the kernel would write the copy during the measurement.
  const fd = openSync(path, 'r');
  fsyncSync(fd);
  closeSync(fd);
  const entries = readEntries(join(directory, 'measured.log'));
  const replayer = new Replayer(path);
  try {
    await replayInSlices(replayer, readEntries(join(directory, 'warm-up.log')));
    return await (kind === 'time' ? time : count)(replayer, entries);
  } finally {
    replayer.close();
    rmSync(dirname(path), { recursive: true });
  }
}

// As in src/entry/launch.ts.
setFlagsFromString('--page-promotion-threshold=50');
setFlagsFromString('--heap-growing-percent=300');

const task = JSON.parse(process.argv[2] ?? '') as Task;
console.log(JSON.stringify(await (task.kind === 'record' ? record : replay)(task)));
