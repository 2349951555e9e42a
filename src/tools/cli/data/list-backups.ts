/** `quorate backups`: lists a backup's restore points, and optionally verifies its objects. */
import { messageOf } from '#core/base/thrown.ts';
import {
  chainFrom,
  type Chain,
  type Generation,
  type StoredLog,
  type StoredSnapshot,
} from '#adapters/backup/catalog.ts';
import { JUMP_TOLERANCE_MS } from '#adapters/backup/clock-records.ts';
import { gapsOf, gapText, unreachableEnd } from '#adapters/backup/gaps.ts';
import {
  contenders,
  dismissalAdvice,
  historyOf,
  readHistories,
  rivalryText,
  type History,
} from '#adapters/backup/histories.ts';
import { keyId, type BackupKey } from '#adapters/backup/key.ts';
import { ObjectMissing, type ObjectStore } from '#adapters/backup/object-store.ts';
import { LIST_ATTEMPTS, chainEntries, listBackup, readObject, type BackupSource } from '#adapters/backup/read-chain.ts';
import { timelineOf } from '#adapters/backup/timeline.ts';
import { humanSize } from '#core/base/human-size.ts';
import { textTable } from '../write-out.ts';

/** A snapshot, and the range of restore points that the log after it provides. */
export interface BackupLine {
  readonly generation: string;
  /** The standing of the generation's history. `open` ones compete, or hold no data. */
  readonly history: History['state'] | 'current';
  readonly from: string;
  readonly to: string;
  readonly fromRevision: number;
  readonly toRevision: number;
  readonly objects: number;
  readonly bytes: number;
  /** `ok` if verified, `not read` without --check, and otherwise the problem. */
  readonly state: string;
  /** Jumps of the writer's clock from this snapshot up to the next one. Omitted if there are none. */
  readonly clockJumps?: readonly ClockJump[];
}

export interface ClockJump {
  readonly revision: number;
  readonly from: string;
  readonly to: string;
}

interface ListedChain extends Chain {
  readonly clockJumps: readonly ClockJump[];
}

export interface ListBackupsOptions {
  readonly store: ObjectStore;
  readonly key: BackupKey | undefined;
  /** Encryption keys of other generations. An undefined element allows unencrypted generations to be checked. */
  readonly otherKeys?: readonly (BackupKey | undefined)[];
  /** Without credentials. */
  readonly url: string;
  /** Read every object that a restore may need. */
  readonly check: boolean;
}

export interface BackupListing {
  /** One for each snapshot, oldest first. */
  readonly lines: readonly BackupLine[];
  /** Why a restore of the newest state would fail. */
  readonly problems: readonly string[];
  /** Earlier states that cannot be restored. */
  readonly remarks: readonly string[];
}

type ChainLine = Omit<BackupLine, 'history'>;

export async function listBackups(options: ListBackupsOptions): Promise<BackupListing> {
  const { store, key, otherKeys = [], check, url } = options;
  const source: BackupSource = { store, key, signal: new AbortController().signal };
  let generations = await listBackup(source);
  // During a merge, a listing may have neither the parts nor the merged object.
  if (Object.values(findingsOf(readHistories(generations), url)).flat().length > 0)
    generations = await listBackup(source);
  const histories = readHistories(generations);
  const [current, rival] = contenders(histories);
  const lines: BackupLine[] = [];
  for (const chain of generations.flatMap(chainsOf)) {
    const keys = [key, ...otherKeys].filter((each) => keyId(each) === chain.generation.name.key);
    const line =
      check && keys.length > 0
        ? await checked({ ...source, key: keys[0] }, chain)
        : { ...lineOf(chain), state: check ? 'another key' : 'not read' };
    const history = historyOf(histories, chain.generation) as History;
    if (line !== undefined)
      lines.push({ ...line, history: history === current && rival === undefined ? 'current' : history.state });
  }
  return { lines, ...findingsOf(histories, url) };
}

function findingsOf(histories: readonly History[], url: string): Omit<BackupListing, 'lines'> {
  const open = contenders(histories);
  const lacks = (history: History): string[] => [unreachableEnd(history) ?? []].flat();
  const gaps = (history: History): string[] =>
    gapsOf(history).map((gap) => `the history of ${history.newest.text} has a gap: ${gapText(gap)} cannot be restored`);
  const kept = histories.filter(({ state }) => state !== 'dismissed');
  return {
    problems: [...(open.length > 1 ? [`${rivalryText(open)}: ${dismissalAdvice(url)}`] : []), ...open.flatMap(lacks)],
    remarks: kept.flatMap((history) => [...gaps(history), ...(open.includes(history) ? [] : lacks(history))]),
  };
}

