import { expect, test } from 'vitest';
import { cgroupMemory, socketMemoryReader } from '#adapters/platform/memory-limit.ts';

const V1_MOUNT = (root: string): string => `40 36 0:36 ${root} /cg/memory rw,relatime - cgroup cgroup rw,memory\n`;
const V2_MOUNT = '46 36 0:42 / /cg rw,relatime shared:4 - cgroup2 cgroup2 rw\n';
const V1_UNLIMITED = '9223372036854771712\n';

function memoryOf(groups: string, mounts: string, files: Record<string, string>): ReturnType<typeof cgroupMemory> {
  const all: Record<string, string> = { '/proc/self/cgroup': groups, '/proc/self/mountinfo': mounts, ...files };
  return cgroupMemory((path) => all[path]);
}

test.each(['memory.max', 'memory.high'])('%s of a parent cgroup limits the process', (file) => {
  const files = {
    '/cg/a.slice/b.service/memory.max': 'max\n',
    '/cg/a.slice/b.service/memory.current': '100\n',
    [`/cg/a.slice/${file}`]: '5000\n',
  };
  expect(memoryOf('0::/a.slice/b.service\n', V2_MOUNT, files)).toEqual({ limitBytes: 5000, usedBytes: 100 });
});

test('a container with a cgroup namespace reads the root of the mount', () => {
  expect(memoryOf('0::/\n', V2_MOUNT, { '/cg/memory.max': '7000\n' }).limitBytes).toBe(7000);
});

test('the cgroup v1 soft limit is ignored, and v1 takes precedence over a unified hierarchy beside it', () => {
  const files = {
    '/cg/memory/a/memory.soft_limit_in_bytes': '1000\n',
    '/cg/memory/a/memory.limit_in_bytes': V1_UNLIMITED,
    '/cg/memory/a/memory.usage_in_bytes': '100\n',
    '/cg/memory/memory.limit_in_bytes': '9000\n',
  };
  expect(memoryOf('4:memory:/a\n0::/\n', V1_MOUNT('/') + V2_MOUNT, files)).toEqual({
    limitBytes: 9000,
    usedBytes: 100,
  });
});

test('a cgroup v1 container is limited by a parent that it cannot see', () => {
  const files = {
    '/cg/memory/memory.limit_in_bytes': V1_UNLIMITED,
    '/cg/memory/memory.stat': 'cache 1\nhierarchical_memory_limit 6000\n',
  };
  expect(memoryOf('4:memory:/pod/c\n', V1_MOUNT('/pod/c'), files).limitBytes).toBe(6000);
});

test('a later mount of another cgroup is ignored, and one at the same path hides the earlier', () => {
  const kubelet = '50 40 0:36 /kubelet /cg/memory/kubelet rw,relatime - cgroup cgroup rw,memory\n';
  const files = {
    '/cg/memory/memory.limit_in_bytes': '9000\n',
    '/cg/memory/a/memory.limit_in_bytes': '4000\n',
    '/cg/memory/kubelet/memory.limit_in_bytes': '1000\n',
  };
  expect(memoryOf('4:memory:/a\n', V1_MOUNT('/') + kubelet, files).limitBytes).toBe(4000);
  expect(memoryOf('4:memory:/a\n', V1_MOUNT('/') + V1_MOUNT('/a'), files).limitBytes).toBe(9000);
});

test('there is no limit without cgroups', () => {
  expect(cgroupMemory(() => undefined)).toEqual({ limitBytes: Infinity, usedBytes: undefined });
});

test.each([
  ['0::/a\n', V2_MOUNT, { '/cg/a/memory.stat': 'anon 7\nsock_throttled 1\nsock 4096\nshmem 0\n' }, 4096],
  ['4:memory:/a\n', V1_MOUNT('/'), { '/cg/memory/a/memory.kmem.tcp.usage_in_bytes': '8192\n' }, 8192],
  ['0::/a\n', V2_MOUNT, {}, 0],
])('the socket buffers of the cgroup %j are read', (groups, mounts, files, bytes) => {
  const all: Record<string, string> = { '/proc/self/cgroup': groups, '/proc/self/mountinfo': mounts, ...files };
  expect(socketMemoryReader((path) => all[path])()).toBe(bytes);
});
