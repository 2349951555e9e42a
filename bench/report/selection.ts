/** Which of the stored results the documents show. Both lists include figures in which etcd is ahead. */

export interface Selection {
  readonly case: string;
  /** The name of the measurement within the case. */
  readonly name: string;
  /** How the documents describe the figure. */
  readonly label: string;
  /** The row is left out while the case has no published result, and its TLS columns may stay empty. */
  readonly isOptional?: boolean;
}

/** For README.md. */
export const HEADLINES: readonly Selection[] = [
  optional('kubernetes-5k', '3,000 IOPS: write p99', 'Kubernetes, 5,000 nodes, 3,000 IOPS disk: write p99'),
  select('txn-update-10x50', 'rate', 'Kubernetes updates, 500 in flight'),
  select('put-10x50-leader', 'rate', 'puts, 3 members, 500 in flight'),
  select('range-10x50-follower', 'rate', 'linearizable reads, 3 members, 500 in flight'),
  select('put-1x1-follower', 'rate', 'sequential puts through a follower'),
  select('watch-1', 'event p99', 'watch latency, 1 watcher, p99'),
  select('restart-1000k', 'until healthy', 'restart with 1,000,000 keys'),
  select('restart-1000k', 'anonymous memory once healthy', 'memory after that restart'),
];

/** For docs/benchmarks.md. At most 40 rows: the rest stays in bench/published.json. */
export const SUMMARY: readonly Selection[] = [
  optional('kubernetes-5k', '3,000 IOPS: write p99', 'write p99 at 3,000 IOPS'),
  optional('kubernetes-5k', 'device write requests', 'device write requests'),
  optional('kubernetes-5k', 'device write bytes', 'device write bytes'),
  optional('kubernetes-5k', 'peak anonymous memory', 'peak memory'),
  optional('kubernetes-5k-3-members', 'write p99', 'write p99'),
  optional('kubernetes-30k', 'write p99', 'write p99'),
  optional('kubernetes-100k', 'successful writes', 'successful writes, of 15,333/s'),
  optional('database-size', '5 kB: after churn', 'size in use, 5 kB values'),
  select('put-1x1', 'rate', 'throughput'),
  select('put-1x1', 'p99', 'latency, p99'),
  select('range-1x1', 'rate', 'throughput'),
  select('mixed-10x50', 'rate', 'throughput'),
  select('txn-create-10x50', 'rate', 'throughput'),
  select('txn-update-10x50', 'rate', 'throughput'),
  select('list-page', 'rate', 'throughput'),
  select('put-during-list-16', 'put p99', 'put latency, p99'),
  select('watch-1', 'event p99', 'event latency, p99'),
  select('watch-catch-up', 'rate of events', 'events delivered'),
  select('lease-keep-alive', 'rate', 'throughput'),
  select('restart-100k', 'anonymous memory after writing', 'memory after writing'),
  select('restart-1000k', 'until healthy', 'time to first read'),
  select('restart-1000k', 'anonymous memory once healthy', 'memory after restart'),
  select('restart-1000k', 'anonymous memory after writing', 'memory after writing'),
  select('restart-1000k', 'disk', 'disk space'),
  select('join', 'joins its own kind', 'time to catch up'),
  select('backup', 'time per put, 10 x 50', 'put time, relative to no backup'),
  select('put-10x50-leader', 'rate', 'throughput'),
  select('put-1x1-follower', 'rate', 'throughput'),
  select('range-10x50-follower', 'rate', 'throughput'),
  select('leader-kill', 'until the first write through the others', 'write outage'),
  select('leader-sigterm', 'longest time without an acknowledged write', 'write outage'),
  select('put-10x50', 'rate', 'throughput'),
  select('range-10x50', 'rate', 'throughput'),
  select('list-all', 'rate', 'throughput'),
  select('list-sorted', 'rate', 'throughput'),
  select('watch-1000', 'rate of events', 'events delivered'),
  select('pauses', 'HashKV: took', 'HashKV, duration'),
  select('pauses', 'Snapshot: took', 'Snapshot, duration'),
  select('pauses', 'Defragment: slowest put', 'Defragment, slowest put'),
  select('pauses', 'DeleteRange of 200k keys: slowest put', 'delete of 200,000 keys, slowest put'),
];

function optional(caseName: string, name: string, label: string): Selection {
  return { ...select(caseName, name, label), isOptional: true };
}

function select(caseName: string, name: string, label: string): Selection {
  return { case: caseName, name, label };
}
