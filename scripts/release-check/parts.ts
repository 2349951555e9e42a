/** The parts of the release check: what CI omits because it takes too long or needs programs that CI lacks. */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { memoryLimitsUnavailable } from '../../test/faults/memory/cluster.ts';
import { HAPROXY } from '../../test/faults/memory/routes.ts';
import { powerCutsUnavailable } from '../../test/faults/power/loop-disk.ts';
import { NAMESPACES } from '../../test/operator/campaign.ts';
import { faultyDisksUnavailable } from '../../test/support/faulty-disk.ts';
import { PREVIOUS, releaseCommit } from '../../test/support/released-quorate.ts';

export type Environment = Readonly<Record<string, string | undefined>>;

export interface Part {
  readonly name: string;
  readonly summary: string;
  /** An npm script that runs vitest, and its arguments. */
  readonly script: readonly string[];
  readonly env?: Environment;
  /** Why the part cannot run; undefined if it can. */
  readonly missing?: (env: Environment) => string | undefined;
}

/** Requires a variable that names a folder with these programs. */
function programsIn(variable: string, ...programs: string[]): NonNullable<Part['missing']> {
  return (env) => {
    const folder = env[variable] ?? '';
    if (folder === '') return `set ${variable} to a folder with ${programs.join(', ')}`;
    const absent = programs.filter((program) => !existsSync(join(folder, program)));
    return absent.length === 0 ? undefined : `${variable}=${folder} has no ${absent.join(', ')}`;
  };
}

/** Requires this series of etcd. With another, a part would skip the tests that need it, and pass. */
function etcdIn(variable: string, series: string): NonNullable<Part['missing']> {
  return (env) => {
    const absent = programsIn(variable, 'etcd', 'etcdctl', 'etcdutl')(env);
    if (absent !== undefined) return absent;
    const folder = env[variable] ?? '';
    const { stdout } = spawnSync(join(folder, 'etcd'), ['--version'], { encoding: 'utf8' });
    const version = /^etcd Version: (\S+)/m.exec(stdout)?.[1] ?? 'of an unknown version';
    return version.startsWith(`${series}.`) ? undefined : `${variable}=${folder} has etcd ${version}, not ${series}`;
  };
}

const etcd = etcdIn('ETCD_BIN_DIR', '3.7');

/** Adds the tests that run only etcd, and runs the campaigns at full length. */
const FULL = { TARGET: 'both', TEST_LENGTH: 'full' };

