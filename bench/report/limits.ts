/** Goals for quorate's figures: absolute ones, and multiples of etcd's figure in the same run. */

const PAUSE_MS_MAX = 20;
const RESTART_MS_MAX = 500;
const MEMORY_MB_MAX = 300;
/** Relative to a server without a backup. */
const BACKUP_TIMES_MAX: Readonly<Record<string, number>> = { 'time per put, 10 x 50': 1.05, 'p99 of single puts': 1.1 };

type Goal = { readonly case: RegExp; readonly name: RegExp } & (
  { readonly max: number } | { readonly timesEtcd: number }
);

const GOALS: readonly Goal[] = [
  { case: /^production/, name: /^light load: write p(50|99)$/, timesEtcd: 1 },
  { case: /^production/, name: /^(light load: failed writes|overload: cancelled watchers)$/, max: 0 },
  { case: /^production/, name: /^overload: greatest watch lag$/, max: 3 },
  { case: /^disturbance/, name: /(paused|undisturbed|again): failed writes$/, max: 0 },
  { case: /^disturbance/, name: /: (cancelled watchers|not normal at the end)$/, max: 0 },
  { case: /^disturbance/, name: /: until normal$/, max: 10 },
  { case: /^kubernetes-5k-(15|40)000-b/, name: /^device bytes per payload byte$/, timesEtcd: 1.2 },
  { case: /^kubernetes-5k-3-members$/, name: /peak anonymous memory$/, max: 400 },
  { case: /^kubernetes-(5|30)k/, name: /(^|: )failed writes$/, max: 0 },
  { case: /^kubernetes-5k$/, name: /^device write requests$/, timesEtcd: 1.2 },
  { case: /^kubernetes-5k$/, name: /^device write bytes$/, timesEtcd: 1.5 },
  { case: /^kubernetes-5k$/, name: /^3,000 IOPS: write p99$/, timesEtcd: 1 },
  { case: /^kubernetes-5k$/, name: /peak anonymous memory$/, max: 400 },
  { case: /^kubernetes-5k$/, name: /^cold restart .*: write p99$/, timesEtcd: 2 },
  { case: /^kubernetes-5k/, name: /^cold restart .*: until healthy$/, max: 2000 },
  { case: /^kubernetes-30k$/, name: /^write p99$/, timesEtcd: 0.2 },
  { case: /^capacity-/, name: /^overload: cancelled watchers$/, max: 0 },
  { case: /^capacity-/, name: /^overload: greatest watch lag$/, max: 2 },
  { case: /^capacity-/, name: /separate connection: failed writes$/, max: 0 },
  { case: /^capacity-/, name: /separate connection: write p99$/, timesEtcd: 0.2 },
  { case: /^(slow-disk-|leader-kill-writers)/, name: /(^|: )failed writes$/, max: 0 },
  { case: /^database-size$/, name: /: after (loading|churn)$/, timesEtcd: 1.1 },
  { case: /^database-size$/, name: /: share left after deleting half$/, max: 60 },
  { case: /^database-size$/, name: /NOSPACE$/, max: 0 },
];

/** The upper limit for this figure. Undefined if there is none, or if it depends on etcd and etcd did not run. */
export function limitOf(caseName: string, name: string, etcdMedian?: number): number | undefined {
  const goal = GOALS.find((each) => each.case.test(caseName) && each.name.test(name));
  if (goal !== undefined) {
    if ('max' in goal) return goal.max;
    return etcdMedian === undefined ? undefined : Number((goal.timesEtcd * etcdMedian).toPrecision(4));
  }
  if (caseName === 'pauses' && name.endsWith(': longest pause of the loop')) return PAUSE_MS_MAX;
  if (caseName === 'backup') return BACKUP_TIMES_MAX[name];
  if (!caseName.startsWith('restart-')) return undefined;
  if (name === 'until healthy') return RESTART_MS_MAX;
  return name.startsWith('anonymous memory') ? MEMORY_MB_MAX : undefined;
}
