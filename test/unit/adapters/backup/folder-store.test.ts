import { randomUUID } from 'node:crypto';
import { readdirSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { pathToFileURL } from 'node:url';
import { expect, test } from 'vitest';
import { openFolderStore } from '#adapters/backup/folder-store.ts';
import { withTemporaryDirectory } from '#tools/cli/temporary-files.ts';

test('a folder backup deletes only old unfinished files whose names quorate generated', () =>
  withTemporaryDirectory('test', async (dir) => {
    const left = `.unfinished-${randomUUID()}`;
    const others = ['.unfinished-notes', `${left}.bak`];
    for (const name of [left, ...others]) {
      writeFileSync(join(dir, name), '');
      utimesSync(join(dir, name), 1, 1);
    }
    const store = await openFolderStore(pathToFileURL(dir));
    const call = { signal: new AbortController().signal };
    await store.create('object', Readable.from([Uint8Array.of(1)]), call);
    // The store removes its own temporary file before it serves the next call.
    await store.remove('object', call);
    expect(readdirSync(dir).sort()).toEqual(others.sort());
  }));
