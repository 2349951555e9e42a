/** `quorate usage`: shows what fills a running member, a snapshot file or a stopped member's data directory. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { CommandModule, Options } from 'yargs';
import { Code, EtcdError, isEtcdError } from '#core/base/etcd-error.ts';
import { messageOf } from '#core/base/thrown.ts';
import { COMMANDS } from '#adapters/config/commands.ts';
import { decodeJsonMessage, encodeJsonMessage, USAGE_REPORT_PATH } from '#adapters/rpc/services/usage-service.ts';
import { reportOfIdleStore } from '#core/usage/drill-down.ts';
import { TIMER_MS_MAX } from '#core/ports/clock.ts';
import {
  DEFAULT_QUERY,
  SORT_ORDERS,
  usageQueryOf,
  type UsageQuery,
  type UsageReport,
} from '#core/ports/usage-report.ts';
import type { Output } from '../subcommands.ts';
import { BadArguments, guarded, milliseconds, text, valueOf, warnOfNoEffect, type Args } from './command-parts.ts';
import { connectionOptions } from '../client/options.ts';
import type { Connection } from '../client/connection.ts';
import { CLIENT_FLAGS } from '../client/flags.ts';
import { DIRECTORY_OPTIONS, pathOf } from './directory-options.ts';
import { usageText } from './usage-text.ts';

const CLEAR_SCREEN = '\x1b[H\x1b[2J';
const INTERVAL = '2s';
const RATE_ORDERS: readonly string[] = ['writes', 'written', 'growth'];

const OPTIONS = {
  prefix: {
    type: 'string',
    default: DEFAULT_QUERY.prefix,
    describe: 'show only what starts with this prefix, at any depth',
  },
  'etcd-prefix': { type: 'string', describe: "kube-apiserver's --etcd-prefix, in place of those detected; repeatable" },
  sort: { choices: SORT_ORDERS, default: DEFAULT_QUERY.sort, describe: 'the order of the prefixes' },
  prefixes: { type: 'number', default: DEFAULT_QUERY.prefixes, describe: 'how many prefixes to list' },
  children: { type: 'number', default: DEFAULT_QUERY.children, describe: 'how many namespaces or subprefixes of each' },
  keys: { type: 'number', default: DEFAULT_QUERY.keys, describe: 'how many of the largest and the most updated keys' },
  watch: { type: 'boolean', default: false, describe: 'refresh until interrupted' },
  interval: { type: 'string', defaultDescription: INTERVAL, describe: 'with --watch: the time between refreshes' },
  'write-out': { alias: 'w', choices: ['table', 'simple', 'json'], default: 'table', describe: 'the output format' },
} as const satisfies Record<string, Options>;

/** `ended` receives the exit code. */
export function usageCommand(output: Output, ended: (exitCode: number) => void): CommandModule {
  return {
    command: 'usage [path]',
    describe: COMMANDS.usage.description,
    builder: (yargs) => yargs.options({ ...OPTIONS, ...DIRECTORY_OPTIONS, ...connectionOptions(process.env) }).strict(),
    handler: async (args) => ended(await guarded(output, () => usage(args, output))),
  };
}

async function usage(args: Args, output: Output): Promise<string> {
  const query = queryOf(args);
  const format = text(args, 'write-out') === 'json' ? JSON.stringify : usageText;
  if (args['watch'] !== true) warnOfNoEffect(args, output, ['interval'], 'without --watch');
  if (pathOf(args) !== '') {
    if (args['watch'] === true) throw new BadArguments('--watch needs a running member, not a file or a directory');
    const unused = [...Object.keys(CLIENT_FLAGS), ...(RATE_ORDERS.includes(query.sort) ? ['sort'] : [])];
    warnOfNoEffect(args, output, unused, 'on a file or a directory');
    const { readStoredData } = await import('./stored-data.ts');
    return format(await readStoredData(args, output, (store) => reportOfIdleStore(store, { ...query, detect: true })));
  }
  warnOfNoEffect(args, output, ['wal-dir'], 'without a data directory');
  const intervalMs = Math.min(milliseconds({ interval: INTERVAL, ...args }, 'interval'), TIMER_MS_MAX);
  const { withConnection } = await import('../client/connection.ts');
  return withConnection(args, output, async (connection) => {
    const frame = async (): Promise<string> => format(await reportOfMember(connection, query));
    if (args['watch'] !== true) return frame();
    await watch(frame, output, intervalMs, format === usageText && process.stdout.isTTY);
    return '';
  });
}

function queryOf(args: Args): UsageQuery {
  const fields = Object.fromEntries(Object.keys(DEFAULT_QUERY).map((name) => [name, valueOf(args, name)]));
  const etcdPrefixes = [args['etcd-prefix'] ?? []].flat();
  if (etcdPrefixes.includes('')) throw new BadArguments('--etcd-prefix is empty');
  // Grouping by a detected prefix takes a scan, which is too costly to repeat and gives no rates.
  const detect = args['watch'] !== true && !RATE_ORDERS.includes(text(args, 'sort'));
  try {
    return usageQueryOf({ ...fields, etcdPrefixes, detect, repeated: args['watch'] });
  } catch (error) {
    throw new BadArguments(messageOf(error).replace('value for ', 'argument for --'));
  }
}

async function reportOfMember(connection: Connection, query: UsageQuery): Promise<UsageReport> {
  try {
    return decodeJsonMessage(await connection.call(USAGE_REPORT_PATH, encodeJsonMessage(query))) as UsageReport;
  } catch (error) {
    if (!(error instanceof EtcdError)) throw error;
    if (error.code === Code.Unimplemented) {
      const advice = 'save a snapshot with `quorate snapshot save FILE`, and run `quorate usage FILE`';
      throw new Error(`this member is etcd or an earlier quorate, and does not count usage: ${advice}`, {
        cause: error,
      });
    }
    if (error.code !== Code.PermissionDenied) throw error;
    throw new Error(`${error.message}: the user must be allowed to read all keys, or all under --prefix`, {
      cause: error,
    });
  }
}

/** Prints frames until the reader of the output has gone. It outlasts a restart of the member. */
async function watch(
  frame: () => Promise<string>,
  output: Output,
  intervalMs: number,
  isScreen: boolean,
): Promise<void> {
  const { isTemporary } = await import('../client/connection.ts');
  const closed = new AbortController();
  process.stdout.once('error', () => closed.abort());
  while (!closed.signal.aborted) {
    try {
      const shown = await frame();
      output.out(isScreen ? CLEAR_SCREEN + fitted(shown, process.stdout) : shown);
    } catch (error) {
      if (!isTemporary(error) && !isEtcdError(error, 'TooManyRequests')) throw error;
      output.error(`Error: ${messageOf(error)}; trying again`);
    }
    await sleep(intervalMs);
  }
}

/** Cuts the text to the terminal's size, so that its first lines do not scroll away. A size of 0 is unknown. */
function fitted(shown: string, { rows, columns }: NodeJS.WriteStream): string {
  const lines = shown.split('\n').slice(0, rows > 1 ? rows - 1 : undefined);
  return lines
    .map((line) => (columns > 1 && line.length > columns ? `${line.slice(0, columns - 1)}…` : line))
    .join('\n');
}
