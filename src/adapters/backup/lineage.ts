/**
 * Decides whether a backup holds a newer state than a member's disk.
 *
 * The evidence is the listing and the member's WAL, so this needs no key and works for data that has no record of its generation.
 *
 * - Object names carry marks: the index and hash of a request entry. A generation is the member's own if one of its marks is in the WAL.
 *   Only the newest own generation and those after it matter; the member has replaced the earlier ones.
 * - The own generation is ahead if it ends after the WAL, or if a later mark contradicts the WAL.
 * - A later generation continues the member's history if it extends the same log (after a key rotation or a gap), or if it belongs to a
 *   restored cluster. A listing does not say what a cluster was restored from, so every restored one counts.
 */
import { lastRestorePoint, newestChain, type Chain, type Generation } from './catalog.ts';
import { newestRestorable, readHistories, type History } from './histories.ts';
import { beginsRestored } from './inferred-records.ts';
import { generationTag, type Mark, type RestorePoint } from './names.ts';

/** The member's data before it starts. */
export interface LocalHistory {
  /** The WAL holds no entry before this index. */
  readonly firstIndex: number;
  readonly lastIndex: number;
  /** The database's revision. Unapplied entries may raise it up to `revisionMax`. */
  readonly revision: number;
  readonly revisionMax: number;
  /** No key was ever written. */
  readonly isEmpty: boolean;
  /** Whether the WAL holds the marked entry; undefined if it has no entry at that index. */
  hasMark(mark: Mark): Promise<boolean | undefined>;
}

/** The last index of each generation that the member's data is known to replace, by name. */
export type Superseded = Readonly<Record<string, number>>;

export interface LineageContext {
  /** A generation that has grown beyond its index here counts again. */
  readonly superseded: Superseded;
  /** The data comes from an automatic restore of the `superseded` generations. */
  readonly isAutomaticRestore: boolean;
  /** The member writes its backup to the listed destination. */
  readonly writesHere: boolean;
  /** The history that the member has recorded. Retention or a merge may have left none of its marks within an old WAL. */
  readonly own?: Pick<History, 'newest' | 'end'> | undefined;
  /** Only the conflict `ahead` counts. */
  readonly isOwnOnly?: boolean;
}

export interface Conflict {
  /**
   * - `ahead`: the member's own generation has entries that the disk lacks.
   * - `continued`: a later generation continues the member's history.
   * - `empty`: the disk never held a key, and the backup does.
   */
  readonly kind: 'ahead' | 'continued' | 'empty';
  readonly generation: string;
  readonly end: RestorePoint;
}

/** How a generation relates to the WAL. `unknown`: none of its marks is at an index that the WAL holds. */
type Relation = 'contained' | 'ahead' | 'foreign' | 'unknown';

interface Span {
  readonly text: string;
  readonly start: RestorePoint;
  readonly end: RestorePoint;
  /** Ascending by index. */
  readonly marks: readonly Mark[];
}

export function supersede(generations: readonly Generation[]): Superseded {
  return Object.fromEntries(
    generations.map((generation) => [generation.text, lastRestorePoint(generation)?.index ?? 0]),
  );
}

/** `generations`: oldest first. Resolves to the conflict with the newest generation that has one. */
export async function findConflict(
  generations: readonly Generation[],
  local: LocalHistory,
  context: LineageContext,
): Promise<Conflict | undefined> {
  const spans = generations.flatMap((generation) => spanOf(generation) ?? []).reverse();
  const counts = ({ text, end }: Span): boolean => end.index > (context.superseded[text] ?? -1);
  if (!spans.some(counts)) return undefined;
  const { own } = context;
  if (own !== undefined && own.end.index > Math.max(local.lastIndex, context.superseded[own.newest.text] ?? 0))
    return { kind: 'ahead', generation: own.newest.text, end: own.end };
  const related: { span: Span; relation: Relation }[] = [];
  let hasOwn = false;
  for (const span of spans) {
    const relation = await relationOf(span, local);
    related.push({ span, relation });
    hasOwn = relation === 'contained' || relation === 'ahead';
    if (hasOwn) break;
  }
  // A copy that was seeded from another cluster's backup is not behind when that cluster moves on.
  const isRestored = context.isAutomaticRestore || beginsRestored({ index: local.lastIndex, revision: local.revision });
  if (!hasOwn && !context.writesHere && isRestored) return undefined;
  for (const { span, relation } of related.filter((each) => counts(each.span))) {
    const kind = conflictKind(span, relation, { local, context, hasOwn });
    if (kind === 'ahead' || (kind !== undefined && context.isOwnOnly !== true))
      return { kind, generation: span.text, end: span.end };
  }
  return undefined;
}

