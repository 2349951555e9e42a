import { expect, test } from 'vitest';
import { exitOnSignal } from '../../../src/cli/temporary-files.ts';

test('many restores in one process share one listener per signal', () => {
  const before = process.listenerCount('SIGINT');
  for (let i = 0; i < 20; i++) exitOnSignal();
  expect(process.listenerCount('SIGINT')).toBeLessThanOrEqual(before + 1);
});
