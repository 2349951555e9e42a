/** Crash safety: after a kill at any point, every acknowledged batch is present, and no batch is partially applied. */
import { spawn } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import { openDatabase } from '#adapters/storage/database/open.ts';
import { auditPages } from '#adapters/storage/lmdb/page-audit.ts';
import { KEPT, batchRowKey, batchRows, readIndex } from './crash-rows.ts';
import { tempDir } from '../../support/temp-dir.ts';

const CHILD = join(import.meta.dirname, 'crash-child.ts');

let dir: string;
beforeEach(() => {
  dir = tempDir('quorate-crash-');
});

/**
 * Kills the child `delayMs` after it has printed `lines` lines. Returns the last batch that it acknowledged, if any.
 */
function runAndKill(
  path: string,
  defragmentEvery: number,
  lines: number,
  delayMs: number,
): Promise<number | undefined> {
  return new Promise((resolve, reject) => {
    const child = spawn(process.execPath, [CHILD, path, String(defragmentEvery)], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    let output = '';
    let killing = false;
    child.stdout.on('data', (chunk: Buffer) => {
      output += chunk.toString();
      if (!killing && output.split('\n').length > lines) {
        killing = true;
        setTimeout(() => child.kill('SIGKILL'), delayMs);
      }
    });
    child.on('close', (code, signal) => {
      if (signal !== 'SIGKILL') return reject(new Error(`child ended with ${code} ${signal}`));
      const done = output
        .split('\n')
        .slice(0, -1)
        .filter((line) => line !== 'd');
      resolve(done.length === 0 ? undefined : Number(done.at(-1)));
    });
  });
}

/** Checks that all batches up to `reported` are complete, and returns the latest batch number. */
function expectComplete(path: string, reported: number): number {
  const backend = openDatabase({ path });
  const index = readIndex(backend);
  expect(index).toBeGreaterThanOrEqual(reported);
  expect(index).toBeLessThanOrEqual(reported + 1);
  const view = backend.view();
  for (const table of ['cur', 'rev', 'hist'] as const) {
    let expected = 0;
    for (let n = Math.max(1, index - KEPT + 1); n <= index; n++) {
      expected += batchRows(n);
      for (let i = 0; i < batchRows(n); i++) {
        const value = view.get(table, batchRowKey(n, i));
        if (value?.length !== (i * 37) % 3000 || value.some((byte) => byte !== (n & 0xff))) {
          throw new Error(`batch ${n} of ${index} row ${i} of ${table}: ${value?.length} bytes`);
        }
      }
    }
    let rows = 0;
    const cursor = view.cursor(table);
    for (let on = cursor.seek(new Uint8Array(0)); on; on = cursor.next()) rows++;
    expect(rows).toBe(expected);
  }
  view.close();
  backend.close();
  expect(auditPages(path)).toMatchObject({ faults: [], leaked: 0 });
  return index;
}

test('kill -9 during commits loses no acknowledged batch and leaves no partial batch', async () => {
  const path = join(dir, 'data.mdb');
  const random = new SeededRandom(1);
  let newest = 0;
  for (let round = 0; round < 5; round++) {
    const reported = await runAndKill(path, 1_000_000, 1 + random.below(60), random.below(5));
    newest = expectComplete(path, reported ?? newest);
  }
  expect(newest).toBeGreaterThan(5);
});

test('kill -9 amid commits and frequent defragmentations loses no acknowledged batch, and reopening leaves no temporary file', async () => {
  const path = join(dir, 'data.mdb');
  const random = new SeededRandom(2);
  let newest = 0;
  for (let round = 0; round < 5; round++) {
    const reported = await runAndKill(path, 3, 1 + random.below(30), random.below(8));
    newest = expectComplete(path, reported ?? newest);
    expect(readdirSync(dir).sort()).toEqual(['data.mdb', 'data.mdb-lock']);
  }
});
