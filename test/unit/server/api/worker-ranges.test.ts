import { expect, it } from 'vitest';
import { earlyOffloadKeys } from '#server/api/worker-ranges.ts';

const IDLE = { hasFreeSlot: true, isIdle: true };
const BUSY = { hasFreeSlot: true, isIdle: false };
const FULL = { hasFreeSlot: false, isIdle: false };

it.each([
  ['a single paginated range stays on the main thread', 10_000, false, IDLE, Infinity],
  ['a paginated range is offloaded while another range runs', 10_000, false, BUSY, 256],
  ['a paginated range is not offloaded if all worker slots are taken', 10_000, false, FULL, Infinity],
  ['a paginated range is not offloaded in a small store', 900, false, BUSY, Infinity],
  ['a range on an uncached database is offloaded', 10_000, true, IDLE, 16],
  ['a range on an uncached database is not offloaded if all worker slots are taken', 10_000, true, FULL, Infinity],
])('%s', (_, keyCount, isCold, large, keys) => {
  expect(earlyOffloadKeys({ store: { keyCount }, storage: { isCold } }, large)).toBe(keys);
});