export const PARTS: readonly Part[] = [
  {
    name: 'short',
    summary: 'The short suite against the etcd in ETCD_BIN_DIR',
    script: ['test'],
    env: FULL,
    missing: etcd,
  },
  {
    name: 'long',
    summary: 'The long suite against the etcd in ETCD_BIN_DIR, with the campaigns at full length',
    script: ['test:long'],
    env: { ...FULL, QUORATE_KILL_EVERY_STEP: '1' },
    missing: etcd,
  },
  {
    name: 'extended',
    summary: 'The extended suite, in the same way',
    script: ['test:extended'],
    env: { ...FULL, QUORATE_KILL_EVERY_STEP: '1' },
    missing: etcd,
  },
  {
    name: 'simulator',
    summary: '600 new seeds of the simulator',
    script: ['test', 'test/sim/new-seeds'],
    env: { SIM_SEEDS: '600' },
  },
  {
    name: 'cluster-faults',
    summary: 'Every fault on real clusters, twice, on a new seed',
    script: ['test', 'test/faults/every-fault'],
    env: { CLUSTER_FAULTS: 'all' },
  },
  {
    name: 'accidents',
    summary: '50 rounds of backup accidents with a folder and with S3, on a new seed',
    script: ['test', 'test/faults/accidents.long.test.ts'],
    env: { ACCIDENT_ROUNDS: '50', TEST_LENGTH: 'full' },
    missing: () => releaseCommit('0.7.0')(),
  },
  {
    name: 'tenants',
    summary: '30 rounds of the tenant campaign on new seeds, and its failures on 0.7.0',
    script: ['test', 'test/tenants'],
    env: { TENANT_ROUNDS: '30', TEST_LENGTH: 'full' },
    missing: () => releaseCommit('0.7.0')(),
  },
  {
    name: 'differential',
    summary: '100,000 random operations on quorate and etcd, on a new seed',
    script: ['test', 'test/differential/differential'],
    env: { ...FULL, OPS: '100000' },
  },
  {
    name: 'grpc-js',
    summary: 'The API tests on the fallback transport, without those of the wire format',
    script: ['test', 'test/conformance/api'],
    env: { QUORATE_TRANSPORT: 'grpc-js' },
  },
  {
    name: 'etcd-3.5',
    summary: "The API tests' expectations, and adopt and revert, on Debian's etcd 3.5",
    script: ['test', 'test/conformance', 'test/integration/kubeadm'],
    env: { TARGET: 'etcd', ETCD_BIN_DIR: '', QUORATE_KILL_EVERY_STEP: '1' },
  },
  {
    name: 'etcd-3.8',
    summary: 'Data and mixed clusters of the etcd in ETCD_3_8_BIN_DIR',
    script: ['test', 'test/integration/etcd/etcd-3-8'],
    env: { ETCD_BIN_DIR: process.env['ETCD_3_8_BIN_DIR'] },
    missing: etcdIn('ETCD_3_8_BIN_DIR', '3.8'),
  },
  {
    name: 'migration',
    summary: 'The migration from etcd and back, member by member',
    script: ['test', 'test/integration/etcd/migration.long.test.ts'],
    env: { MIGRATION: 'long' },
    missing: etcd,
  },
  {
    name: 'operator',
    summary: '60 lives of the operator campaign on new seeds, and its planted bugs',
    script: ['test', 'test/operator'],
    env: { OPERATOR_LIVES: '60' },
    missing: NAMESPACES,
  },
  {
    name: 'doctor',
    summary: "The doctor campaign's causes of slowness",
    script: ['test', 'test/doctor/causes'],
    env: { DOCTOR_CAUSES: 'all' },
    missing: () => memoryLimitsUnavailable() ?? faultyDisksUnavailable(),
  },
  {
    name: 'memory',
    summary: '60 rounds of the memory campaign on a new seed, with etcd and the previous release as controls',
    script: ['test', 'test/faults/memory.long.test.ts'],
    env: { MEMORY_ROUNDS: '60' },
    missing: (env) => etcd(env) ?? memoryLimitsUnavailable() ?? HAPROXY() ?? releaseCommit(PREVIOUS)(),
  },
  {
    name: 'power-cuts',
    summary: '100 power cuts on ext4 and XFS, and a control without the sync of the WAL',
    script: ['test', 'test/faults/power'],
    env: { POWER_CUTS: '25', TEST_LENGTH: 'full' },
    missing: powerCutsUnavailable,
  },
  {
    name: 'walks',
    summary: "Ten minutes of the model checker's random walks, from a new seed",
    script: ['test', 'test/model-check/walks'],
    env: { WALK_MINUTES: '10', TEST_LENGTH: 'full' },
  },
  {
    name: 'soak',
    summary: 'A soak of 20 minutes, and a short one with planted leaks',
    script: ['test', 'test/soak'],
    env: { SOAK_MINUTES: '20' },
  },
  {
    name: 'kubeadm',
    summary: '20 lives of the operator campaign on kubeadm nodes with etcd 3.5, and killed commands',
    script: ['test', 'test/operator'],
    env: { KUBEADM_LIVES: '20', ETCD_BIN_DIR: '' },
    missing: () => NAMESPACES(),
  },
  {
    name: 's3',
    summary: 'Backups to an S3 server that verifies signatures',
    script: ['test', 'test/conformance/object-store/s3', 'test/integration/backup/s3.long.test.ts'],
    missing: ({ VERSITYGW = '' }) =>
      existsSync(VERSITYGW) ? undefined : 'set VERSITYGW to the executable of versitygw',
  },
  {
    name: 'control-plane',
    summary: 'The compliance suite, several stores, undo and the chart on a real control plane',
    script: ['plane:test'],
    missing: programsIn('KUBEBUILDER_ASSETS', 'kube-apiserver', 'kube-controller-manager', 'kube-scheduler', 'kubectl'),
  },
  {
    name: 'package',
    summary: 'The package with every package manager on every Node, and the TLS tests on each Node',
    script: ['package:test'],
    env: FULL,
  },
  {
    name: 'containers',
    summary: "The container tests, with Kubernetes' own lease durations",
    script: ['docker:test'],
    env: { DOCKER_TESTS: 'long' },
  },
  { name: 'kind', summary: 'All Kind and kubeadm scenarios', script: ['kind:test'] },
  {
    name: 'systemd',
    summary: "A cluster's whole life on real systemd",
    script: ['systemd:test'],
    missing: ({ PATH = '' }) =>
      ['systemd-nspawn', 'mmdebstrap', 'bindfs'].every((tool) =>
        PATH.split(':').some((dir) => existsSync(join(dir, tool))),
      )
        ? undefined
        : 'install systemd-nspawn, mmdebstrap and bindfs',
  },
];
