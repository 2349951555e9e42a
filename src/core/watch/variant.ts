/** Bits of a watcher's variant: watchers of one group with the same variant get the same events in the same bytes. */
export const NO_PUT = 1;
export const NO_DELETE = 2;
export const PREV_KV = 4;
