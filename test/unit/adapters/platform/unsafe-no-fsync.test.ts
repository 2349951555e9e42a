import fs from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { File } from '#core/ports/file-system.ts';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import { lacks, LINUX } from '../../../support/needs.ts';
import { tempDir } from '../../../support/temp-dir.ts';

function isSynchronous(fd: number): boolean {
  const [, flags = ''] = /flags:\s+(\d+)/.exec(fs.readFileSync(`/proc/self/fdinfo/${fd}`, 'utf8')) ?? [];
  return (Number.parseInt(flags, 8) & fs.constants.O_DSYNC) !== 0;
}

test.skipIf(lacks(LINUX)).each([false, true])(
  'an append syncs unless unsafeNoFsync is set: %s',
  async (unsafeNoFsync) => {
    const dir = tempDir('quorate-no-fsync-');
    const [write, sync] = [vi.spyOn(fs, 'write'), vi.spyOn(fs, 'fdatasync')];
    onTestFinished(() => {
      vi.restoreAllMocks();
    });
    const files = new NodeFileSystem({ unsafeNoFsync });
    const created = await new Promise<File>((resolve) =>
      files.createAsync(join(dir, 'a'), 1, (_, file) => resolve(file!)),
    );
    for (const file of [created, files.open(join(dir, 'b'), 'create')]) {
      const bytes = Uint8Array.of(1);
      await new Promise((resolve) => file.writeDurableAsync(bytes, 0, resolve));
      const [fd] = write.mock.calls.find((call: readonly unknown[]) => call[1] === bytes)!;
      expect(isSynchronous(fd) || sync.mock.calls.some(([synced]) => synced === fd)).toBe(!unsafeNoFsync);
      file.close();
    }
  },
);
