import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { SOURCE_MUTATIONS } from '../sim/source-mutations.ts';

const ROOT = join(import.meta.dirname, '..', '..');

/** Reports a stale mutation immediately, instead of minutes later in the simulator. */
test('the text that each planted bug replaces occurs exactly once in its source file', () => {
  const unmatched = SOURCE_MUTATIONS.flatMap(({ name, edits }) =>
    edits
      .map(({ file, before }) => ({
        name,
        file,
        matches: readFileSync(join(ROOT, file), 'utf8').split(before).length - 1,
      }))
      .filter(({ matches }) => matches !== 1),
  );
  expect(unmatched).toEqual([]);
});
