/** The suites, each a vitest project. A test file's path selects its suite (docs/internals/testing.md). */

export interface Suite {
  readonly include: string[];
  readonly exclude?: string[];
  readonly env?: Record<string, string>;
  /** False if the tests leave no state in their process, so that the files can share loaded modules. */
  readonly isolate?: boolean;
  readonly sequence?: { readonly groupOrder: number };
}

const folder = (name: string): string => `test/${name}/**/*.test.ts`;
const suffix = (name: string): string => `test/**/*.${name}.test.ts`;
const NOT_SHORT = ['long', 'plane'].map(suffix);
/** Long files that `.ci/run` has no time for. */
const EXTENDED = [
  'attack/*',
  'conformance/tls/chains',
  'doctor/campaign',
  'faults/accidents',
  'faults/damage',
  'faults/every-fault',
  'faults/memory',
  'faults/operators',
  'integration/api/reader-threads',
  'integration/backup/audit',
  'integration/backup/drain',
  'integration/backup/outage',
  'integration/backup/restore-at-start',
  'integration/backup/rollback',
  'integration/backup/stale-data',
  'integration/backup/undo',
  'integration/cluster-commands/at-once',
  'integration/cluster-commands/configure',
  'integration/cluster-commands/etcd',
  'integration/cluster-commands/joins',
  'integration/cluster-commands/life',
  'integration/cluster-commands/own-backup',
  'integration/cluster-commands/peer-port',
  'integration/cluster/discovery',
  'integration/cluster/etcdctl-cluster',
  'integration/cluster/member-data-loss',
  'integration/cluster/restored-cluster',
  'integration/commands/copy',
  'integration/commands/reading-commands',
  'integration/commands/undo',
  'integration/commands/usage',
  'integration/doctor/cluster',
  'integration/doctor/member',
  'integration/etcd/etcd-data-kill',
  'integration/etcd/migration',
  'integration/etcd/return-to-etcd',
  'integration/etcd/to-etcd',
  'integration/etcd/way-back',
  'integration/kubeadm/one-node',
  'integration/kubeadm/three-nodes',
  'integration/metrics/monitoring',
  'integration/network/client-connection',
  'integration/observability/tracing',
  'integration/observability/ui',
  'integration/observability/ui-deployments',
  'integration/observability/ui-keys',
  'integration/process/embedding-lifetime',
  'integration/releases/format-upgrade',
  'integration/storage/damaged-data',
  'integration/storage/defragment',
  'integration/storage/disk-full',
  'integration/storage/full-volume',
  'integration/storage/repair-safety',
  'integration/storage/scrub-growth',
  'k8s/apiserver/model',
  'model-check/model-check',
  'model-check/walks',
  'operator/campaign',
  'overload/bystanders',
  'overload/lanes',
  'overload/mechanisms',
  'overload/request-holders',
  'sim/mutations',
  'sim/new-seeds',
  'sim/sim',
  'tenants/campaign',
  'unit/deploy/chart-dependency',
  'unit/tools/cluster/configure',
].map((name) => `test/${name}.long.test.ts`);
/** Extended files that limit a latency, and so need the whole machine. */
const TIMED = ['test/integration/api/huge-range.long.test.ts'];

export const SUITES: Readonly<Record<string, Suite>> = {
  short: {
    include: ['test/**/*.test.ts'],
    exclude: [...NOT_SHORT, ...['unit', 'production', 'package', 'docker', 'kind', 'systemd'].map(folder)],
    env: { TEST_SWEEPS: 'sampled' },
    isolate: false,
  },
  unit: { include: [folder('unit')], exclude: NOT_SHORT, env: { TEST_SWEEPS: 'sampled' }, isolate: false },
  long: { include: ['long', 'sweep'].map(suffix), exclude: [...EXTENDED, ...TIMED] },
  extended: { include: EXTENDED },
  timed: { include: TIMED, sequence: { groupOrder: 2 } },
  // Its bursts need the whole machine, so it runs alone, after the others.
  production: { include: [folder('production')], sequence: { groupOrder: 1 } },
  'control-plane': { include: [suffix('plane')] },
  package: { include: [folder('package')] },
  docker: { include: [folder('docker')] },
  kind: { include: [folder('kind')] },
  systemd: { include: [folder('systemd')] },
};

/** What `npm test`, `npm run test:long` and `npm run test:extended` run. */
const GROUPS: Readonly<Record<string, string[]>> = {
  short: ['short', 'unit'],
  long: ['long', 'production'],
  extended: ['extended', 'timed'],
};
/** The suites whose files need no script to set them up. */
const PLAIN = [...Object.values(GROUPS).flat(), 'control-plane'];

/** The suites that run for a value of TEST_SUITE. A path on the command line selects files from all plain suites. */
export function chosenSuites(name: string, hasPaths: boolean): string[] {
  if (!(name in SUITES)) throw new Error(`TEST_SUITE=${name}: must be one of ${Object.keys(SUITES).join(', ')}`);
  if (hasPaths && PLAIN.includes(name)) return PLAIN;
  return GROUPS[name] ?? [name];
}