/**
 * Reads the whole chain. The writer of a live backup may merge objects meanwhile, so a missing object causes a new
 * listing. Returns undefined if the snapshot has expired meanwhile.
 */
async function checked(source: BackupSource, listed: ListedChain): Promise<ChainLine | undefined> {
  let chain = listed;
  for (let attempt = 1; ; attempt++) {
    const state = await stateOf(source, chain);
    if (!(state instanceof ObjectMissing) || attempt === LIST_ATTEMPTS)
      return { ...lineOf(chain), state: typeof state === 'string' ? state : state.message };
    const { name } = chain.snapshot;
    const again = (await listBackup(source)).flatMap(chainsOf).find(({ snapshot }) => snapshot.name === name);
    if (again === undefined) return undefined;
    chain = again;
  }
}

async function stateOf(source: BackupSource, chain: Chain): Promise<string | ObjectMissing> {
  try {
    for await (const _chunk of readObject(source, chain.snapshot.name));
    for await (const _entries of chainEntries(source, chain));
    return 'ok';
  } catch (error) {
    if (error instanceof ObjectMissing) return error;
    return messageOf(error);
  }
}

/** One chain per snapshot, ending at the next snapshot or at a gap. It takes one pass over the logs. */
export function chainsOf(generation: Generation): ListedChain[] {
  const { snapshots, logs } = generation;
  const jumps = clockJumpsOf(generation);
  let at = 0;
  /** The logs that overlap the range from the current snapshot to the next. */
  let overlapping: StoredLog[] = [];
  return snapshots.map((snapshot, i) => {
    const next = snapshots[i + 1]?.end.index ?? Infinity;
    for (let log = logs[at]; log !== undefined && log.first <= next; log = logs[++at]) overlapping.push(log);
    overlapping = overlapping.filter(({ end }) => end.index > snapshot.end.index);
    const chain = chainFrom({ ...generation, logs: overlapping }, snapshot);
    return { ...chain, generation, clockJumps: jumps.get(snapshot) ?? [] };
  });
}

function lineOf({ generation, snapshot, logs, end, clockJumps }: ListedChain): Omit<ChainLine, 'state'> {
  return {
    generation: generation.text,
    from: new Date(snapshot.end.timeMs).toISOString(),
    to: new Date(end.timeMs).toISOString(),
    fromRevision: snapshot.end.revision,
    toRevision: end.revision,
    objects: 1 + logs.length,
    bytes: logs.reduce((sum, { bytes }) => sum + bytes, snapshot.bytes),
    ...(clockJumps.length > 0 && { clockJumps }),
  };
}

/** The jumps, by the snapshot that they follow. */
function clockJumpsOf(generation: Generation): Map<StoredSnapshot | undefined, ClockJump[]> {
  const { snapshots } = generation;
  const jumps = new Map<StoredSnapshot | undefined, ClockJump[]>();
  for (const { jumpMs = 0, fromMs, stamps } of timelineOf(generation).segments) {
    const [first] = stamps;
    if (first === undefined || Math.abs(jumpMs) <= JUMP_TOLERANCE_MS) continue;
    const snapshot = snapshots.findLast(({ end }) => end.index <= first.index) ?? snapshots[0];
    const [from, to] = [new Date(fromMs - jumpMs).toISOString(), new Date(fromMs).toISOString()];
    jumps.getOrInsert(snapshot, []).push({ revision: first.revision, from, to });
  }
  return jumps;
}

export async function backupsText(lines: readonly BackupLine[], format: 'json' | 'table'): Promise<string> {
  if (format === 'json') return JSON.stringify(lines);
  if (lines.length === 0) return 'no snapshot found: nothing can be restored';
  const head = ['GENERATION', 'FROM', 'TO', 'REVISIONS', 'OBJECTS', 'SIZE', 'STATE', 'HISTORY'];
  const rows = lines.map((line) => [
    line.generation,
    line.from,
    line.to,
    `${line.fromRevision} to ${line.toRevision}`,
    String(line.objects),
    humanSize(line.bytes),
    line.state,
    line.history,
  ]);
  const notes = lines.flatMap(({ generation, clockJumps = [] }) =>
    clockJumps.map(
      ({ revision, from, to }) => `${generation}: the clock jumped from ${from} to ${to} at revision ${revision}`,
    ),
  );
  return [await textTable(head, rows), ...notes].join('\n');
}
