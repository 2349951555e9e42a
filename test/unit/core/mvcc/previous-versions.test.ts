import { expect, test } from 'vitest';
import { PREV_UNKNOWN } from '#core/mvcc/event.ts';
import { PreviousVersions } from '#core/mvcc/previous-versions.ts';

test('keeps the previous versions of 500,000 changes while it grows, and reports later ones as unknown', () => {
  const versions = new PreviousVersions();
  for (let change = 0; change < 500_010; change++) versions.add(2 ** 40 + change, change + 1);
  for (const change of [0, 1023, 1024, 262_144, 499_999])
    expect(versions.of(change)).toEqual({ prevMain: 2 ** 40 + change, prevSub: change + 1 });
  expect(versions.of(500_000).prevMain).toBe(PREV_UNKNOWN);
});
