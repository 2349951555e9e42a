/** Which of the stored results the documents show. */

export interface Selection {
  readonly case: string;
  /** The name of the measurement within the case. */
  readonly name: string;
  /** How the documents describe the figure. */
  readonly label: string;
  readonly isTls?: boolean;
}

export interface Headlines {
  readonly rows: readonly Selection[];
  /** The first of these in which etcd is ahead is added. */
  readonly etcdAhead: readonly Selection[];
}

const PRODUCTION = 'production-3-members';
const DISTURBANCE = 'disturbance-3-members';
const DISK_WRITES = select('kubernetes-5k', '3,000 IOPS: device write bytes', 'Disk writes, 5,000 nodes');
const HASH = select('pauses', 'HashKV: took', 'HashKV');
const PRODUCTION_ROWS = [
  select(PRODUCTION, 'capacity', 'Kubernetes writes, production shape'),
  select(PRODUCTION, 'half load: write p99', "Write p99 at half of etcd's capacity"),
  select(DISTURBANCE, 'leader paused: until normal', 'Recovery from a pause of the leader'),
];
const OVERLOAD_LAG = select(PRODUCTION, 'overload: greatest watch lag', 'Watch lag at twice the capacity');
const SEQUENTIAL_PUTS = select('put-1x1', 'rate', 'Sequential puts, one member');
const PRODUCTION_MEMORY = select(PRODUCTION, 'half load: peak anonymous memory', 'Anonymous memory, small store');

/** For README.md: at most six rows. */
export const HEADLINES: Headlines = {
  rows: [...PRODUCTION_ROWS, OVERLOAD_LAG, SEQUENTIAL_PUTS],
  etcdAhead: [PRODUCTION_MEMORY, DISK_WRITES, HASH],
};

/** For docs/benchmarks.md. At most 40 rows, with those in which etcd is ahead. The rest stays in bench/published.json. */
export const SUMMARY: readonly Selection[] = [
  ...PRODUCTION_ROWS,
  select(DISTURBANCE, 'leader paused: failed writes', 'Writes that this pause fails'),
  OVERLOAD_LAG,
  PRODUCTION_MEMORY,
  select('shares-leases', 'capacity in nodes', 'Store for Leases'),
  select('shares-leases', 'projected: server CPU', 'Its CPU at 100,000 nodes, projected'),
  select('shares-events', 'capacity in nodes', 'Store for Events'),
  select('shares-events', 'projected: server CPU', 'Its CPU at 100,000 nodes, projected'),
  select('shares-rest', 'capacity in nodes', 'Store for the rest'),
  select('shares-rest', 'projected: server CPU', 'Its CPU at 100,000 nodes, projected'),
  select('kubernetes-5k', '3,000 IOPS: write p99', 'Write p99, 5,000 nodes'),
  select('kubernetes-5k', '3,000 IOPS: server CPU', 'CPU, 5,000 nodes'),
  DISK_WRITES,
  select('kubernetes-5k', '3,000 IOPS: peak anonymous memory', 'Anonymous memory, 5,000 nodes'),
  select('kubernetes-5k', 'peak anonymous memory', 'The same, soon after loading the pods'),
  select('kubernetes-5k-40000-b-objects', 'device bytes per payload byte', 'Write amplification, 40 kB objects'),
  select('list-paged-5k', 'duration', 'LIST of 150,000 pods'),
  select('database-size', '5 kB: after churn', 'Database with 100 MB of values'),
  select('leader-kill-writers', 'slowest write', 'Leader crash: slowest write'),
  select('leader-sigterm', 'longest time without an acknowledged write', 'Leader shutdown: write outage'),
  select('slow-disk-follower', 'slow member: write p50', 'Put through a follower with 500 ms syncs'),
  select('slow-disk-follower', 'healthy member: write p50', 'Put through a healthy member meanwhile'),
  select('restart-1000k', 'until healthy', 'Restart with 1,000,000 keys'),
  select('restart-100k', 'until healthy after kill -9', 'Restart after kill -9, 100,000 keys'),
  select('restart-100k', 'anonymous memory after writing', 'Anonymous memory, 100,000 small keys'),
  select('bulk-load', 'rate', 'Bulk load, three members'),
  SEQUENTIAL_PUTS,
  select('put-10x50', 'rate', 'Concurrent puts'),
  select('range-10x50', 'rate', 'Concurrent reads'),
  select('watch-1000', 'rate of events', 'Events to 1,000 watchers'),
  HASH,
  select('pauses', 'Snapshot: took', 'Snapshot'),
  select('pauses', 'Defragment: slowest put', 'Slowest put during defragmentation'),
  select('backup', 'time per put, 10 x 50', 'Time per put with a continuous backup'),
];

function select(caseName: string, name: string, label: string): Selection {
  return { case: caseName, name, label };
}
