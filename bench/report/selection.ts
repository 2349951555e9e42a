/** Which of the stored results the documents show. */

export interface Selection {
  readonly case: string;
  /** The name of the measurement within the case. */
  readonly name: string;
  /** How the documents describe the figure. */
  readonly label: string;
  readonly isTls?: boolean;
  /** The heading under which docs/benchmarks.md shows the figure, or the README's row that it shares with another. */
  readonly group?: string;
}

export interface Headlines {
  readonly rows: readonly Selection[];
  /** The first of these in which etcd is ahead is added, unless `rows` has it. */
  readonly etcdAhead: readonly Selection[];
}

/** A reason to choose quorate, in the README's first screen. */
export interface Fact {
  readonly figure: Selection;
  readonly sentence: (quorate: string, etcd: string) => string;
}

const PRODUCTION = 'production-3-members';
const DISKS = {
  local: 'fast local disk',
  cloud: 'good cloud disk',
  network: 'replicated storage',
  consumer: 'SSD with a slow flush',
  slow: 'cheap cloud disk',
} as const;
type Disk = keyof typeof DISKS;
const ALL_DISKS = Object.keys(DISKS) as Disk[];

const writeOn = (disk: Disk): Selection => select('disks', `${disk}: write p50`, `Median write, ${DISKS[disk]}`);
const readOn = (disk: Disk): Selection => select('disks', `${disk}: read p50`, `Median read, ${DISKS[disk]}`);
const writeAndReadOn = (disk: Disk): readonly Selection[] =>
  group(`Write / read, ${DISKS[disk]}`, [writeOn(disk), readOn(disk)]);
export const fioOn = (disk: Disk): Selection => select('fio', `${disk}: sync p99`, DISKS[disk]);
const API_SERVER = [
  select('api-server', 'create p50', "kube-apiserver's median create, cheap cloud disk"),
  select('api-server', 'update p50', "kube-apiserver's median update, cheap cloud disk"),
];
const COMPACTION = select('disks', 'compaction: write p50', 'Write during a compaction, cheap cloud disk');
const LATE = select('disks', 'compaction: failed or over 1 s', 'Over 1 s or failed in a compaction, cheap cloud disk');
const REBOOT = select('reboot', 'until the first full list', 'Reboot to first full list, cheap cloud disk');
const CRASH = select(
  'leader-kill',
  'until the first write through the others',
  "Outage when the leader's process dies",
);
const CPU = select('disks', 'local: server CPU', 'CPU of all members, fast local disk');
const SHUTDOWN = select(
  'leader-sigterm',
  'longest time without an acknowledged write',
  'Outage when the leader shuts down',
);

/** For README.md: at most ten rows. */
export const HEADLINES: Headlines = {
  rows: [
    ...writeAndReadOn('local'),
    // Reads on this disk are a tie, and their ratio varies too much between runs for a headline.
    ...group(`Write, ${DISKS.cloud}`, [writeOn('cloud')]),
    ...group(`Write, ${DISKS.network}`, [writeOn('network')]),
    ...writeAndReadOn('consumer'),
    ...writeAndReadOn('slow'),
    ...group(`kube-apiserver's create / update, ${DISKS.slow}`, API_SERVER),
    LATE,
    REBOOT,
    CRASH,
  ],
  etcdAhead: [writeOn('local'), CPU, SHUTDOWN],
};

export const FACTS: readonly Fact[] = [
  {
    figure: writeOn('network'),
    sentence: (quorate, etcd) =>
      `**On recommended disks, results are mixed.** etcd writes faster on a local disk, and equally fast on a good cloud disk. On replicated storage, quorate takes ${quorate}, not ${etcd}.`,
  },
  {
    figure: writeOn('slow'),
    sentence: (quorate, etcd) =>
      `**Slower disks hurt less.** On a cheap cloud disk, a write takes ${quorate}, not ${etcd}.`,
  },
  {
    figure: CRASH,
    sentence: (quorate, etcd) =>
      `**If the leader's process dies**, writes resume after ${quorate}, not ${etcd}. If its machine dies, both wait for the election timeout.`,
  },
];

/** Follows the README's table, because its runs disagree too much for a headline. */
export const CAVEAT: Fact = {
  figure: SHUTDOWN,
  sentence: (quorate, etcd) =>
    `In the leader's orderly shutdown, quorate has no lead: writes pause for ${quorate}, against etcd's ${etcd}.`,
};

/** For docs/benchmarks.md. At most 40 rows, with those in which etcd is ahead. The rest stays in bench/published.json. */
export const SUMMARY: readonly Selection[] = [
  ...group('Latency by kind of disk', [
    ...ALL_DISKS.flatMap((disk) => [
      writeOn(disk),
      select('disks', `${disk}: write p99`, `p99 write, ${DISKS[disk]}`),
      readOn(disk),
    ]),
    CPU,
    ...API_SERVER,
  ]),
  ...group('Faults and background work', [
    COMPACTION,
    LATE,
    select('disks', 'compaction: failed requests', 'Of those, failed'),
    REBOOT,
    CRASH,
    SHUTDOWN,
  ]),
  ...group('The production shape', [
    select(PRODUCTION, 'capacity', 'Capacity: the highest sustained rate of Kubernetes writes'),
    select(PRODUCTION, 'light load: write p99', 'p99 latency at 150 writes/s'),
    select(PRODUCTION, 'light load: server CPU', 'CPU of all members at 150 writes/s'),
    select(
      'write-cost-3-members',
      '300 writes/s: peak anonymous memory',
      'Memory without the page cache at 300 writes/s',
    ),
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
  ]),
  ...group('A Kubernetes cluster that is split over three stores', [
    select('shares-leases', 'capacity', 'Write capacity of the store for Leases'),
    select('shares-events', 'capacity', 'Write capacity of the store for Events'),
    select('shares-rest', 'capacity', 'Write capacity of the store for all other resources'),
  ]),
  ...group('Space and maintenance', [
    select('bulk-load', 'rate', 'Bulk load into three members'),
    select('kubernetes-5k-40000-b-objects', 'device bytes per payload byte', 'Write amplification with 40 kB objects'),
    select('database-size', '5 kB: after churn', 'Size of a database with 100 MB of values'),
    select('scans', 'HashKV: took', 'Time to hash the store (HashKV)'),
    select('backup', 'time per put, 10 x 50', 'Time per put with a continuous backup, relative to none'),
  ]),
];

function group(heading: string, selections: readonly Selection[]): Selection[] {
  return selections.map((selection) => ({ ...selection, group: heading }));
}

function select(caseName: string, name: string, label: string): Selection {
  return { case: caseName, name, label };
}
