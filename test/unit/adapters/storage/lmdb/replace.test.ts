/** A database that was built beside the live one replaces it. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { openLmdbBackend, type LmdbBackend } from '#adapters/storage/lmdb/backend.ts';
import { bytes, commit, withView } from '../../../../conformance/backend/support.ts';
import { tempDir } from '../../../../support/temp-dir.ts';

function replace(backend: LmdbBackend, by: string): Promise<void> {
  return new Promise((resolve, reject) => {
    backend.replaceBy(by, (error) => (error === undefined ? resolve() : reject(error)));
  });
}

test('after replaceBy(), open views keep reading the old file, and commits go to the new one', async () => {
  const dir = tempDir('quorate-replace-');
  const [path, built] = [join(dir, 'data.mdb'), join(dir, 'built.mdb')];
  const backend = openLmdbBackend({ path });
  await commit(backend, (batch) => batch.put('rev', bytes('a'), bytes('old')));
  const before = backend.view();
  const other = openLmdbBackend({ path: built });
  await commit(other, (batch) => batch.put('rev', bytes('a'), bytes('new')));
  other.close();

  await replace(backend, built);
  expect(withView(backend, (view) => view.get('rev', bytes('a')))).toEqual(bytes('new'));
  await commit(backend, (batch) => batch.put('rev', bytes('b'), bytes('later')));
  expect([before.get('rev', bytes('a')), before.get('rev', bytes('b'))]).toEqual([bytes('old'), undefined]);
  before.close();
  await expect(replace(backend, join(dir, 'missing.mdb'))).rejects.toThrow(/^cannot put .*missing.mdb in the place of/);
  expect(withView(backend, (view) => view.get('rev', bytes('b')))).toEqual(bytes('later'));
  backend.close();

  expect(readdirSync(dir).toSorted()).toEqual(['data.mdb', 'data.mdb-lock']);
  const again = openLmdbBackend({ path });
  const rows = withView(again, (view) => ['a', 'b'].map((key) => view.get('rev', bytes(key))));
  expect(rows).toEqual([bytes('new'), bytes('later')]);
  again.close();
});
