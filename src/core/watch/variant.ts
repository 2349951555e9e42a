import { DELETE, type MvccEvent, PUT } from '../mvcc/event.ts';

/** Bits of a watcher's variant: watchers of one group with the same variant get the same events in the same bytes. */
export const NO_PUT = 1;
export const NO_DELETE = 2;
export const PREV_KV = 4;

export function isFiltered({ type }: MvccEvent, variant: number): boolean {
  return (type === PUT && (variant & NO_PUT) !== 0) || (type === DELETE && (variant & NO_DELETE) !== 0);
}
