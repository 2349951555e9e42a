/**
 * The history holds a large value as its name, such as `v7*5000`. The store gets that name, a space, and 5,000 bytes that
 * follow from it.
 */
import type { Random } from '#core/base/random.ts';

const NAME = /^[^*]*\*(\d+)/;
const NAME_BYTES_MAX = 64;
/** Every watcher gets each large value, so more would leave few requests for the faults to hit. */
const PADDED_SHARE = 1 / 10;

/** The suffix of a new value. Sizes are spread evenly over the orders of magnitude from 1 kB on, and some are the maximum. */
export function paddingSuffix(random: Random, bytesMax: number): string {
  if (random.fraction() >= PADDED_SHARE) return '';
  return `*${Math.min(bytesMax, Math.round(1000 * (bytesMax / 800) ** random.fraction()))}`;
}

export function padded(name: string): Buffer {
  const bytes = NAME.exec(name)?.[1];
  return bytes === undefined ? Buffer.from(name) : Buffer.alloc(name.length + 1 + Number(bytes), `${name} `);
}

/** A value with a wrong byte gets a name that no client has written. */
export function nameOf(value: Uint8Array): string {
  const name = NAME.exec(Buffer.from(value.subarray(0, NAME_BYTES_MAX)).toString())?.[0];
  if (name === undefined) return Buffer.from(value).toString();
  return padded(name).equals(value) ? name : `damaged ${name}`;
}