/** Which of a stopped member's data and a backup holds the newer state. `unknown`: neither is seen to continue the other. */
export interface Comparison {
  readonly newer: 'backup' | 'directory' | 'unknown';
  /** The backup's state that was compared. */
  readonly chain: Chain;
}

/** Considers only what can be restored, and resolves to undefined if that is nothing. */
export async function compareWithBackup(
  generations: readonly Generation[],
  local: LocalHistory & { readonly clusterId: bigint },
  superseded: Superseded,
): Promise<Comparison | undefined> {
  const chains = generations.flatMap((generation) => newestChain(generation) ?? []);
  const newest = newestRestorable(readHistories(generations));
  if (newest === undefined) return undefined;
  const span = spanOf(restorablePart(newest)) as Span;
  // Without marks, a relation rests on positions alone, which only one cluster's log can order.
  const isComparable = span.marks.length > 0 || hasClusterTag(newest.generation, local.clusterId);
  const relation = isComparable ? await relationOf(span, local) : 'unknown';
  if (relation === 'contained') return { newer: 'directory', chain: newest };
  if (relation === 'ahead') return { newer: 'backup', chain: newest };
  const context = { superseded, isAutomaticRestore: false, writesHere: true };
  const conflict = await findConflict(chains.map(restorablePart), local, context);
  const ahead = chains.find(({ generation }) => generation.text === conflict?.generation);
  if (ahead !== undefined) return { newer: 'backup', chain: ahead };
  return { newer: span.end.index <= (superseded[span.text] ?? -1) ? 'directory' : 'unknown', chain: newest };
}

/** Also true for 1 in 65,536 generations of other clusters. False for those that release 0.2.0 began. */
export function hasClusterTag({ name }: Generation, clusterId: bigint): boolean {
  return name.tag.startsWith(generationTag(clusterId, ''));
}

function restorablePart({ generation, end }: Chain): Generation {
  return { ...generation, logs: generation.logs.filter((log) => log.end.index <= end.index) };
}

function conflictKind(
  { text, start, end }: Span,
  relation: Relation,
  { local, context, hasOwn }: { local: LocalHistory; context: LineageContext; hasOwn: boolean },
): Conflict['kind'] | undefined {
  if (relation === 'contained') return undefined;
  if (relation === 'ahead') return 'ahead';
  // The member has no generation yet, and the cluster that it was restored from kept writing.
  if (!hasOwn && context.isAutomaticRestore && text in context.superseded) return 'ahead';
  if (local.isEmpty && end.revision > 1) return 'empty';
  const reachesDisk = end.revision >= local.revision;
  if (relation === 'unknown' && end.index > local.lastIndex && reachesDisk) return 'continued';
  // A generation that ends where the disk does is the member's own, even if the WAL has since been purged of its marks.
  if (relation === 'unknown' && !hasOwn && end.revision <= local.revisionMax) return undefined;
  // Without an own generation, only the revision says which history came later.
  return beginsRestored(start) && (hasOwn || reachesDisk) ? 'continued' : undefined;
}

async function relationOf({ end, marks }: Span, local: LocalHistory): Promise<Relation> {
  const endsInWal = end.index <= local.lastIndex;
  // An idle member that restarts with a new key writes a generation without marks.
  if (marks.length === 0) return endsInWal && end.revision <= local.revisionMax ? 'contained' : 'unknown';
  const comparable = marks.filter(({ index }) => index >= local.firstIndex && index <= local.lastIndex);
  const [oldest, newest] = [comparable[0], comparable.at(-1)];
  if (oldest === undefined || newest === undefined) return 'unknown';
  const hasNewest = await local.hasMark(newest);
  if (hasNewest === undefined) return 'unknown';
  if (hasNewest) return endsInWal ? 'contained' : 'ahead';
  return oldest.index < newest.index && (await local.hasMark(oldest)) === true ? 'ahead' : 'foreign';
}

function spanOf({ text, snapshots, logs }: Generation): Span | undefined {
  const points = [...snapshots, ...logs].map(({ end }) => end).sort((a, b) => a.index - b.index);
  const [start, end] = [points[0], points.at(-1)];
  if (start === undefined || end === undefined) return undefined;
  const marks = points.flatMap(({ mark }) => mark ?? []).sort((a, b) => a.index - b.index);
  return { text, start, end, marks };
}
