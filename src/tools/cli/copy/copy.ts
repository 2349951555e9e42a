/** `quorate copy`: moves or clones a prefix, or compares it with its copy. */
import type { Target } from '#adapters/backup/target.ts';
import { concatBytes } from '#core/base/bytes.ts';
import { isEtcdError } from '#core/base/etcd-error.ts';
import { keyText } from '#core/base/key-text.ts';
import { messageOf } from '#core/base/thrown.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import { compareCopy, copyPrefix } from '../../copy/copy.ts';
import type { CopyRequest, CopyResult, Source } from '../../copy/request.ts';
import { NOW, withPrefix } from '../../undo/history.ts';
import { narrower } from '../../undo/scope.ts';
import { Connection } from '../client/connection.ts';
import { connectionSettings } from '../client/options.ts';
import { targetOf } from '../data/backup-commands.ts';
import { BadArguments, text, warnOfNoEffect, wholePrefix, type Args } from '../data/command-parts.ts';
import { LiveCluster } from '../undo/live-cluster.ts';
import { checkSource, snapshotPath, withCluster, withLocalSource, type CommandContext } from '../undo/sources.ts';
import { isSet } from '../undo/undo-options.ts';
import { isJson } from '../undo/undo-text.ts';
import { DESTINATION_FLAGS } from './destination-flags.ts';
import { withRenewals } from './lease-renewer.ts';
import { withSource } from './sources.ts';

const ACTIONS = ['move', 'clone', 'verify'] as const;

interface CopyOptions {
  readonly action: (typeof ACTIONS)[number];
  readonly prefix: Uint8Array;
  readonly destinationPrefix: Uint8Array;
  readonly target: Target;
}

/** What `-w json` prints. */
export interface CopyReport extends CopyResult {
  readonly action: CopyOptions['action'];
  readonly source: string;
  readonly prefix: string;
  readonly destinationPrefix: string;
}

export async function copy(command: CommandContext): Promise<string> {
  const { action, prefix, destinationPrefix, target } = copyOptions(command.args);
  const context = { ...command, args: await withLocalSource(command.args) };
  checkSource(context);
  // The destination comes first, because opening a backup or a snapshot takes long.
  const report = await withDestination(context, destinationPrefix, (destination) =>
    withSource(context, prefix, target, ({ source, name, revision }) =>
      withRenewals(destination, async (keepAlive): Promise<CopyReport> => {
        await refuseSameStore(source, destination, prefix, destinationPrefix);
        const mode = action === 'clone' ? action : 'move';
        const request = { source, destination, prefix, destinationPrefix, mode, revision, keepAlive } as const;
        const result = await (action === 'verify' ? compareCopy : copyPrefix)(request).catch(explainCompaction);
        const warning = action === 'move' ? await moveWarning(request, name, result) : undefined;
        if (warning !== undefined) context.output.error(`Warning: ${warning}`);
        return {
          action,
          source: name,
          prefix: keyText(prefix),
          destinationPrefix: keyText(destinationPrefix),
          ...result,
        };
      }),
    ),
  );
  return isJson(context.args) ? JSON.stringify(report) : reportText(report);
}

function copyOptions(args: Args): CopyOptions {
  const [action, ...others] = ACTIONS.filter((name) => isSet(args, name));
  if (action === undefined || others.length > 0) throw new BadArguments('choose one of --move, --clone and --verify');
  // An empty value usually comes from an unset shell variable, and must not select another cluster.
  for (const name of ['from', 'generation', 'dest-endpoints'])
    if (name in args && text(args, name) === '') throw new BadArguments(`--${name} is empty`);
  const prefix = wholePrefix(args, 'prefix');
  const destinationPrefix = 'dest-prefix' in args ? wholePrefix(args, 'dest-prefix') : prefix;
  const target = targetOf(args, 'at');
  if (action === 'move' && (target.revision ?? target.timeMs) !== undefined)
    throw new BadArguments('--move takes the newest state: use --clone for an earlier one');
  if (target.timeMs !== undefined && (!('from' in args) || snapshotPath(args) !== undefined))
    throw new BadArguments('--at-time needs --from with a continuous backup, because only that records times');
  if (overlap(prefix, destinationPrefix) && !('from' in args) && !('dest-endpoints' in args))
    throw new BadArguments(
      'the source and the destination overlap: give --dest-endpoints, or a separate --dest-prefix',
    );
  return { action, prefix, destinationPrefix, target };
}

