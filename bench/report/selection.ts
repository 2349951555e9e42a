/** Which of the stored results the documents show. */

export interface Selection {
  readonly case: string;
  /** The name of the measurement within the case. */
  readonly name: string;
  /** How the documents describe the figure. */
  readonly label: string;
  readonly isTls?: boolean;
  /** The heading under which docs/benchmarks.md shows the figure. */
  readonly group?: string;
}

export interface Headlines {
  readonly rows: readonly Selection[];
  /** The first of these in which etcd is ahead is added. */
  readonly etcdAhead: readonly Selection[];
}

const PRODUCTION = 'production-3-members';
const DISTURBANCE = 'disturbance-3-members';
const DISK_WRITES = select('kubernetes-5k', '3,000 IOPS: device write bytes', 'Disk writes with 5,000 nodes');
const HASH = select('pauses', 'HashKV: took', 'Time to hash the store (HashKV)');
const PRODUCTION_ROWS = [
  select(PRODUCTION, 'capacity', 'Capacity: the highest sustained rate of Kubernetes writes'),
  select(
    DISTURBANCE,
    'leader paused: until normal',
    'Time until service is normal, after the leader pauses for 2 s at 60% of each capacity',
  ),
];
const OVERLOAD_LAG = select(
  PRODUCTION,
  'overload: greatest watch lag',
  'Greatest lag of a watcher, under writes at twice each capacity',
);
const SEQUENTIAL_PUTS = select('put-1x1', 'rate', 'Sequential puts of one client to a single member');
const PRODUCTION_MEMORY = select(
  PRODUCTION,
  'half load: peak anonymous memory',
  "Memory without the page cache, with 5,000 pods at half of etcd's capacity",
);

/** For README.md: at most six rows. */
export const HEADLINES: Headlines = {
  rows: [...PRODUCTION_ROWS, OVERLOAD_LAG, SEQUENTIAL_PUTS],
  etcdAhead: [PRODUCTION_MEMORY, DISK_WRITES, HASH],
};

/** For docs/benchmarks.md. At most 40 rows, with those in which etcd is ahead. The rest stays in bench/published.json. */
export const SUMMARY: readonly Selection[] = [
  ...group('The production shape', [
    ...PRODUCTION_ROWS,
    select(DISTURBANCE, 'leader paused: failed writes', 'Writes that fail when the leader pauses for 2 s'),
    OVERLOAD_LAG,
    PRODUCTION_MEMORY,
    select(
      PRODUCTION,
      'overload: peak anonymous memory',
      'Memory without the page cache, under writes at twice each capacity',
    ),
  ]),
  ...group('One member under the load of 5,000 nodes', [
    select('kubernetes-5k', '3,000 IOPS: write p99', 'p99 latency of writes'),
    select('kubernetes-5k', 'write p99', 'p99 latency of writes, soon after loading the pods'),
    select('kubernetes-5k', '3,000 IOPS: server CPU', 'CPU'),
    DISK_WRITES,
    select('kubernetes-5k', '3,000 IOPS: peak anonymous memory', 'Memory without the page cache'),
    select('kubernetes-5k', 'peak anonymous memory', 'Memory without the page cache, soon after loading the pods'),
    select('list-paged-5k', 'duration', 'LIST of 150,000 pods'),
  ]),
  ...group('A Kubernetes cluster that is split over three stores', [
    select('shares-leases', 'capacity', 'Write capacity of the store for Leases'),
    select('shares-events', 'capacity', 'Write capacity of the store for Events'),
    select('shares-rest', 'capacity', 'Write capacity of the store for all other resources'),
    select('shares-leases', 'projected: server CPU', 'Projected CPU for the Leases of 100,000 nodes'),
    select('shares-events', 'projected: server CPU', 'Projected CPU for the Events of 100,000 nodes'),
    select('shares-rest', 'projected: server CPU', 'Projected CPU for all other resources of 100,000 nodes'),
  ]),
  ...group('Faults and restarts', [
    select('leader-kill-writers', 'slowest write', 'Slowest write when the leader crashes'),
    select('leader-sigterm', 'longest time without an acknowledged write', 'Write outage when the leader shuts down'),
    select('slow-disk-follower', 'slow member: write p50', 'Put through a follower whose syncs take 500 ms'),
    select(
      'slow-disk-follower',
      'healthy member: write p50',
      'Put through a healthy member, beside that slow follower',
    ),
    select('restart-1000k', 'until healthy', 'Restart with 1,000,000 keys'),
    select('restart-100k', 'until healthy after kill -9', 'Restart after kill -9, with 100,000 keys'),
  ]),
  ...group('Throughput', [
    SEQUENTIAL_PUTS,
    select('put-10x50', 'rate', 'Concurrent puts'),
    select('range-10x50', 'rate', 'Concurrent reads of one key of 256 B on one member'),
    select('watch-1000', 'rate of events', 'Events to 1,000 watchers'),
    select('bulk-load', 'rate', 'Bulk load into three members'),
  ]),
  ...group('Space and maintenance', [
    select('kubernetes-5k-40000-b-objects', 'device bytes per payload byte', 'Write amplification with 40 kB objects'),
    select('database-size', '5 kB: after churn', 'Size of a database with 100 MB of values'),
    select('restart-100k', 'anonymous memory after writing', 'Memory without the page cache, with 100,000 small keys'),
    HASH,
    select('pauses', 'Snapshot: took', 'Time to save a snapshot'),
    select('pauses', 'Defragment: slowest put', 'Slowest put during defragmentation'),
    select('backup', 'time per put, 10 x 50', 'Time per put with a continuous backup, relative to none'),
  ]),
];

function group(heading: string, selections: readonly Selection[]): Selection[] {
  return selections.map((selection) => ({ ...selection, group: heading }));
}

function select(caseName: string, name: string, label: string): Selection {
  return { case: caseName, name, label };
}
