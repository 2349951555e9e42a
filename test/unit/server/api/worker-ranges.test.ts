import { expect, it } from 'vitest';
import { earlyOffloadKeys } from '#server/api/worker-ranges.ts';

const IDLE = { hasFreeSlot: true, isIdle: true };
const BUSY = { hasFreeSlot: true, isIdle: false };
const FULL = { hasFreeSlot: false, isIdle: false };

it.each([
  ['a lone page stays on the main thread', 10_000, false, IDLE, Infinity],
  ['a page beside another range is offloaded', 10_000, false, BUSY, 256],
  ['a page does not queue behind long ranges', 10_000, false, FULL, Infinity],
  ['a small store offloads no page', 900, false, BUSY, Infinity],
  ['a cold range is offloaded', 10_000, true, IDLE, 16],
  ['a cold range does not queue behind long ranges', 10_000, true, FULL, Infinity],
])('%s', (_, keyCount, isCold, large, keys) => {
  expect(earlyOffloadKeys({ store: { keyCount }, storage: { isCold } }, large)).toBe(keys);
});
