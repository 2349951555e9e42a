/** File systems that lack shared mappings, imitated by a preloaded library. */
import { execFileSync } from 'node:child_process';
import { constants } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { lacks, LINUX, program } from '../../support/needs.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { tempDir } from '../../support/temp-dir.ts';

const SOURCE = `#include <errno.h>
#include <linux/mman.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>
long mmap64(void *hint, size_t count, int access, int flags, int fd, long at) {
  if (fd < 0 || !(flags & MAP_SHARED) || count < atol(getenv("REFUSED_BYTES"))) return syscall(SYS_mmap, hint, count, access, flags, fd, at);
  errno = atoi(getenv("ERRNO"));
  return -1;
}`;

// FUSE returns ENODEV, and 9p EINVAL. LMDB maps its small lock file first.
test.skipIf(lacks(LINUX, program('cc'))).each([
  ['ENODEV', 0],
  ['EINVAL', 1024 ** 2],
] as const)(
  'a member names its file if mappings fail with %s from %i bytes on, and serves once they work',
  async (errno, bytes) => {
    const dir = tempDir('mappings-');
    const [LD_PRELOAD, dataDir] = [join(dir, 'mmap.so'), join(dir, 'data')];
    execFileSync('cc', ['-std=gnu23', '-shared', '-fPIC', '-o', LD_PRELOAD, '-xc', '-'], { input: SOURCE });
    for (const state of ['new', 'used']) {
      await expect(
        startQuorate({
          dataDir,
          env: { LD_PRELOAD, ERRNO: String(constants.errno[errno]), REFUSED_BYTES: String(bytes) },
        }),
        state,
      ).rejects.toThrow(/data\/member\/snap\/\S+: .*may not support shared mappings/);
      await (await startQuorate({ dataDir })).stop();
    }
  },
);
