import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { File } from '#core/ports/file-system.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { NodeClock } from '#adapters/platform/node-clock.ts';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import { createWal } from '#adapters/storage/wal/open.ts';
import { SegmentFile } from '#adapters/storage/wal/segment-file.ts';

test.for([
  [[1, 0], true],
  [[0, 0], false],
  [[2, 1], false],
  [[1, undefined], false],
] as const)('the link counts %j prove a deletion: %s', ([counts, isProof]) => {
  const left: (number | undefined)[] = [...counts];
  const file: Pick<File, 'linksAsync'> = { linksAsync: (done) => done(left.shift()) };
  const segment = new SegmentFile(file as File, 0, 0, { clock: new NodeClock() });
  const verdicts: boolean[] = [];
  while (left.length > 0) segment.checkDeleted((isDeleted) => verdicts.push(isDeleted));
  expect(verdicts).toEqual([false, isProof]);
});

test.for(['directory', 'segments'])('a full segment neither hides the deletion of the %s nor fails', async (what) => {
  const dir = mkdtempSync(join(tmpdir(), 'deleted-wal-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  const options = { fs: new NodeFileSystem(), dir, clock: new NodeClock(), logger: silentLogger, segmentBytes: 500 };
  const wal = createWal(options, { nodeID: 1n, clusterID: 1n });
  const isDeleted = (): Promise<boolean> => new Promise((resolve) => wal.checkDeleted(resolve));
  expect(await isDeleted()).toBe(false);
  rmSync(what === 'directory' ? dir : join(dir, readdirSync(dir)[0]!), { recursive: true });
  for (let index = 1; index <= 3; index++) {
    const entries = [{ term: 1, index, data: new Uint8Array(500) }];
    expect(await new Promise((resolve) => wal.append(undefined, entries, 'sync', resolve))).toBeUndefined();
  }
  expect(await isDeleted()).toBe(true);
  await new Promise((resolve) => wal.close(resolve));
});
