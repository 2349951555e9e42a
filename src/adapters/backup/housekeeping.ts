/** Removes expired objects, merges small ones, and reports the damage and the incomplete listings that it meets. */
import {
  coveredLogs,
  finishedRuns,
  isStray,
  newestChain,
  type Generation,
  type MergeRules,
  type StoredClockRecord,
  type StoredLog,
  type StoredSnapshot,
} from './catalog.ts';
import { generationText, objectText, type GenerationName } from './names.ts';
import { ObjectMissing } from './object-store.ts';
import type { IdleTimeout } from './idle-timeout.ts';
import { hasObject, listBackup, nameWithin, type BackupSource } from './read-chain.ts';
import { expired, type RetentionRules } from './retention.ts';
import { SealError, type ObjectCodec } from './sealed.ts';

/** Maximum size of a merged object: a restore to a point inside it has to download it. */
const MERGED_BYTES_MAX = 64 * 1024 * 1024;

export interface HousekeepingDeps {
  readonly source: BackupSource;
  readonly codec: ObjectCodec;
  readonly idleTimeout: IdleTimeout;
}

export interface RemovalRules extends RetentionRules {
  /** The last index that the writer believes to be restorable in its generation, or 0. */
  readonly restorableTo: number;
  /** Objects of the own generation that a complete listing shows, unless they were removed. */
  readonly written?: readonly string[];
  /** The names of objects that are known to be damaged. They replace nothing. */
  readonly damaged?: readonly string[];
}

export interface Remains {
  /** The number of expired objects that were removed. */
  readonly removed: number;
  /** The last restorable index of the writer's generation according to the listing, or 0. */
  readonly restorableTo: number;
  /** An object that exists although the listing omits it. If set, `restorableTo` means nothing. */
  readonly unlisted?: string;
  /** An object that should have replaced others. If set, nothing was removed. */
  readonly damaged?: DamagedObject;
  /** The generation has neither a snapshot nor a history record. */
  readonly isGone?: true;
}

export interface MergePeriods extends Omit<MergeRules, 'bytesMax'> {
  /** Log objects up to this index were read before. They are read again only to be merged. */
  readonly verifiedIndex?: number;
  /** The names of objects that are known to be damaged. */
  readonly damaged?: readonly string[];
}

export interface DamagedObject {
  readonly name: string;
  /** Index of its last entry. */
  readonly index: number;
  readonly error: string;
}

export interface MergeResult {
  /** How many objects were replaced. */
  readonly merged: number;
  readonly verifiedIndex: number;
  /** Found by this call. */
  readonly damaged: readonly DamagedObject[];
}

/**
 * `own` is the generation that this member writes. Removal needs no free space, so it works on a full destination.
 * Other members may run it concurrently, because it never removes the only copy of retained data. Nothing is removed if
 * the listing lacks an object that the writer wrote, or before the objects that replace it have been read back.
 */
export async function removeOld(deps: HousekeepingDeps, own: GenerationName, rules: RemovalRules): Promise<Remains> {
  let listing = await checkedListing(deps, own, rules);
  // While another member merges, a listing may have neither the parts nor the merged object.
  if (!listing.isComplete) listing = await checkedListing(deps, own, rules);
  const { generations, restorableTo, unlisted, isComplete } = listing;
  if (unlisted !== undefined) return { removed: 0, restorableTo, unlisted };
  const listed = find(generations, own);
  if (listed === undefined || isStray(listed)) return { removed: 0, restorableTo, isGone: true };
  if (!isComplete) return { removed: 0, restorableTo };
  const usable = generations.map((each) => (each === listed ? withoutDamaged(each, rules) : each));
  const generation = find(usable, own);
  const redundant = generation === undefined ? [] : [...coveredLogs(generation), ...repeatedIdleRecords(generation)];
  const old = expired(usable, own, rules);
  for (const object of generation === undefined ? [] : replacementsIn(generation, usable, new Set(old))) {
    const outcome = await readBack(deps, object);
    if (outcome !== 'sound') return { removed: 0, restorableTo, ...(outcome !== 'missing' && { damaged: outcome }) };
  }
  const firstIndex = generation?.snapshots.find((snapshot) => !old.includes(snapshot))?.end.index ?? -1;
  const oldDamaged = [...(listed?.logs ?? []), ...(listed?.snapshots ?? [])].filter(
    ({ name, end }) => rules.damaged?.includes(name) === true && end.index <= firstIndex,
  );
  await remove(deps, new Set([...redundant, ...oldDamaged, ...old]));
  return { removed: old.length, restorableTo };
}

