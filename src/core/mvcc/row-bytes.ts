import { Slab } from '../base/slab.ts';

/** The slab for row keys and values. Each put allocates several, and a slab halves their cost. */
export const ROWS = new Slab(16_384, 256);

/** Marks a deleted row. Only its identity distinguishes it from an empty value. */
export const DELETED: Uint8Array = new Uint8Array(0);
