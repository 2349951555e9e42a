import { expect, test } from 'vitest';
import { DAY_MS } from '#core/base/human-duration.ts';
import { milliseconds } from '#tools/cli/data/command-parts.ts';

test('--since reaches further back than a timer can wait', () => {
  expect(milliseconds({ since: '2160h' }, 'since')).toBe(90 * DAY_MS);
});
