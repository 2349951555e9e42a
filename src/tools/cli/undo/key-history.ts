/** `quorate history`: lists a key's versions. It describes values and never prints them, since any may be a secret. */
import type { Generation } from '#adapters/backup/catalog.ts';
import type { ObjectStore } from '#adapters/backup/object-store.ts';
import { findTarget } from '#adapters/backup/target.ts';
import { keyOfText, keyText, safeText } from '#core/base/key-text.ts';
import type { KeyValue } from '#core/gen/mvccpb.ts';
import { encodingOf } from '#core/kubernetes/encoding.ts';
import { lastManager, metadataOf } from '#core/kubernetes/metadata.ts';
import { keyAt, singleKey, type Change, type History } from '../../undo/history.ts';
import { CLIENT_FLAGS } from '../client/flags.ts';
import { BadArguments, text, warnOfNoEffect } from '../data/command-parts.ts';
import { humanSize } from '#core/base/human-size.ts';
import { listGenerations, namedGeneration } from './generation.ts';
import {
  checkSource,
  LIVE,
  snapshotPath,
  withBackup,
  withCluster,
  withSnapshot,
  type CommandContext,
} from './sources.ts';
import { columns, isJson, leaseEnd, timeText } from './undo-text.ts';

/** An entry of `versions` in `-w json`. A deletion has no `version` and no `bytes`. */
interface Version {
  readonly revision: number;
  readonly backedUp: string | undefined;
  /** Who wrote it. Only a backup's log names users, and only under authentication. */
  readonly user: string | undefined;
  readonly change: 'created' | 'modified' | 'deleted';
  readonly version?: number;
  readonly bytes?: number;
  readonly details?: readonly string[];
}

const HEAD = ['REVISION', 'BACKED UP', 'USER', 'CHANGE', 'VERSION', 'SIZE', 'DETAILS'];
const WIDTHS = [10, 20, 12, 8, 7, 7];

/** Resolves to the last line of the output. Rejects if the history has no version of the key. */
export function keyHistory(command: CommandContext): Promise<string> {
  const { args, output } = command;
  const key = keyOfText(text(args, 'name'));
  if (key.length === 0) throw new BadArguments('the key is empty');
  checkSource(command);
  const print = (history: History, source: string): Promise<string> => printVersions(command, history, key, source);
  if (!('from' in args)) return withCluster(command, key, (cluster) => print(cluster, LIVE));
  warnOfNoEffect(args, output, Object.keys(CLIENT_FLAGS), 'with --from');
  const path = snapshotPath(args);
  if (path !== undefined) return withSnapshot(path, print);
  const choose = async (store: ObjectStore): Promise<Generation> => {
    const generations = await listGenerations(store);
    return 'generation' in args
      ? namedGeneration(generations, text(args, 'generation'))
      : findTarget(generations, {}).generation;
  };
  return withBackup(command, choose, (backup, { text: name }) => print(backup, `backup generation ${name}`));
}

async function printVersions(
  { args, output }: CommandContext,
  history: History,
  key: Uint8Array,
  source: string,
): Promise<string> {
  const versions: Version[] = [];
  let count = 0;
  const hasUsers = 'from' in args && snapshotPath(args) === undefined;
  const shown = <T>(all: readonly T[]): readonly T[] => (hasUsers ? all : all.toSpliced(HEAD.indexOf('USER'), 1));
  const row = (cells: readonly string[]): string => columns(shown(cells), shown(WIDTHS));
  const print = (revision: number, kv: KeyValue | undefined, { timeMs, writer }: Partial<Change> = {}): void => {
    const ended = writer?.revokedLease !== undefined && { details: [`lease ${leaseEnd(writer)}`] };
    const version = {
      revision,
      backedUp: timeText(timeMs),
      user: writer?.user || undefined,
      ...describe(kv),
      ...ended,
    };
    if (count++ === 0 && !isJson(args)) output.out(row(HEAD));
    if (isJson(args)) versions.push(version);
    else output.out(row(cellsOf(version)));
  };
  const query = { deletions: singleKey(key), puts: [singleKey(key)] };
  const { first, last } = await history.changes(query, (change) => {
    const { revision, current, previous } = change;
    // A compaction keeps the version that was current at its revision.
    if (count === 0 && previous !== undefined) print(previous.modRevision, previous);
    print(revision, current, change);
  });
  const unchanged = count === 0 ? await keyAt(history, key, last) : undefined;
  if (unchanged !== undefined) print(unchanged.modRevision, unchanged);
  const searched = `revisions ${first} to ${last} of ${source}`;
  if (count === 0)
    throw new Error(`${keyText(key)} does not occur in ${searched}; for the keys under a prefix, use undo --prefix`);
  if (!isJson(args)) return `Searched ${searched}.`;
  return JSON.stringify({ key: keyText(key), source, firstRevision: first, lastRevision: last, versions });
}

function cellsOf({ revision, backedUp = '-', user = '-', change, version, bytes, details = [] }: Version): string[] {
  const value = bytes === undefined ? ['', ''] : [String(version), humanSize(bytes)];
  return [String(revision), backedUp, safeText(user), change, ...value, details.join(', ')];
}

function describe(kv: KeyValue | undefined): Omit<Version, 'revision' | 'backedUp' | 'user'> {
  if (kv === undefined) return { change: 'deleted' };
  const { version, value, lease } = kv;
  const details = [...valueDetails(value), ...(lease === 0n ? [] : [`lease ${lease.toString(16)}`])].map(safeText);
  return { change: version === 1 ? 'created' : 'modified', version, bytes: value.length, details };
}

function valueDetails(value: Uint8Array): string[] {
  const encoding = encodingOf(value);
  if (encoding.type === 'encrypted') return [`encrypted with ${encoding.provider}`];
  if (encoding.type === 'compressed') return [`compressed with ${encoding.algorithm}`];
  const metadata = metadataOf(value);
  if (metadata === undefined) return encoding.type === 'framed' ? ['compressed in an unknown format'] : [];
  const { kind, uid, deletionSeconds } = metadata;
  const manager = lastManager(metadata)?.manager;
  return [
    `${kind} ${uid}`,
    ...(manager === undefined ? [] : [`last manager ${manager}`]),
    ...(deletionSeconds === undefined ? [] : [`deletionTimestamp ${timeText(deletionSeconds * 1000) ?? '-'}`]),
  ];
}
