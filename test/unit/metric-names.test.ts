import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { METRIC_NAMES } from '#core/base/metric-names.ts';

const SRC = join(import.meta.dirname, '../../src');

test('the server declares each metric that the commands and the dashboard read', () => {
  const files = globSync(['{adapters,member}/**/*.ts', 'core/base/request-waits.ts'], { cwd: SRC });
  const code = files.map((file) => readFileSync(join(SRC, file), 'utf8')).join('\n');
  expect(METRIC_NAMES.filter((name) => !code.includes(`'${name}'`))).toEqual([]);
});
