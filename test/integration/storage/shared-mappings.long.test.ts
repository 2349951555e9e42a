/** File systems that may lack shared mappings, imitated by a preloaded library. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { lacks, LINUX, program } from '../../support/needs.ts';
import { startQuorate } from '../../support/quorate-process.ts';

const SOURCE = `#include <errno.h>
#include <linux/magic.h>
#include <linux/mman.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>
int statfs64(const char *path, long *type) {
  int result = syscall(SYS_statfs, path, type);
  *type = V9FS_MAGIC;
  return result;
}
long mmap64(void *hint, size_t count, int access, int flags, int fd, long at) {
  if (fd < 0 || !(flags & MAP_SHARED) || !getenv("NO_MAPPINGS")) return syscall(SYS_mmap, hint, count, access, flags, fd, at);
  errno = ENODEV;
  return -1;
}`;

test.skipIf(lacks(LINUX, program('cc')))(
  'a member on 9p serves with mappings, and names its file without',
  async () => {
    const dir = mkdtempSync(join(tmpdir(), 'mappings-'));
    onTestFinished(() => rmSync(dir, { recursive: true }));
    const [LD_PRELOAD, dataDir] = [join(dir, '9p.so'), join(dir, 'data')];
    execFileSync('cc', ['-std=gnu23', '-shared', '-fPIC', '-o', LD_PRELOAD, '-xc', '-'], { input: SOURCE });
    for (const state of ['new', 'used']) {
      await expect(startQuorate({ dataDir, env: { LD_PRELOAD, NO_MAPPINGS: '1' } }), state).rejects.toThrow(
        /data\/member\/snap\/\S+: LMDB cannot map it.*9p/,
      );
      await (await startQuorate({ dataDir, env: { LD_PRELOAD } })).stop();
    }
  },
);