function withoutDamaged(generation: Generation, { damaged = [] }: RemovalRules): Generation {
  const counts = ({ name }: Replacement): boolean => !damaged.includes(name);
  return { ...generation, snapshots: generation.snapshots.filter(counts), logs: generation.logs.filter(counts) };
}

type Replacement = Pick<StoredSnapshot, 'name' | 'end'>;

/** The objects of `own` that stay and take the place of others: the snapshot after an expired one, and merged logs. */
function replacementsIn(own: Generation, all: readonly Generation[], old: ReadonlySet<unknown>): Replacement[] {
  const isAnySnapshotOld = all.some(({ snapshots }) => snapshots.some((snapshot) => old.has(snapshot)));
  const snapshots = own.snapshots.filter((_, at) => (at === 0 ? isAnySnapshotOld : old.has(own.snapshots[at - 1])));
  const covered = new Set(coveredLogs(own));
  const covers = (log: StoredLog): boolean =>
    !covered.has(log) && [...covered].some(({ first, end }) => first >= log.first && end.index <= log.end.index);
  return [...snapshots, ...own.logs.filter(covers)].filter((object) => !old.has(object));
}

/** `missing`: another member has removed it. Rejects if the read fails, which proves nothing. */
async function readBack(
  { source: { store, key, signal }, codec, idleTimeout }: HousekeepingDeps,
  { name, end }: Replacement,
): Promise<'sound' | 'missing' | DamagedObject> {
  try {
    for await (const _chunk of idleTimeout.watch(codec.unseal(nameWithin(name), key, store.read(name, { signal }))));
    return 'sound';
  } catch (error) {
    if (error instanceof ObjectMissing) return 'missing';
    if (error instanceof SealError) return { name, index: end.index, error: error.message };
    throw error;
  }
}

interface CheckedListing {
  readonly generations: readonly Generation[];
  readonly restorableTo: number;
  readonly unlisted: string | undefined;
  readonly isComplete: boolean;
}

async function checkedListing(
  { source, idleTimeout }: HousekeepingDeps,
  own: GenerationName,
  rules: RemovalRules,
): Promise<CheckedListing> {
  idleTimeout.refresh();
  const generations = await listBackup(source, () => idleTimeout.refresh());
  const generation = find(generations, own);
  const restorableTo = (generation && newestChain(generation)?.end.index) ?? 0;
  const objects = [
    ...(generation?.snapshots ?? []),
    ...(generation?.logs ?? []),
    ...(generation?.historyRecords ?? []),
  ];
  let unlisted: string | undefined;
  for (const name of rules.written ?? []) {
    if (!objects.some((object) => object.name === name) && (await hasObject(source, name))) unlisted ??= name;
  }
  return {
    generations,
    restorableTo,
    unlisted,
    isComplete: unlisted === undefined && restorableTo >= rules.restorableTo,
  };
}

/** Of consecutive idle records at one index, only the last is needed. */
function repeatedIdleRecords({ clockRecords = [] }: Generation): StoredClockRecord[] {
  return clockRecords.filter(({ kind, index }, at) => {
    const next = clockRecords[at + 1];
    return kind === 'idle' && next?.kind === 'idle' && next.index === index;
  });
}

