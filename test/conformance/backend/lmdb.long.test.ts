import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Backend } from '#core/mvcc/backend.ts';
import { openDatabase } from '#adapters/storage/database/open.ts';
import { openLmdbBackend } from '#adapters/storage/lmdb/backend.ts';
import { openSmallDatabase } from '../../support/databases.ts';
import { backendConformance } from './suite.ts';
import type { BackendUnderTest } from './suite.ts';

async function create(open: (path: string) => Backend): Promise<BackendUnderTest> {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-lmdb-'));
  const path = join(dir, 'data.mdb');
  let backend = open(path);
  return {
    backend,
    reopen: () => {
      backend.close();
      backend = open(path);
      return Promise.resolve(backend);
    },
    cleanUp: () => rmSync(dir, { recursive: true }),
  };
}

backendConformance('LMDB', () => create((path) => openLmdbBackend({ path })));
backendConformance('LMDB, remapped as the file grows', () =>
  create((path) => openLmdbBackend({ path, mapSizeBytes: 64 * 1024 })),
);
backendConformance('LMDB with block storage', () => create((path) => openDatabase({ path, noSync: true })));
backendConformance('LMDB with block storage and a journal', () => create(openSmallDatabase));
