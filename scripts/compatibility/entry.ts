/** A row of docs/compatibility.md. */

/**
 * works: clients see the same behaviour as with etcd. differs: same purpose, and `note` describes the difference.
 * not offered: `note` gives the reason or an alternative.
 */
export type Status = 'works' | 'differs' | 'not offered';

export interface Entry {
  readonly name: string;
  readonly status: Status;
  readonly note: string;
}
