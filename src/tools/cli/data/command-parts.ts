/** Helpers shared by the data commands. */
import { messageOf } from '#core/base/thrown.ts';
import type { Options } from 'yargs';
import { parseGoDurationMs } from '#adapters/config/go-values.ts';
import { parseInitialCluster } from '#adapters/config/initial-cluster.ts';
import { parseUrlAddress } from '#adapters/config/url-address.ts';
import type { Output } from '../output.ts';
import type { RestoreOptions } from '#member/restore/restore.ts';

/** The exit code of etcd's tools for invalid arguments. */
const EXIT_BAD_ARGUMENTS = 128;

export class BadArguments extends Error {
  override readonly name = 'BadArguments';
}

export type Args = Readonly<Record<string, unknown>>;

/** Resolves to the exit code. */
export async function guarded(output: Output, run: () => Promise<string>): Promise<number> {
  try {
    output.out(await run());
    return 0;
  } catch (error) {
    output.error(`Error: ${messageOf(error)}`);
    return error instanceof BadArguments ? EXIT_BAD_ARGUMENTS : 1;
  }
}

/** Options that describe the member whose data directory is created. */
export const NEW_MEMBER_OPTIONS = {
  'data-dir': { type: 'string', default: '', describe: 'path to the output data directory; <name>.etcd if not given' },
  'wal-dir': { type: 'string', default: '', describe: 'path to the WAL directory, if not in the data directory' },
  name: { type: 'string', default: 'default', describe: "this member's name" },
  'initial-cluster': {
    type: 'string',
    default: 'default=http://localhost:2380',
    describe: 'the members of the new cluster',
  },
  'initial-cluster-token': { type: 'string', default: 'etcd-cluster', describe: 'the token of the new cluster' },
  'initial-advertise-peer-urls': {
    type: 'string',
    default: 'http://localhost:2380',
    describe: "this member's peer URLs",
  },
} as const satisfies Record<string, Options>;

export function newMember(args: Args): Omit<RestoreOptions, 'file' | 'skipHashCheck' | 'bumpRevision'> {
  return {
    dataDir: text(args, 'data-dir') || `${text(args, 'name')}.etcd`,
    walDir: text(args, 'wal-dir'),
    name: text(args, 'name'),
    initialCluster: parseInitialCluster(text(args, 'initial-cluster')),
    initialClusterToken: text(args, 'initial-cluster-token'),
    advertisePeerURLs: text(args, 'initial-advertise-peer-urls')
      .split(',')
      .map((url) => parseUrlAddress(url).text),
  };
}

/** If an option is given several times, the last one counts. */
export function valueOf(args: Args, name: string): unknown {
  const value = args[name];
  return Array.isArray(value) ? (value as unknown[]).at(-1) : value;
}

export function text(args: Args, name: string): string {
  const value = valueOf(args, name);
  return typeof value === 'string' ? value : '';
}

/** May exceed TIMER_MS_MAX. */
export function milliseconds(args: Args, name: string): number {
  const value = parseGoDurationMs(text(args, name));
  if (value !== undefined && value > 0) return value;
  throw new BadArguments(`invalid argument ${JSON.stringify(text(args, name))} for --${name}: a time like 2s or 1m30s`);
}

/** Warns of those options among `names` that were given. They must have no default in yargs. */
export function warnOfNoEffect(args: Args, output: Output, names: readonly string[], reason: string): void {
  for (const name of names) if (name in args) output.error(`Warning: --${name} has no effect ${reason}`);
}
