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
  local: 'local disk',
  cloud: 'good cloud disk',
  network: 'replicated storage',
  consumer: 'SSD with a slow flush',
  slow: 'cheap cloud disk',
} as const;
type Disk = keyof typeof DISKS;

/** A kind of disk, and the round trip between the members if they are apart. */
type Setting = readonly [disk: Disk, roundTripMs?: number];

const RECOMMENDED: readonly Setting[] = [['cloud', 2], ['cloud', 10], ['network', 2], ['network', 10], ['local']];
const SLOW: readonly Setting[] = [['consumer'], ['slow']];

const LATENCIES = { 'write p50': 'Median write', 'write p99': 'p99 write', 'read p50': 'Median read' } as const;

function nameOf([disk, roundTripMs]: Setting): string {
  return roundTripMs === undefined ? DISKS[disk] : `${DISKS[disk]}, ${roundTripMs} ms apart`;
}

function latency(figure: keyof typeof LATENCIES, setting: Setting): Selection {
  const [disk, roundTripMs] = setting;
  const caseName = roundTripMs === undefined ? 'disks' : `zones-${roundTripMs}ms`;
  return select(caseName, `${disk}: ${figure}`, `${LATENCIES[figure]}, ${nameOf(setting)}`);
}

const medians = (setting: Setting): Selection[] => [latency('write p50', setting), latency('read p50', setting)];
export const fioOn = (disk: Disk): Selection => select('fio', `${disk}: sync p99`, DISKS[disk]);
const COMPACTION = select('compaction', 'duration', 'Duration of a compaction, cheap cloud disk');
const LATE = select('compaction', 'share failed or over 1 s', 'Requests that fail or take over 1 s during it');
const CPU = select('disks', 'local: server CPU', 'CPU of all members, local disk');
const FIRST_WRITE = 'until the first write through the others';
const CRASH = select('leader-kill', FIRST_WRITE, "Outage: leader's process dies");
const SHUTDOWN = select('leader-sigterm', 'longest time without an acknowledged write', 'Outage: leader shuts down');
const FAILOVERS = [CRASH, select('leader-freeze', FIRST_WRITE, "Outage: leader's machine dies"), SHUTDOWN];

/** For README.md: at most ten rows. */
export const HEADLINES: Headlines = {
  rows: [
    ...RECOMMENDED.flatMap((setting) => group(`Write / read, ${nameOf(setting)}`, medians(setting))),
    // The ratio of reads on these disks varies too much between runs for a headline.
    ...SLOW.flatMap((setting) => group(`Write, ${nameOf(setting)}`, [latency('write p50', setting)])),
    ...FAILOVERS,
  ],
  etcdAhead: [latency('write p50', ['local']), SHUTDOWN, CPU],
};

export const FACTS: readonly Fact[] = [
  {
    figure: latency('write p50', ['cloud', 10]),
    sentence: (quorate, etcd) =>
      `**On recommended disks, results are mixed.** With good cloud disks 10 ms apart, a write takes ${quorate}, not ${etcd}. At 2 ms, the two are level. On a local disk, etcd is faster.`,
  },
  {
    figure: latency('write p50', ['slow']),
    sentence: (quorate, etcd) =>
      `**Slower disks hurt less.** On a cheap cloud disk, a write takes ${quorate}, not ${etcd}.`,
  },
  {
    figure: CRASH,
    sentence: (quorate, etcd) =>
      `**If the leader's process dies**, writes resume after ${quorate}, not ${etcd}. If its machine dies, both wait for the election timeout.`,
  },
];

/** These sentences follow the README's table. Each needs the other to be fair. */
export const TRADE_OFF: readonly Fact[] = [
  {
    figure: COMPACTION,
    sentence: (quorate, etcd) => `On the cheap disk, a compaction takes quorate ${quorate}, and etcd ${etcd}.`,
  },
  {
    figure: LATE,
    sentence: (quorate, etcd) =>
      `Meanwhile, ${quorate} of requests fail or exceed 1 s on quorate, and ${etcd} on etcd.`,
  },
];

/** For docs/benchmarks.md. At most 40 rows, with those in which etcd is ahead. The rest stays in bench/published.json. */
export const SUMMARY: readonly Selection[] = [
  ...group('Latency by kind of disk', [
    latency('write p50', ['cloud']),
    latency('write p99', ['cloud', 2]),
    ...[...RECOMMENDED, ...SLOW].flatMap(medians),
    CPU,
    select('api-server', 'create p50', "kube-apiserver's median create, cheap cloud disk"),
  ]),
  ...group('Faults and background work', [...FAILOVERS, COMPACTION, LATE]),
  ...group('The production shape', [
    select(PRODUCTION, 'capacity', 'Capacity: the highest sustained rate of Kubernetes writes'),
    select(PRODUCTION, 'light load: write p50', 'Median latency at 150 writes/s'),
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
  ...group('One member under the load of 5,000 nodes, which overloads etcd here', [
    select('kubernetes-5k', '3,000 IOPS: successful writes', 'Successful writes, of 1,500/s sent'),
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
