/** Helpers shared by the data commands. */
import { keyOfText, keyText } from '#core/base/key-text.ts';
import { messageOf } from '#core/base/thrown.ts';
import type { Options } from 'yargs';
import { parseGoDurationMs } from '#adapters/config/go-values.ts';
import { parseInitialCluster } from '#adapters/config/initial-cluster.ts';
import { parseUrlAddress } from '#adapters/config/url-address.ts';
import { parseTimeMs } from './parse-time.ts';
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
  prefix: { type: 'string', describe: 'only the keys with this prefix, without their history and without users' },
} as const satisfies Record<string, Options>;

export const WITHOUT_USERS =
  'The store has no users and no authentication. Give it another --backup-to than its source.';

export function newMember(args: Args): Omit<RestoreOptions, 'file' | 'skipHashCheck' | 'bumpRevision'> {
  return {
    dataDir: text(args, 'data-dir') || `${text(args, 'name')}.etcd`,
    walDir: text(args, 'wal-dir'),
    prefix: 'prefix' in args ? wholePrefix(args, 'prefix') : undefined,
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

/** All values of an option that can be repeated. */
export function texts(args: Args, name: string): string[] {
  return name in args ? [args[name]].flat().map(String) : [];
}

/** May exceed TIMER_MS_MAX. */
export function milliseconds(args: Args, name: string): number {
  const value = parseGoDurationMs(text(args, name));
  if (value !== undefined && value > 0) return value;
  throw new BadArguments(`invalid argument ${JSON.stringify(text(args, name))} for --${name}: a time like 2s or 1m30s`);
}

/** A date and time, or a duration that counts back from now. */
export function pastTimeMs(args: Args, name: string): number {
  const time = text(args, name);
  const agoMs = parseGoDurationMs(time) ?? 0;
  const timeMs = agoMs > 0 ? Math.floor(Date.now() - agoMs) : parseTimeMs(time);
  if (timeMs !== undefined) return timeMs;
  throw new BadArguments(
    `invalid argument ${JSON.stringify(time)} for --${name}: expected a valid date and time with its zone, ` +
      'such as 2026-12-17T17:45:00Z or "2026-12-17 23:15:00 +0530", or a time ago, such as 10m',
  );
}

/** For a command whose runs must all select the same state. */
export function refuseTimeAgo(args: Args, name: string): void {
  if (!(name in args) || parseTimeMs(text(args, name)) !== undefined) return;
  const time = new Date(pastTimeMs(args, name)).toISOString();
  throw new BadArguments(
    `a time ago names another state in each run: give each the same time, such as --${name}=${time}`,
  );
}

/** A tenant's prefix. One that ends inside a name is refused, because /tenant-1 also covers /tenant-10/. */
export function wholePrefix(args: Args, name: string): Uint8Array {
  if ([args[name]].flat().length > 1) throw new BadArguments(`--${name} can be given once`);
  const prefix = keyOfText(text(args, name));
  if (prefix.length === 0) throw new BadArguments(`--${name} is empty`);
  if (!/[a-z\d]/i.test(String.fromCharCode(prefix.at(-1) ?? 0))) return prefix;
  const shown = keyText(prefix);
  throw new BadArguments(`--${name} ${shown} also covers ${shown}2/: end it with its separator, as in ${shown}/`);
}

/** Warns of those options among `names` that were given. They must have no default in yargs. */
export function warnOfNoEffect(args: Args, output: Output, names: readonly string[], reason: string): void {
  for (const name of names) if (name in args) output.error(`Warning: --${name} has no effect ${reason}`);
}
