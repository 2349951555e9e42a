import { Slab } from '../base/slab.ts';

/** Keys and values of rows are cut from this. Each put makes several, and in a slab they cost half. */
export const ROWS = new Slab(16_384, 256);

/** Stands for a deleted row; told from an empty value by identity. */
export const DELETED: Uint8Array = new Uint8Array(0);
