/** Which of the stored results the documents show. */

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

export interface Headlines {
  /** The first list whose first row is published is shown. */
  readonly lists: readonly (readonly Selection[])[];
  /** The first of these in which etcd is ahead is added. */
  readonly etcdAhead: readonly Selection[];
}

const PRODUCTION = 'production-3-members';
const DISTURBANCE = 'disturbance-3-members';
const MEMORY = select('kubernetes-5k', 'peak anonymous memory', 'Anonymous memory, 5,000 nodes');
const RESTART = select('restart-1000k', 'until healthy', 'Restart with 1,000,000 keys');
const LEADER_CRASH = select('leader-kill-writers', 'slowest write', 'Leader crash: slowest write');
const DISK_WRITES = select('kubernetes-5k', 'device write bytes', 'Disk writes, 5,000 nodes');
const SMALL_MEMORY = select('restart-100k', 'anonymous memory after writing', 'Anonymous memory, 100,000 small keys');
const HASH = select('pauses', 'HashKV: took', 'HashKV');
const CAPACITY = select('capacity-5k', 'capacity', 'Kubernetes writes, one member');
const CLUSTER_CAPACITY = select('capacity-5k-3-members', 'capacity', 'Kubernetes writes, three members');
const PRODUCTION_ROWS = [
  optional(PRODUCTION, 'capacity', 'Kubernetes writes, production shape'),
  optional(PRODUCTION, 'half load: write p99', "Write p99 at half of etcd's capacity"),
  optional(DISTURBANCE, 'leader paused: until normal', 'Recovery from a pause of the leader'),
];
const OVERLOAD_LAG = optional(PRODUCTION, 'overload: greatest watch lag', 'Watch lag at twice the capacity');
const SEQUENTIAL_PUTS = select('put-1x1', 'rate', 'Sequential puts, one member');
const PRODUCTION_MEMORY = optional(PRODUCTION, 'half load: peak anonymous memory', 'Anonymous memory, small store');

/** For README.md: at most six rows. */
export const HEADLINES: Headlines = {
  lists: [
    [...PRODUCTION_ROWS, OVERLOAD_LAG, SEQUENTIAL_PUTS],
    [CAPACITY, CLUSTER_CAPACITY, MEMORY, RESTART, LEADER_CRASH],
  ],
  etcdAhead: [PRODUCTION_MEMORY, DISK_WRITES, SMALL_MEMORY, HASH],
};

/** For docs/benchmarks.md. At most 40 rows, with those in which etcd is ahead. The rest stays in bench/published.json. */
export const SUMMARY: readonly Selection[] = [
  ...PRODUCTION_ROWS,
  optional(DISTURBANCE, 'leader paused: failed writes', 'Writes that this pause fails'),
  OVERLOAD_LAG,
  PRODUCTION_MEMORY,
  optional('shares-leases', 'capacity in nodes', 'Store for Leases'),
  optional('shares-leases', 'projected: server CPU', 'Its CPU at 100,000 nodes, projected'),
  optional('shares-events', 'capacity in nodes', 'Store for Events'),
  optional('shares-events', 'projected: server CPU', 'Its CPU at 100,000 nodes, projected'),
  optional('shares-rest', 'capacity in nodes', 'Store for the rest'),
  optional('shares-rest', 'projected: server CPU', 'Its CPU at 100,000 nodes, projected'),
  CAPACITY,
  { ...select('capacity-5k', 'capacity', 'The same with mutual TLS'), isTls: true },
  CLUSTER_CAPACITY,
  select('capacity-5k', 'overload: greatest watch lag', 'Watch lag in overload, one member'),
  MEMORY,
  select('kubernetes-5k', 'server CPU per write', 'CPU per write, 5,000 nodes'),
  select('kubernetes-5k', '3,000 IOPS: write p99', 'Write p99, 5,000 nodes, 3,000 IOPS'),
  DISK_WRITES,
  optional('kubernetes-5k-40000-b-objects', 'device bytes per payload byte', 'Write amplification, 40 kB objects'),
  select('kubernetes-30k', 'write p99', 'Write p99, 30,000 nodes'),
  select('list-paged-5k', 'duration', 'LIST of 150,000 pods'),
  select('database-size', '5 kB: after churn', 'Database with 100 MB of values'),
  LEADER_CRASH,
  select('leader-sigterm', 'longest time without an acknowledged write', 'Leader shutdown: write outage'),
  select('slow-disk-follower', 'slow member: write p50', 'Put through a follower with 500 ms syncs'),
  RESTART,
  SMALL_MEMORY,
  optional('bulk-load', 'rate', 'Bulk load, three members'),
  SEQUENTIAL_PUTS,
  select('put-10x50', 'rate', 'Concurrent puts'),
  select('range-10x50', 'rate', 'Concurrent reads'),
  select('watch-1000', 'rate of events', 'Events to 1,000 watchers'),
  HASH,
  select('pauses', 'Snapshot: took', 'Snapshot'),
  select('pauses', 'Defragment: slowest put', 'Slowest put during defragmentation'),
];

function optional(caseName: string, name: string, label: string): Selection {
  return { ...select(caseName, name, label), isOptional: true };
}

function select(caseName: string, name: string, label: string): Selection {
  return { case: caseName, name, label };
}
