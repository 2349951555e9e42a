/** Which of the stored results the documents show. Both lists include figures in which etcd is ahead. */

export interface Selection {
  readonly case: string;
  /** The name of the measurement within the case. */
  readonly name: string;
  /** How the documents describe the figure. */
  readonly label: string;
  /** The row is left out while the case has no published result. */
  readonly isOptional?: boolean;
  readonly isTls?: boolean;
}

/** For README.md. */
export const HEADLINES: readonly Selection[] = [
  optional('slow-disk-follower', 'slow member: write p50', 'put through a member with 500 ms per sync'),
  optional('leader-kill-writers', 'slowest write', 'leader killed under 20 writers: slowest put'),
  optional('capacity-5k', 'overload: greatest watch lag', 'watch lag at twice the capacity'),
  optional('capacity-5k', 'capacity', 'Kubernetes write capacity'),
  optional('capacity-5k-3-members', 'capacity', 'capacity of 3 members'),
  optional('list-scattered', 'rate', 'LIST of 10,000 keys'),
  select('watch-1', 'event p99', 'watch latency, p99'),
  select('restart-1000k', 'until healthy', 'restart with 1,000,000 keys'),
];

/** For docs/benchmarks.md. At most 40 rows: the rest stays in bench/published.json. */
export const SUMMARY: readonly Selection[] = [
  optional('slow-disk-follower', 'slow member: write p50', 'put through that member, p50'),
  optional('leader-kill-writers', 'slowest write', 'slowest put'),
  optional('capacity-5k', 'capacity', 'capacity'),
  overTls(optional('capacity-5k', 'capacity', 'capacity')),
  optional('capacity-5k', 'overload: accepted writes, of capacity', 'overload: accepted writes, of capacity'),
  optional('capacity-5k', 'overload: greatest watch lag', 'overload: greatest watch lag'),
  optional('capacity-5k', 'overload: cancelled watchers', 'overload: cancelled watchers'),
  optional('capacity-5k', 'overload, separate connection: write p99', 'overload: p99 of a separate connection'),
  optional('capacity-5k-3-members', 'capacity', 'capacity'),
  optional('capacity-5k-3-members', 'at capacity: main thread per write', 'main thread per write'),
  optional('capacity-5k-3-members', 'at capacity: server CPU per write', 'CPU per write, all members'),
  optional('kubernetes-5k', 'main thread per write', 'main thread per write'),
  optional('kubernetes-5k', 'server CPU per write', 'CPU per write'),
  optional('kubernetes-5k', '3,000 IOPS: write p99', 'write p99 at 3,000 IOPS'),
  optional('kubernetes-5k', 'device write requests', 'device write requests'),
  optional('kubernetes-5k', 'device write bytes', 'device write bytes'),
  optional('kubernetes-5k', 'peak anonymous memory', 'peak memory'),
  optional('kubernetes-30k', 'write p99', 'write p99'),
  optional('kubernetes-100k', 'successful writes', 'successful writes, of 15,333/s'),
  optional('database-size', '5 kB: after churn', 'size in use, 5 kB values'),
  optional('list-scattered', 'rate', 'throughput'),
  optional('list-scattered-page-4', 'rate', 'throughput'),
  optional('list-paged-5k', 'duration', 'LIST of all pods under writes'),
  select('put-1x1', 'rate', 'throughput'),
  select('put-10x50', 'rate', 'throughput'),
  select('range-10x50', 'rate', 'throughput'),
  select('txn-update-10x50', 'rate', 'throughput'),
  select('watch-1', 'event p99', 'event latency, p99'),
  select('watch-1000', 'rate of events', 'events delivered'),
  select('restart-100k', 'anonymous memory after writing', 'memory after writing'),
  select('restart-1000k', 'until healthy', 'time to first read'),
  select('restart-1000k', 'anonymous memory once healthy', 'memory after restart'),
  select('backup', 'time per put, 10 x 50', 'put time, relative to no backup'),
  select('put-10x50-leader', 'rate', 'throughput'),
  select('put-1x1-follower', 'rate', 'throughput'),
  select('leader-sigterm', 'longest time without an acknowledged write', 'write outage'),
  select('pauses', 'HashKV: took', 'HashKV, duration'),
  select('pauses', 'Snapshot: took', 'Snapshot, duration'),
  select('pauses', 'Defragment: slowest put', 'Defragment, slowest put'),
  select('pauses', 'DeleteRange of 200k keys: slowest put', 'delete of 200,000 keys, slowest put'),
];

function overTls(selection: Selection): Selection {
  return { ...selection, label: `${selection.label}, TLS`, isTls: true };
}

function optional(caseName: string, name: string, label: string): Selection {
  return { ...select(caseName, name, label), isOptional: true };
}

function select(caseName: string, name: string, label: string): Selection {
  return { case: caseName, name, label };
}
