import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';

const ROOT = join(import.meta.dirname, '..', '..');

/** "etcd-behaviour §2.3", also with the line broken in between. */
const CITED = /etcd-behaviour[\s*]+§(\d+(?:\.\d+)*)/g;

test('every section of docs/internals/etcd-behaviour.md that a comment cites exists', () => {
  const page = readFileSync(join(ROOT, 'docs', 'internals', 'etcd-behaviour.md'), 'utf8');
  const sections = new Set(Array.from(page.matchAll(/^#+ (\d+(?:\.\d+)*)\.? /gm), ([, number]) => number));
  const missing: string[] = [];
  let count = 0;
  for (const folder of ['src', 'test', 'bench', 'scripts']) {
    for (const entry of readdirSync(join(ROOT, folder), { recursive: true, withFileTypes: true })) {
      if (!entry.isFile() || !entry.name.endsWith('.ts')) continue;
      const path = join(entry.parentPath, entry.name);
      for (const [, number] of readFileSync(path, 'utf8').matchAll(CITED)) {
        count++;
        if (!sections.has(number)) missing.push(`${path.slice(ROOT.length + 1)}: §${number}`);
      }
    }
  }
  expect(missing).toEqual([]);
  expect(count).toBeGreaterThan(40);
});
