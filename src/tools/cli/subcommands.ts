/** The subcommands, selected by the first argument after etcdctl's global flags, and run by run-subcommand.ts. */
import type { Options } from 'yargs';
import { COMMANDS } from '#adapters/config/commands.ts';
import { versionText } from '#adapters/config/version.ts';
import { splitCommandLine } from './client/flags.ts';
import type { Output } from './output.ts';

export type { Output };

export interface Subcommand {
  readonly name: string;
  /** In yargs' notation. */
  readonly positionals?: string;
  readonly description: string;
  readonly options?: Readonly<Record<string, Options>>;
  /** Resolves to the exit code. */
  run(output: Output, args: Readonly<Record<string, unknown>>): Promise<number>;
}

const HEALTH_URL = 'http://127.0.0.1:2379';

const HEALTH: Subcommand = {
  name: 'health',
  description: COMMANDS.health.description,
  options: {
    url: { type: 'string', defaultDescription: HEALTH_URL, describe: 'where it listens' },
    'of-process': { type: 'number', describe: 'instead: its process id; the URL is taken from its flags' },
  },
  run: async (output, args) => {
    const { url = HEALTH_URL, 'of-process': pid } = args;
    if ('url' in args && pid !== undefined) output.error('Warning: --url has no effect with --of-process');
    const { defaultHealth, healthAt, healthOfProcess } = await import('./health.ts');
    const probe = 'url' in args ? healthAt : defaultHealth;
    const { isHealthy, text } = await (typeof pid === 'number' ? healthOfProcess(pid) : probe(String(url)));
    if (isHealthy) output.out(text);
    else output.error(text);
    return isHealthy ? 0 : 1;
  },
};

const KEEP_HISTORY: Subcommand = {
  name: 'keep-history',
  positionals: '[path]',
  description: COMMANDS['keep-history'].description,
  options: {
    path: { type: 'string', hidden: true },
    'data-dir': { type: 'string', describe: "the member's data directory" },
  },
  run: async (output, args) => {
    const { directoryOf } = await import('./data/directory-options.ts');
    const { keepHistoryIn } = await import('./keep-history.ts');
    output.out(keepHistoryIn(directoryOf(args).dataDir));
    return 0;
  },
};

const VERSION: Subcommand = {
  name: 'version',
  description: COMMANDS.version.description,
  run: (output) => {
    output.out(versionText());
    return Promise.resolve(0);
  },
};

/** etcd's proxy modes, which quorate does not implement. etcd's own binaries work in front of quorate. */
const OUT_OF_SCOPE = [
  { name: 'gateway', description: "etcd's TCP gateway" },
  { name: 'grpc-proxy', description: "etcd's gRPC proxy" },
] as const;

export const SUBCOMMANDS: readonly Subcommand[] = [
  HEALTH,
  KEEP_HISTORY,
  VERSION,
  ...OUT_OF_SCOPE.map(({ name, description }): Subcommand => ({
    name,
    description: `(not here) ${description}`,
    run: (output) => {
      output.error(`'${name}': ${description} is not part of quorate; run etcd's own in front of it`);
      return Promise.resolve(1);
    },
  })),
];

/** They declare the connection flags that they use, and reject the others. */
export const CLUSTER_COMMANDS: readonly string[] = [
  'init',
  'invite',
  'join',
  'leave',
  'members',
  'can-stop',
  'configure',
  'certs',
  'recover',
  'adopt',
  'revert',
];

/** The commands whose modules are loaded only when one of them runs. */
export const DATA_COMMANDS: readonly string[] = [
  'audit',
  'snapshot',
  'hashkv',
  'inspect',
  'backups',
  'restore',
  'doctor',
  'drill',
  'undo',
  'history',
  'copy',
  'to-etcd',
  'usage',
  'verify',
  ...CLUSTER_COMMANDS,
];

export function isSubcommand(argv: readonly string[]): boolean {
  const [first = ''] = splitCommandLine(argv).command;
  return Object.hasOwn(COMMANDS, first) || SUBCOMMANDS.some(({ name }) => name === first);
}
