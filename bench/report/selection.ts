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
const CAPACITY = select(PRODUCTION, 'capacity', 'Capacity: the highest sustained rate of Kubernetes writes');
const LATENCY = select(PRODUCTION, 'light load: write p99', 'p99 latency at 150 writes/s');
const CPU = select(PRODUCTION, 'light load: server CPU', 'CPU of all members at 150 writes/s');
const CRASH = select(
  'leader-kill-writers',
  'slowest write',
  "Slowest small put, without TLS, when the leader's process dies",
);
const SEQUENTIAL_PUTS = select('put-1x1', 'rate', 'Sequential small puts to one member, without TLS');

/** For README.md: at most six rows. */
export const HEADLINES: Headlines = {
  rows: [CAPACITY, LATENCY, CRASH, SEQUENTIAL_PUTS],
  etcdAhead: [CPU],
};

/** For docs/benchmarks.md. At most 40 rows, with those in which etcd is ahead. The rest stays in bench/published.json. */
export const SUMMARY: readonly Selection[] = [
  ...group('The production shape', [
    CAPACITY,
    select(PRODUCTION, 'light load: write p50', 'Median latency at 150 writes/s'),
    LATENCY,
    CPU,
    select(
      'write-cost-3-members',
      '300 writes/s: peak anonymous memory',
      'Memory without the page cache at 300 writes/s',
    ),
    select('write-cost-3-members', 'mix: CPU per write', 'CPU per write with 24 in flight'),
  ]),
  ...group('Pauses and overload in the production shape', [
    select(
      DISTURBANCE,
      'leader paused: until normal',
      'Time until service is normal, after the leader pauses for 2 s at 60% of each capacity',
    ),
    select(DISTURBANCE, 'leader paused: failed writes', 'Writes that fail when the leader pauses for 2 s'),
    select(
      PRODUCTION,
      'overload: greatest watch lag',
      'Greatest lag of a watcher, under writes at twice each capacity',
    ),
    select(
      PRODUCTION,
      'overload: peak anonymous memory',
      'Memory without the page cache, under writes at twice each capacity',
    ),
  ]),
  ...group('One member under the load of 5,000 nodes', [
    select('kubernetes-5k', '3,000 IOPS: server CPU', 'CPU'),
    select('kubernetes-5k', '3,000 IOPS: peak anonymous memory', 'Memory without the page cache'),
    select('list-paged-5k', 'duration', 'LIST of 150,000 pods'),
  ]),
  ...group('A Kubernetes cluster that is split over three stores', [
    select('shares-leases', 'capacity', 'Write capacity of the store for Leases'),
    select('shares-events', 'capacity', 'Write capacity of the store for Events'),
    select('shares-rest', 'capacity', 'Write capacity of the store for all other resources'),
  ]),
  ...group('Faults and restarts', [
    CRASH,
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
    select('kubernetes-5k', 'device bytes per payload byte', 'Write amplification with 5 kB objects'),
    select('kubernetes-5k-40000-b-objects', 'device bytes per payload byte', 'Write amplification with 40 kB objects'),
    select('database-size', '5 kB: after churn', 'Size of a database with 100 MB of values'),
    select('restart-100k', 'anonymous memory after writing', 'Memory without the page cache, with 100,000 small keys'),
    select('scans', 'HashKV: took', 'Time to hash the store (HashKV)'),
    select('scans', 'Snapshot: took', 'Time to save a snapshot'),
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