function overlap(a: Uint8Array, b: Uint8Array): boolean {
  return narrower(a, b) !== undefined;
}

/** A prefix always equals itself, and a copy inside the source's prefix would be deleted with it. */
async function refuseSameStore(
  source: Source,
  destination: LiveCluster,
  from: Uint8Array,
  to: Uint8Array,
): Promise<void> {
  if (!(source instanceof LiveCluster) || !overlap(from, to)) return;
  const isSame = await destination.isSameStore(source).catch((error: unknown) => {
    throw new Error(`cannot check that the source and the destination are different stores: ${messageOf(error)}`, {
      cause: error,
    });
  });
  if (!isSame) return;
  throw new Error(
    '--endpoints and --dest-endpoints reach the same store, and the prefixes overlap: ' +
      'correct --dest-endpoints, or give a separate --dest-prefix',
  );
}

async function withDestination<T>(
  context: CommandContext,
  prefix: Uint8Array,
  body: (cluster: LiveCluster) => Promise<T>,
): Promise<T> {
  const { args, output } = context;
  if (!('dest-endpoints' in args)) {
    const twins = DESTINATION_FLAGS.map((name) => `dest-${name}`);
    warnOfNoEffect(args, output, twins, 'without --dest-endpoints');
    return withCluster(context, prefix, body);
  }
  const given = Object.fromEntries(DESTINATION_FLAGS.map((name) => [name, args[`dest-${name}`]]));
  const { dialTimeoutMs, commandTimeoutMs } = connectionSettings(args);
  const settings = { ...connectionSettings(given, {}), dialTimeoutMs, commandTimeoutMs };
  const connection = await Connection.open(settings).catch((error: unknown) => {
    throw new Error(`the destination: ${messageOf(error)}`, { cause: error });
  });
  try {
    return await body(new LiveCluster(connection, prefix));
  } finally {
    connection.close();
  }
}

function explainCompaction(error: unknown): never {
  if (![error, (error as Error).cause].some((each) => isEtcdError(each, 'Compacted'))) throw error;
  throw new Error(`${messageOf(error)}. A continuous backup in --from keeps compacted revisions`, { cause: error });
}

/** The writes that a move cannot have seen. */
async function moveWarning(
  { source, prefix }: CopyRequest,
  name: string,
  { revision }: CopyResult,
): Promise<string | undefined> {
  if (!source.isLive)
    return `${name} does not show what its cluster wrote after revision ${revision}: if that cluster runs, check with --verify`;
  const [endpoint] = await source.read(withPrefix(concatBytes(prefix, utf8Encode('masterleases/'))), NOW, 1);
  return (
    endpoint &&
    'an API server has recently used the source, and its later writes are not copied: check that it is stopped'
  );
}

function reportText({ action, source, prefix, destinationPrefix, revision, keys, bytes, expired }: CopyReport): string {
  const origin = `${prefix} at revision ${revision} of ${source}`;
  const size = `${keys} keys, ${bytes} bytes`;
  return [
    action === 'verify'
      ? `The destination's ${destinationPrefix} equals ${origin}: ${size}.`
      : `Copied ${origin} to ${destinationPrefix}, and verified it: ${size}.`,
    ...(expired > 0 ? [`Keys that only one side has, because their leases have ended in the source: ${expired}.`] : []),
    ...(action === 'move'
      ? ['The source keeps its keys. Start the clients on the destination, then delete them.']
      : []),
  ].join('\n');
}
