/** The command line of the fault campaign: `npm run faults -- --help`. README.md describes the fault types. */
import yargs from 'yargs';
import { faultyDisksUnavailable } from '../support/faulty-disk.ts';
import { withBundle } from '../support/quorate-process.ts';
import { etcdBinDir, NO_ETCD } from '../support/real-etcd.ts';
import { exitOnSignals, oneOf } from '../support/rounds.ts';
import { PEER_RELEASES } from '../support/released-quorate.ts';
import { STORES } from './accidents/destination.ts';
import { AccidentFaults } from './accidents/round.ts';
import { runCampaign, type FaultType } from './campaign.ts';
import { BackupFaults } from './crash/backup-round.ts';
import { CrashFaults } from './crash/round.ts';
import { SCENARIOS } from './damage/outcome.ts';
import { DamageFaults } from './damage/round.ts';
import { memoryLimitsUnavailable } from './memory/cluster.ts';
import { MemoryFaults } from './memory/round.ts';
import { EXPECTATIONS } from './memory/verdict.ts';
import { namespacesMissing } from './network/namespaces.ts';
import { OperatorFaults } from './operators/round.ts';
import { ClusterFaults } from './round.ts';

const TYPE_NAMES = ['cluster', 'operators', 'crash', 'backup', 'accidents', 'damage', 'memory'] as const;

const args = yargs(process.argv.slice(2))
  .scriptName('npm run faults --')
  .parserConfiguration({ 'duplicate-arguments-array': false })
  .options({
    type: { choices: TYPE_NAMES, default: 'cluster' as const, describe: 'the fault type' },
    operators: { type: 'boolean', describe: 'short for --type operators' },
    seed: { type: 'number', default: Date.now() % 1_000_000, defaultDescription: 'from the clock' },
    rounds: { type: 'number', describe: 'how many rounds to run' },
    round: { type: 'number', describe: 'run only this round' },
    jobs: { type: 'number', default: 1, describe: 'rounds that run at the same time' },
    'keep-going': { type: 'boolean', default: false, describe: 'continue after a failed round' },
    verbose: { type: 'boolean', default: false, describe: 'print each step, and keep all logs' },
    target: { alias: 'server', choices: ['quorate', 'etcd'] as const, default: 'quorate' as const },
    members: { type: 'number', describe: 'cluster, accidents, damage, memory: the size of each cluster' },
    only: { type: 'string', describe: 'cluster, accidents, damage, memory: what to draw from, separated by commas' },
    network: { choices: ['proxy', 'namespaces'] as const, default: 'proxy' as const, describe: 'cluster: the links' },
    mixed: { type: 'string', describe: 'cluster: what the first members run, such as etcd,/path/to/an/older/quorate' },
    'peer-tls': { type: 'boolean', default: false, describe: 'cluster: TLS between the members' },
    'value-bytes': { type: 'number', describe: 'cluster: makes some values large, up to this size' },
    'round-trip': { type: 'number', describe: 'cluster: the latency between members, in ms' },
    'heartbeat-interval': { type: 'number', default: 100, describe: 'cluster: in ms' },
    'election-timeout': { type: 'number', default: 1000, describe: 'cluster: in ms' },
    megabytes: { type: 'number', default: 200, describe: 'operators: the size of the data' },
    steps: { type: 'number', default: 4, describe: 'operators: steps per round' },
    store: { choices: STORES, default: 'folder' as const, describe: "accidents: the backup's destination" },
    release: { choices: PEER_RELEASES, string: true, describe: 'accidents: run this release instead' },
    'memory-mib': { type: 'number', describe: "memory: each member's limit" },
    seconds: { type: 'number', default: 20, describe: 'memory: how long the loads run' },
    expect: { choices: EXPECTATIONS, default: 'parity' as const, describe: 'memory: what a round must show' },
    faults: { type: 'number', default: 500, describe: 'damage: end after this many faults' },
  })
  .check((given) => {
    for (const [name, value] of Object.entries(given)) {
      const min = name === 'seed' ? 0 : 1;
      if (typeof value === 'number' && !(Number.isInteger(value) && value >= min))
        throw new Error(`--${name} must be an integer of at least ${min}`);
    }
    return true;
  })
  .version(false)
  .strict()
  .wrap(120)
  .parseSync();

const { target: kind, members, seed } = args;
const only = args.only?.split(',');

interface TypeEntry {
  readonly defaultRounds: number;
  readonly isQuorateOnly?: boolean;
  /** Why this machine cannot run it. */
  readonly unavailable?: () => string | undefined;
  readonly create: () => FaultType;
}

const TYPES: Readonly<Record<(typeof TYPE_NAMES)[number], TypeEntry>> = {
  cluster: {
    defaultRounds: 20,
    unavailable: () => (args.network === 'namespaces' ? namespacesMissing() : undefined),
    create: () => {
      const {
        network,
        peerTls,
        valueBytes: valueBytesMax,
        heartbeatInterval: heartbeatMs,
        electionTimeout: electionMs,
      } = args;
      const mixed = args.mixed?.split(',');
      const timing = { heartbeatMs, electionMs, roundTripMs: args.roundTrip };
      return new ClusterFaults({
        kind,
        mixed,
        members: members ?? 3,
        only,
        network,
        peerTls,
        valueBytesMax,
        ...timing,
      });
    },
  },
  operators: { defaultRounds: 20, isQuorateOnly: true, create: () => new OperatorFaults(args) },
  crash: { defaultRounds: 1000, create: () => new CrashFaults(kind) },
  backup: { defaultRounds: 200, isQuorateOnly: true, create: () => new BackupFaults() },
  accidents: {
    defaultRounds: 50,
    isQuorateOnly: true,
    create: () => new AccidentFaults({ store: args.store, release: args.release, only, members }),
  },
  damage: {
    defaultRounds: args.faults,
    unavailable: faultyDisksUnavailable,
    create: () =>
      new DamageFaults({
        kind,
        members,
        faults: args.faults,
        scenarios: only?.map((name) => oneOf('only', name, SCENARIOS)),
      }),
  },
  memory: {
    defaultRounds: 60,
    isQuorateOnly: true,
    unavailable: memoryLimitsUnavailable,
    create: () =>
      new MemoryFaults({
        memoryMib: args.memoryMib,
        members,
        only,
        loadMs: args.seconds * 1000,
        expected: args.expect,
      }),
  },
};

async function main(): Promise<number> {
  const name = args.operators === true ? 'operators' : args.type;
  const { defaultRounds, isQuorateOnly, unavailable, create } = TYPES[name];
  if (isQuorateOnly === true && kind === 'etcd') throw new Error(`the fault type ${name} has no --target etcd`);
  const reason = kind === 'etcd' && etcdBinDir() === undefined ? NO_ETCD : unavailable?.();
  if (reason !== undefined) {
    console.log(`skipped: ${reason}`);
    return 0;
  }
  const type = create();
  console.log(`${name} faults on ${kind}, seed ${seed}`);
  const rounds = args.round === undefined ? (args.rounds ?? defaultRounds) : 1;
  const failures = await runCampaign(type, { ...args, rounds, firstRound: args.round ?? 1, print: console.log });
  if (type.summary !== undefined) console.log(type.summary());
  console.log(`${process.uptime().toFixed(0)} s; failed rounds: ${failures.length}`);
  return failures.length === 0 ? 0 : 1;
}

exitOnSignals();
process.exit(await withBundle(main));
