/**
 * Shares a resource among tenants. In a shortage, each may hold no more than is still free. This is the dynamic threshold
 * of switch buffers: the largest holder stops first, a further one gets at most half of the rest, and a small one is not
 * affected.
 */

export interface Space {
  /** Infinity without a limit. */
  readonly freeBytes: number;
  /** Free and used. */
  readonly totalBytes: number;
}

const SHORTAGE_SHARE = 0.1;

/** Whether a holder of `held` must take no more of a resource of which `free` of `total` are left. */
export function causesShortage(held: number, free: number, total: number): boolean {
  return isShortage(free, total) && held > free;
}

export function isShortage(free: number, total: number): boolean {
  return free < total * SHORTAGE_SHARE;
}
