/** Data whose revision etcdutl has raised beyond what a number holds. */
import { hash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { EMPTY } from '#core/base/bytes.ts';
import { encodeKeyValue } from '#core/mvcc/key-value.ts';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import { DatabaseWriter } from '#adapters/storage/bbolt/database-writer.ts';
import { startQuorate } from '../../../support/quorate-process.ts';
import { runQuorate, type CommandResult } from '../../../support/run-subcommand.ts';
import { tempDir } from '../../../support/temp-dir.ts';

const TOO_LARGE = 2n ** 53n + 1n;
const REFUSAL = `revision ${TOO_LARGE}, above quorate's limit of 9007199254740991`;

let dir: string;
let dataDir: string;

beforeEach(() => {
  dir = tempDir('revision-limit-');
  dataDir = join(dir, 'data');
});

function snapshotAt(revision: bigint, value: Uint8Array = EMPTY): string {
  const file = new NodeFileSystem().open(join(dir, 'db'), 'create');
  const writer = new DatabaseWriter(file);
  writer.beginBucket('key');
  writer.add(Buffer.from(`${revision.toString(16).padStart(16, '0')}5f${'0'.repeat(16)}`, 'hex'), value);
  writer.endBucket();
  writer.beginBucket('meta');
  writer.endBucket();
  writer.finish();
  file.close();
  return join(dir, 'db');
}

function restore(file: string, ...flags: readonly string[]): Promise<CommandResult> {
  return runQuorate('snapshot', 'restore', file, '--skip-hash-check', '--data-dir', dataDir, ...flags);
}

function memberFiles(): Record<string, string> {
  const files = readdirSync(join(dataDir, 'member'), { recursive: true, withFileTypes: true }).filter((each) =>
    each.isFile(),
  );
  return Object.fromEntries(
    files.map(({ parentPath, name }) => [name, hash('sha1', readFileSync(join(parentPath, name)))]),
  );
}

test("a start names the limit, and leaves etcd's files unchanged", async () => {
  await restore(snapshotAt(TOO_LARGE));
  const before = memberFiles();
  const refusal = await startQuorate({ dataDir }).then((server) => server.stop(), String);
  expect(refusal).toContain(REFUSAL);
  expect(refusal).not.toContain('damaged');
  expect(memberFiles()).toEqual(before);
});

test('a large revision that contradicts its value is still damage', async () => {
  await restore(snapshotAt(TOO_LARGE, encodeKeyValue(Uint8Array.of(1), 1, 1, 1, EMPTY, 0n)));
  await expect(startQuorate({ dataDir })).rejects.toThrow('is damaged');
});

test('snapshot status names the limit', async () => {
  expect((await runQuorate('snapshot', 'status', snapshotAt(TOO_LARGE))).error).toContain(REFUSAL);
});

test.each([2n ** 53n - 3n, TOO_LARGE])('a restore refuses to raise the revision by %d', async (bump) => {
  const { exitCode, error } = await restore(snapshotAt(2n), `--bump-revision=${bump}`, '--mark-compacted');
  expect(exitCode).not.toBe(0);
  expect(error).toContain('2^53');
  expect(readdirSync(dir, { recursive: true })).not.toContain(join('data', 'member'));
});