/**
 * Also reads the finished objects after the newest snapshot that need no merge, so that the whole newest chain gets verified. The merged
 * objects are removed together at the end: a concurrent reader has to list the backup again only once.
 */
export async function mergeLogs(
  deps: HousekeepingDeps,
  own: GenerationName,
  rules: MergePeriods,
): Promise<MergeResult> {
  const generation = find(await listBackup(deps.source, () => deps.idleTimeout.refresh()), own);
  const runs = generation === undefined ? [] : finishedRuns(generation, { ...rules, bytesMax: MERGED_BYTES_MAX });
  const verifiedIndex = Math.max(rules.verifiedIndex ?? 0, generation?.snapshots.at(-1)?.end.index ?? 0);
  const merged: StoredLog[] = [];
  const damaged: DamagedObject[] = [];
  const waiting = runs.flatMap((run) => without(run, rules.damaged ?? []));
  try {
    for (let run = waiting.shift(); run !== undefined; run = waiting.shift()) {
      if (run.length === 1 && (run[0] as StoredLog).end.index <= verifiedIndex) continue;
      const outcome = await mergeOrVerify(deps, own, run);
      if (outcome === 'merged') merged.push(...run);
      if (typeof outcome === 'string') continue;
      damaged.push(outcome);
      waiting.unshift(...without(run, [outcome.name]));
    }
  } finally {
    await remove(deps, merged);
  }
  return { merged: merged.length, verifiedIndex: runs.at(-1)?.at(-1)?.end.index ?? 0, damaged };
}

/** The run, split at the named objects. */
function without(run: readonly StoredLog[], names: readonly string[]): StoredLog[][] {
  const runs: StoredLog[][] = [[]];
  for (const log of run) {
    if (names.includes(log.name)) runs.push([]);
    else runs.at(-1)?.push(log);
  }
  return runs.filter(({ length }) => length > 0);
}

function find(generations: readonly Generation[], own: GenerationName): Generation | undefined {
  return generations.find(({ text }) => text === generationText(own));
}

async function remove(
  { source, idleTimeout }: HousekeepingDeps,
  objects: Iterable<{ readonly name: string }>,
): Promise<void> {
  for (const { name } of objects) {
    idleTimeout.refresh();
    await source.store.remove(name, { signal: source.signal });
  }
}

/** `kept`: the run is a single intact object, or another member has merged it first. */
async function mergeOrVerify(
  deps: HousekeepingDeps,
  generation: GenerationName,
  run: readonly StoredLog[],
): Promise<'merged' | 'kept' | DamagedObject> {
  const { codec, idleTimeout } = deps;
  const { store, key, signal } = deps.source;
  const [first, last] = [run[0], run.at(-1)] as [StoredLog, StoredLog];
  let damaged: DamagedObject | undefined;
  const content = async function* (): AsyncGenerator<Uint8Array> {
    for (const { name, end } of run) {
      try {
        yield* codec.unseal(nameWithin(name), key, store.read(name, { signal }));
      } catch (error) {
        if (error instanceof SealError) damaged = { name, index: end.index, error: error.message };
        throw error;
      }
    }
  };
  try {
    if (run.length === 1) {
      for await (const _chunk of idleTimeout.watch(content()));
      return 'kept';
    }
    const merged = objectText({ kind: 'log', generation, first: first.first, end: last.end });
    await store.create(merged, idleTimeout.watch(codec.seal(nameWithin(merged), key, content())), { signal });
    const outcome = await readBack(deps, { name: merged, end: last.end });
    if (typeof outcome === 'string') return outcome === 'sound' ? 'merged' : 'kept';
    await remove(deps, [outcome]);
    throw new Error(`the store damaged the merged object ${merged}, so its parts are kept: ${outcome.error}`);
  } catch (error) {
    if (damaged === undefined && !(error instanceof ObjectMissing)) throw error;
    return damaged ?? 'kept';
  }
}
