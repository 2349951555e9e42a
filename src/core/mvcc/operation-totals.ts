/** Operation counts since the store was opened, for metrics. They are counted as etcd counts them. */

export class OperationTotals {
  ranges = 0;
  puts = 0;
  /** Calls, not keys. */
  deletes = 0;
  /** Transactions of more than one operation. */
  txns = 0;
  /** The size of all keys and values that were put. */
  putBytes = 0;
  /** A sum over the create revisions and versions that puts have assigned, modulo 2^32. It is equal on all members. */
  versionSum = 0;
  /** Versions and tombstones that compactions deleted. */
  compactedRows = 0;

  /** Counts a read-only transaction of this many ranges. */
  addReads(ranges: number): void {
    this.ranges += ranges;
    if (ranges > 1) this.txns++;
  }

  /** The operations of one transaction, which `own` counted. */
  add(own: OperationTally): void {
    this.ranges += own.ranges;
    this.puts += own.puts;
    this.deletes += own.deletes;
    this.putBytes += own.putBytes;
    this.versionSum = (this.versionSum + own.versionSum) | 0;
    if (own.ranges + own.puts + own.deletes > 1) this.txns++;
  }
}

/** What one transaction did. */
export interface OperationTally {
  readonly ranges: number;
  readonly puts: number;
  readonly deletes: number;
  readonly putBytes: number;
  readonly versionSum: number;
}
