/** Kernels with pages of 64 kB, imitated by a preloaded library. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { openLmdbBackend } from '#adapters/storage/lmdb/backend.ts';
import { auditPages } from '#adapters/storage/lmdb/page-audit.ts';
import { commit, withView } from '../../conformance/backend/support.ts';
import { lacks, LINUX, program } from '../../support/needs.ts';
import { tempDir } from '../../support/temp-dir.ts';

const KERNEL_PAGE_BYTES = 65_536;
/** Only LMDB's add-on sees the other size, because Node's own mappings must match the real one. */
const SOURCE = `#define _GNU_SOURCE
#include <dlfcn.h>
#include <string.h>
#include <unistd.h>
long sysconf(int name) {
  Dl_info caller;
  if (name == _SC_PAGESIZE && dladdr(__builtin_return_address(0), &caller) && strstr(caller.dli_fname, "lmdb-linux"))
    return ${KERNEL_PAGE_BYTES};
  return ((long (*)(int))dlsym(RTLD_NEXT, "sysconf"))(name);
}`;
const BACKEND = import.meta.resolve('#adapters/storage/lmdb/backend.ts');

/** As 0.7.0 did on a kernel with this page size. The package's public API needs a process of its own. */
function createWithPackage(options: { path: string; pageSize: number }): void {
  const script = `require('lmdb').open(${JSON.stringify({ ...options, overlappingSync: false })}).openDB('rev')`;
  execFileSync(process.execPath, ['--eval', script]);
}

test.skipIf(lacks(LINUX, program('cc')))('a new database has pages of 4 kB on a kernel with larger ones', () => {
  const dir = tempDir('page-size-');
  const [LD_PRELOAD, path] = [join(dir, 'sysconf.so'), join(dir, 'data.mdb')];
  execFileSync('cc', ['-std=gnu23', '-shared', '-fPIC', '-o', LD_PRELOAD, '-xc', '-'], { input: SOURCE });
  const create = `(await import('${BACKEND}')).openLmdbBackend(${JSON.stringify({ path })}).close()`;
  execFileSync(process.execPath, ['--input-type=module', '--eval', create], { env: { ...process.env, LD_PRELOAD } });
  expect(auditPages(path).pageBytes).toBe(4096);
});

test.each([16_384, KERNEL_PAGE_BYTES])(
  'a database with pages of %i bytes opens, and keeps its rows',
  async (pageSize) => {
    const path = join(tempDir('page-size-'), 'data.mdb');
    createWithPackage({ path, pageSize });
    const rows = [10, 5000, 200_000].map((bytes) => [Buffer.from(`key ${bytes}`), Buffer.alloc(bytes, bytes)] as const);
    for (const row of rows) {
      const backend = openLmdbBackend({ path });
      await commit(backend, (batch) => batch.put('rev', ...row));
      backend.close();
    }
    const backend = openLmdbBackend({ path });
    const kept = withView(backend, (view) =>
      rows.map(([key, value]) => value.equals(view.get('rev', key) ?? Buffer.of())),
    );
    backend.close();
    expect(kept).toEqual([true, true, true]);
    expect(auditPages(path)).toMatchObject({ pageBytes: pageSize, faults: [] });
  },
);
