/** An image is the data file as of one commit, and is read while later commits run. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import type { BackendImage, BackendView } from '#core/mvcc/backend.ts';
import { openLmdbBackend, type LmdbBackend } from '#adapters/storage/lmdb/backend.ts';
import { auditPages } from '#adapters/storage/lmdb/page-audit.ts';
import { bytes, commit, withView } from '../../../../conformance/backend/support.ts';
import { tempDir } from '../../../../support/temp-dir.ts';

let dir = '';
beforeEach(() => void (dir = tempDir('quorate-image-')));

function rowsOf(view: BackendView): [string, number][] {
  const rows: [string, number][] = [];
  const cursor = view.cursor('cur');
  for (let isRow = cursor.seek(Uint8Array.of(0)); isRow; isRow = cursor.next()) {
    rows.push([Buffer.from(cursor.key).toString(), cursor.value.length]);
  }
  return rows;
}

async function change(backend: LmdbBackend, random: SeededRandom): Promise<void> {
  await commit(backend, (batch) => {
    for (let i = 0; i < 40; i++) {
      const key = bytes(`key${random.below(2000)}`);
      if (random.below(4) === 0) batch.delete('cur', key);
      else batch.put('cur', key, new Uint8Array(random.below(random.below(8) === 0 ? 20_000 : 400)));
    }
  });
}

function save(image: BackendImage, path: string, from: number, contents: Uint8Array): void {
  const chunk = new Uint8Array(Math.min(10_000, image.sizeBytes - from));
  image.read(chunk, from);
  contents.set(chunk, from);
  if (from + chunk.length === image.sizeBytes) writeFileSync(path, contents);
}

test('an image holds the data of its commit despite later commits, and opens as a database of its own', async () => {
  const backend = openLmdbBackend({ path: join(dir, 'data.mdb'), noSync: true });
  const random = new SeededRandom(3);
  for (let i = 0; i < 100; i++) await change(backend, random);
  for (let round = 0; round < 5; round++) {
    const image = backend.image();
    const expected = rowsOf(image.view);
    expect(withView(backend, rowsOf)).toEqual(expected);
    const path = join(dir, `copy${round}.mdb`);
    const contents = new Uint8Array(image.sizeBytes);
    for (let from = 0; from < image.sizeBytes; from += 10_000) {
      // Meanwhile, pages outside the image are overwritten, and even the entire file is replaced.
      if (from % 50_000 === 0) await change(backend, random);
      if (from === 100_000) await new Promise<void>((resolve) => backend.defragment(() => resolve()));
      save(image, path, from, contents);
    }
    image.close();

    expect(auditPages(path)).toMatchObject({ faults: [], leaked: 0 });
    const copy = openLmdbBackend({ path, noSync: true });
    expect(copy.imageForm).toBe(backend.imageForm);
    expect(withView(copy, rowsOf)).toEqual(expected);
    for (let i = 0; i < 50; i++) await change(copy, random);
    copy.close();
    expect(auditPages(path)).toMatchObject({ faults: [], leaked: 0 });
  }
  expect(backend.openViews()).toBe(0);
  backend.close();
});
