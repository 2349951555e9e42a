/** Under `ulimit -v`, V8 and LMDB abort the process when a reservation fails. The server must avoid that. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { describe, expect, onTestFailed, onTestFinished, test } from 'vitest';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { addUser, call, putManyKeys, readManyKeys } from '../../support/late-features.ts';
import { lacks, program } from '../../support/needs.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import type { ServerProcess } from '../../support/server-process.ts';

const MIB = 1024 ** 2;

withBundleForFile();

/** A server with enough keys for reader threads, whose address space can grow by `freeMib` at most. */
async function limitedServer(freeMib: number, readers = 1): Promise<ServerProcess> {
  const server = await startQuorate({ flags: [`--reader-threads=${readers}`] });
  onTestFailed(() => console.error(server.logTail()));
  onTestFinished(() => server.stop());
  // The limit comes first, because the first flush of the keys starts a reader thread.
  limit(server, freeMib);
  await putManyKeys(server.clientUrl);
  return server;
}

function limit({ pid }: ServerProcess, freeMib: number): void {
  const usedKb = Number(/^VmSize:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]);
  execFileSync('prlimit', [`--pid=${pid}`, `--as=${usedKb * 1024 + freeMib * MIB}:`]);
}

describe.skipIf(lacks(program('prlimit')))('with a low address space limit (ulimit -v)', () => {
  test('reader and password threads still start with 1200 MiB to spare', async () => {
    const server = await limitedServer(1200);
    await readManyKeys(server.clientUrl);
    await addUser(server.clientUrl);
    expect(server.logTail()).not.toContain('no thread can read');
  });

  test('with 700 MiB to spare, reads fall back to the main thread, and password hashing and defragmentation still work', async () => {
    const server = await limitedServer(700);
    await readManyKeys(server.clientUrl);
    expect(server.logTail()).toContain('raise the limit');
    await addUser(server.clientUrl);
    await call(server.clientUrl, 'maintenance/defragment');
    await readManyKeys(server.clientUrl);
  });

  test('several reader threads that start together do not exceed the limit', async () => {
    const server = await limitedServer(1200, 4);
    await Promise.all(Array.from({ length: 8 }, () => readManyKeys(server.clientUrl)));
    await expect(call(server.clientUrl, 'maintenance/status')).resolves.toHaveProperty('version');
  });

  test.each([100, 300])(
    'with %i MiB to spare, UserAdd fails with "cannot start a worker thread", and works once the limit is raised',
    async (freeMib) => {
      const server = await limitedServer(freeMib);
      await expect(addUser(server.clientUrl)).rejects.toThrow('cannot start a worker thread');
      limit(server, 600);
      await addUser(server.clientUrl);
    },
  );
});
