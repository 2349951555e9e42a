/**
 * Computes lease expiries after a change of primary. There may be a million leases, and a new leader must respond at
 * once. So the work is done on typed arrays, and lease objects are only visited sequentially, in memory order.
 */

/** How many leases may expire in any one second after a change of primary. The others are postponed. */
export const PROMOTED_EXPIRIES_PER_SECOND = 1000;

export interface ExpiryPlan {
  /** Lease indices, sorted by expiry. */
  readonly order: Uint32Array;
  /** In that order. */
  readonly expiriesMs: Float64Array<ArrayBuffer>;
}

/**
 * Lease i expires `seconds[i]` after `fromMs`, or later, so that no second has more than PROMOTED_EXPIRIES_PER_SECOND
 * expiries. Otherwise leases that were granted over a day would all expire at the same instant.
 */
export function planExpiries(seconds: Float64Array, fromMs: number): ExpiryPlan {
  const order = ascending(seconds);
  const expiriesMs = new Float64Array(seconds.length);
  for (let i = 0; i < order.length; i++) {
    const ownMs = fromMs + (seconds[order[i] as number] as number) * 1000;
    const before = i - PROMOTED_EXPIRIES_PER_SECOND;
    expiriesMs[i] = before < 0 ? ownMs : Math.max(ownMs, (expiriesMs[before] as number) + 1000);
  }
  return { order, expiriesMs };
}

/** With this radix, a TTL of up to 48 days has two digits. */
const RADIX = 2048;

/**
 * Returns the indices of non-negative integers, stably sorted by value. An LSD radix sort in plain loops, because
 * callbacks and iterators on typed arrays take ten times as long.
 */
function ascending(numbers: Float64Array): Uint32Array {
  const size = numbers.length;
  let order = new Uint32Array(size);
  let next = new Uint32Array(size);
  let max = 0;
  for (let i = 0; i < size; i++) {
    order[i] = i;
    max = Math.max(max, numbers[i] as number);
  }
  for (let unit = 1; unit <= max; unit *= RADIX) {
    const offsets = offsetsByDigit(numbers, unit);
    for (let i = 0; i < size; i++) {
      const index = order[i] as number;
      const digit = digitOf(numbers[index] as number, unit);
      const offset = offsets[digit] as number;
      offsets[digit] = offset + 1;
      next[offset] = index;
    }
    [order, next] = [next, order];
  }
  return order;
}

/** Where the first number with each digit goes. */
function offsetsByDigit(numbers: Float64Array, unit: number): Uint32Array {
  const offsets = new Uint32Array(RADIX + 1);
  for (let i = 0; i < numbers.length; i++) {
    const after = digitOf(numbers[i] as number, unit) + 1;
    offsets[after] = (offsets[after] as number) + 1;
  }
  for (let digit = 1; digit < RADIX; digit++) {
    offsets[digit] = (offsets[digit] as number) + (offsets[digit - 1] as number);
  }
  return offsets;
}

function digitOf(number: number, unit: number): number {
  return Math.floor(number / unit) % RADIX;
}
