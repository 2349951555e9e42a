/** Operating system statistics: Linux's /proc, and allocated disk blocks. */
import { readdirSync, readFileSync } from 'node:fs';
import { readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';

/** RssAnon. */
export async function anonymousBytes(pid: number): Promise<number> {
  const status = await readFile(`/proc/${pid}/status`, 'latin1');
  const kib = /^RssAnon:\s+(\d+) kB$/m.exec(status)?.[1];
  if (kib === undefined) throw new Error(`/proc/${pid}/status has no RssAnon`);
  return Number(kib) * 1024;
}

/** `write_bytes`: the page cache that a process has dirtied. It overcounts several times on kernels with large folios. */
export async function writtenBytes(pid: number): Promise<number> {
  return Number(/^write_bytes: (\d+)$/m.exec(await readFile(`/proc/${pid}/io`, 'latin1'))?.[1] ?? 0);
}

const CLOCK_TICKS_PER_SECOND = 100;

/** User and system time of all threads of a process. */
export async function cpuSeconds(pid: number): Promise<number> {
  return cpuSecondsOf(await readFile(`/proc/${pid}/stat`, 'latin1'));
}

/** Minor page faults of all threads. */
export async function pageFaults(pid: number): Promise<number> {
  return Number(fieldsOf(await readFile(`/proc/${pid}/stat`, 'latin1'))[7]);
}

/** The CPU time of all live threads from the scheduler, which is exact. cpuSeconds() counts in steps of 10 ms. */
export function scheduledMs(pid: number): number {
  const tasks = `/proc/${pid}/task`;
  const nanoseconds = (task: string): number =>
    Number.parseInt(readFileSync(join(tasks, task, 'schedstat'), 'latin1'), 10);
  return readdirSync(tasks).reduce((sum, task) => sum + nanoseconds(task), 0) / 1e6;
}

export interface CpuSeconds {
  readonly all: number;
  /** The part of it that was spent in the kernel. */
  readonly system: number;
}

/** The CPU time of the first thread, which runs Node's event loop. */
export async function mainThreadSeconds(pid: number): Promise<CpuSeconds> {
  return timesOf(await readFile(`/proc/${pid}/task/${pid}/stat`, 'latin1'));
}

/** From the content of a process's file `stat`. */
export function cpuSecondsOf(stat: string): number {
  return timesOf(stat).all;
}

/** From the third field on. The command name before it, in parentheses, may hold spaces. */
function fieldsOf(stat: string): string[] {
  return stat.slice(stat.lastIndexOf(')') + 2).split(' ');
}

function timesOf(stat: string): CpuSeconds {
  const fields = fieldsOf(stat);
  const [user, system] = [Number(fields[11]), Number(fields[12])];
  return { all: (user + system) / CLOCK_TICKS_PER_SECOND, system: system / CLOCK_TICKS_PER_SECOND };
}

const BLOCK_BYTES = 512;

export async function filesBelow(dir: string): Promise<string[]> {
  const entries = await readdir(dir, { recursive: true, withFileTypes: true });
  return entries.filter((entry) => entry.isFile()).map((entry) => join(entry.parentPath, entry.name));
}

/** What the files below `dir` take up on disk, preallocated space included, holes not. */
export async function diskBytes(dir: string): Promise<number> {
  const sizes = (await filesBelow(dir)).map((file) => stat(file));
  return (await Promise.all(sizes)).reduce((sum, { blocks }) => sum + blocks * BLOCK_BYTES, 0);
}
