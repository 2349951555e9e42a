/** Describes the machine, on which the figures also depend. */
import {
  closeSync,
  existsSync,
  fdatasyncSync,
  mkdirSync,
  openSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
  writeSync,
} from 'node:fs';
import { cpus, loadavg, release, totalmem } from 'node:os';
import { basename, join, resolve } from 'node:path';
import { deviceNumbers } from './servers/device.ts';
import { median } from './statistics.ts';

export interface Machine {
  readonly cpuModel: string;
  readonly cores: number;
  readonly memoryGB: number;
  readonly kernel: string;
  /** The file system of the data directories. */
  readonly fileSystem: string;
  /** The median time to append and sync 4 kB on that file system. */
  readonly fdatasyncMicros: number;
  readonly node: string;
  /** The one-minute load average before the benchmark. Above 0, other processes were running. */
  readonly loadAverageBefore: number;
}

export function describeMachine(dir: string): Machine {
  const processors = cpus();
  return {
    cpuModel: processors[0]?.model ?? 'unknown',
    cores: processors.length,
    memoryGB: Math.round(totalmem() / 2 ** 30),
    kernel: release(),
    fileSystem: fileSystemOf(dir, readFileSync('/proc/self/mounts', 'utf8')) + journalNote(dir),
    fdatasyncMicros: Math.round(fdatasyncMicros(dir)),
    node: process.version,
    loadAverageBefore: Math.round((loadavg()[0] ?? 0) * 100) / 100,
  };
}

/** The type of the file system that holds `dir`, by the table of mounts. */
export function fileSystemOf(dir: string, mounts: string): string {
  const path = resolve(dir);
  let best = { point: '', type: 'unknown' };
  for (const line of mounts.split('\n')) {
    const [, point, type] = line.split(' ');
    if (point === undefined || type === undefined || point.length < best.point.length) continue;
    if (point === '/' || path === point || path.startsWith(`${point}/`)) best = { point, type };
  }
  return best.type;
}

/** ext4's journal changes what a sync writes, and some virtual machines turn it off. Empty for other file systems. */
function journalNote(dir: string): string {
  const device = join('/sys/dev/block', deviceNumbers(statSync(dir).dev));
  if (!existsSync(device)) return '';
  const task = join('/sys/fs/ext4', basename(realpathSync(device)), 'journal_task');
  if (!existsSync(task)) return '';
  return readFileSync(task, 'latin1').startsWith('<none>') ? ' without a journal' : ' with a journal';
}

const SYNCS = 200;

function fdatasyncMicros(dir: string): number {
  mkdirSync(dir, { recursive: true });
  const path = join(dir, 'fdatasync-probe');
  const file = openSync(path, 'w');
  const block = Buffer.alloc(4096, 1);
  try {
    const micros = Array.from({ length: SYNCS }, () => {
      writeSync(file, block);
      const started = performance.now();
      fdatasyncSync(file);
      return (performance.now() - started) * 1000;
    });
    return median(micros);
  } finally {
    closeSync(file);
    rmSync(path);
  }
}
