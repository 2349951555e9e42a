/**
 * The memory that this process may use. Node's own functions read only the process's cgroup, so they miss a limit on a
 * systemd slice or a pod. They also take the soft limit of cgroup v1 for a limit, although it is only a reservation.
 */
import { readFileSync } from 'node:fs';
import { freemem, totalmem } from 'node:os';
import { dirname, join } from 'node:path';

const MOUNTS_FILE = '/proc/self/mountinfo';

export interface CgroupMemory {
  /** The lowest limit of the cgroup and its ancestors. Infinity if there is none. */
  readonly limitBytes: number;
  /** What the process's own cgroup uses, cached pages included. Undefined if that is not accounted. */
  readonly usedBytes: number | undefined;
}

/** Returns undefined for a file that cannot be read. */
type ReadText = (path: string) => string | undefined;

/** The container's limit, or the machine's total memory. */
export function memoryLimitBytes(): number {
  return Math.min(cgroupMemory().limitBytes, totalmem());
}

export function availableMemoryBytes(): number {
  const { limitBytes, usedBytes = process.memoryUsage.rss() } = cgroupMemory();
  return Math.max(0, Math.min(limitBytes - usedBytes, freemem()));
}

/** The resident memory that the kernel cannot evict. Without /proc, it includes the mapped pages of the database. */
export function anonymousMemoryBytes(): number {
  const kib = /^RssAnon:\s*(\d+) kB$/m.exec(readIfPossible('/proc/self/status') ?? '')?.[1];
  return kib === undefined ? process.memoryUsage.rss() : Number(kib) * 1024;
}

export function cgroupMemory(read: ReadText = readIfPossible): CgroupMemory {
  const { dirs, isV1 } = ownGroup(read);
  const [own] = dirs;
  if (own === undefined) return { limitBytes: Infinity, usedBytes: undefined };
  const bytesIn = (dir: string, file: string): number | undefined => bytesOf(read(join(dir, file)));
  const limitFiles = isV1 ? ['memory.limit_in_bytes'] : ['memory.max', 'memory.high'];
  const limits = dirs.flatMap((dir) => limitFiles.map((file) => bytesIn(dir, file)));
  // cgroup v1 also reports the limit of ancestors that a container cannot see.
  const stat = isV1 ? read(join(own, 'memory.stat')) : undefined;
  limits.push(bytesOf(/^hierarchical_memory_limit (\d+)$/m.exec(stat ?? '')?.[1]));
  return {
    limitBytes: Math.min(...limits.map((limit) => limit ?? Infinity)),
    usedBytes: bytesIn(own, isV1 ? 'memory.usage_in_bytes' : 'memory.current'),
  };
}

/** Returns a function that reads the size of the cgroup's socket buffers. cgroup v1 counts them only if it limits them. */
export function socketMemoryReader(read: ReadText = readIfPossible): () => number {
  const { dirs, isV1 } = ownGroup(read);
  const [own] = dirs;
  if (own === undefined) return () => 0;
  const path = join(own, isV1 ? 'memory.kmem.tcp.usage_in_bytes' : 'memory.stat');
  return () => bytesOf(isV1 ? read(path) : /^sock (\d+)$/m.exec(read(path) ?? '')?.[1]) ?? 0;
}

function ownGroup(read: ReadText): { dirs: string[]; isV1: boolean } {
  const groups = read('/proc/self/cgroup') ?? '';
  const v1 = /^\d+:(?:[^:\n]*,)?memory(?:,[^:\n]*)?:(.*)$/m.exec(groups)?.[1];
  const group = v1 ?? /^0::(.*)$/m.exec(groups)?.[1];
  const isV1 = v1 !== undefined;
  return { dirs: group === undefined ? [] : groupDirs(group, isV1, read), isV1 };
}

/** The directories of the cgroup and of its visible ancestors, innermost first. */
function groupDirs(group: string, isV1: boolean, read: ReadText): string[] {
  const type = isV1 ? / - cgroup \S+ (?:\S*,)?memory(?:,|$)/ : / - cgroup2 /;
  // A later mount hides an earlier one at the same path.
  const roots = new Map<string, string>();
  for (const line of (read(MOUNTS_FILE) ?? '').split('\n').filter((each) => type.test(each))) {
    const [, , , root = '/', mountPoint = ''] = line.split(' ');
    roots.set(mountPoint, root);
  }
  // Without a cgroup namespace, a container has its own cgroup mounted, but reads the host's path for it.
  const holdsGroup = (root: string): boolean => `${group}/`.startsWith(join(root, '/')) && !group.includes('/..');
  // Other cgroups may have mounts of their own, as the kubelet's have on a Kind node.
  const [mountPoint, root] = [...roots].findLast(([, each]) => holdsGroup(each)) ?? [...roots].at(-1) ?? [];
  if (mountPoint === undefined || root === undefined) return [];
  const dirs: string[] = [];
  for (let path = join('/', holdsGroup(root) ? group.slice(root.length) : ''); path !== '/'; path = dirname(path)) {
    dirs.push(join(mountPoint, path));
  }
  return [...dirs, mountPoint];
}

function bytesOf(text: string | undefined): number | undefined {
  return text !== undefined && /^\d+\s*$/.test(text) ? Number(text) : undefined;
}

/** A host can have thousands of mounts, so their list is read once. */
let mounts: string | undefined;

function readIfPossible(path: string): string | undefined {
  try {
    if (path === MOUNTS_FILE) return (mounts ??= readFileSync(path, 'utf8'));
    return readFileSync(path, 'utf8');
  } catch {
    return undefined;
  }
}
