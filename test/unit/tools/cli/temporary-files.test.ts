import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, test } from 'vitest';
import { exitOnSignal, partFileOf, withTemporaryDirectory, workPathOf } from '#tools/cli/temporary-files.ts';

test('repeated exitOnSignal() calls add at most one SIGINT listener', () => {
  const before = process.listenerCount('SIGINT');
  for (let i = 0; i < 20; i++) exitOnSignal();
  expect(process.listenerCount('SIGINT')).toBeLessThanOrEqual(before + 1);
});

test('the temporary paths of snapshot save refuse a directory named FILE.part, and leave it and FILE.work untouched', () =>
  withTemporaryDirectory('test', async (dir) => {
    const file = join(dir, 'saved.db');
    for (const own of [`${file}.part`, `${file}.work`]) {
      mkdirSync(own);
      writeFileSync(join(own, 'notes'), '');
    }
    expect(() => partFileOf(file)).toThrow(/saved\.db\.part is a directory/);
    const work = workPathOf(file);
    expect(dirname(work.path)).toBe(dir);
    mkdirSync(work.path);
    work.remove();
    const left = readdirSync(dir, { recursive: true, encoding: 'utf8' }).sort();
    expect(left).toEqual(['saved.db.part', 'saved.db.part/notes', 'saved.db.work', 'saved.db.work/notes']);
  }));
