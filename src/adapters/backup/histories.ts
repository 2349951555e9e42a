/**
 * The one rule that says which state of a backup is current.
 *
 * A history is one cluster's log, in one or more generations. It is open until a restored cluster replaces it or an
 * operator dismisses it, and again if it grows afterwards. Its writers record all of that (history-records.ts), so no
 * clock or generation number decides.
 *
 * The open history that holds data is current. If there are several, none is, and the operator must choose.
 */
import { must } from '#core/base/assert.ts';
import { shellWord } from '#core/base/shell-word.ts';
import { endOfHistory, groupByHistory, historyIdsOf, newestChain, type Chain, type Generation } from './catalog.ts';
import { DISMISSED, type Beginning, type HistoryRecord } from './history-records.ts';
import { inferRecords } from './inferred-records.ts';
import type { RestorePoint } from './names.ts';

export interface History extends HistoryRecord {
  /** Includes `id`. Two leaders may have begun one history without seeing each other's objects. */
  readonly ids: readonly string[];
  /** Oldest first. */
  readonly generations: readonly Generation[];
  /** The generation that holds `end`. */
  readonly newest: Generation;
  /** The last point that was stored. Objects that it needs may be missing. */
  readonly end: RestorePoint;
  /** The newest state that can be restored. */
  readonly chain: Chain | undefined;
  readonly state: 'open' | 'replaced' | 'dismissed';
  /** IDs of the histories that have replaced it. */
  readonly successorIds: readonly string[];
}

const BEGINNING_TEXTS: Readonly<Record<Beginning, string>> = {
  empty: ', begun empty',
  restored: ', begun by a restore',
  chosen: ", begun with one member's data",
  forked: ', begun on an older disk',
  existing: '',
};

/** Oldest first, as are `generations`. A history without a restore point is left out. */
export function readHistories(generations: readonly Generation[]): History[] {
  const found = groupByHistory(inferRecords(generations).generations).flatMap((group) => {
    const last = endOfHistory(group);
    if (last === undefined) return [];
    const closures = group.flatMap((each) => each.closures ?? []).filter(({ index }) => index >= last.end.index);
    return { ...last, group, ids: historyIdsOf(...group), closers: closures.map(({ by }) => by) };
  });
  // To dismiss or delete a successor, such as a test restore, reopens what it has replaced.
  const validIds = new Set(found.flatMap(({ ids, closers }) => (closers.includes(DISMISSED) ? [] : ids)));
  return found.map(({ newest, end, group, ids, closers }): History => {
    const successorIds = closers.filter((id) => validIds.has(id) && !ids.includes(id));
    const state = closers.includes(DISMISSED) ? 'dismissed' : successorIds.length > 0 ? 'replaced' : 'open';
    const chains = group.flatMap((generation) => newestChain(generation) ?? []);
    const chain = chains.toSorted((a, b) => a.end.index - b.end.index).at(-1);
    const { id, began } = must(newest.historyRecords?.[0], 'the record of a history');
    return { id, began, ids, generations: group, newest, end, chain, state, successorIds };
  });
}

export function holdsData({ end }: History): boolean {
  return end.revision > 1;
}

export function historyOf(histories: readonly History[], { text }: Pick<Generation, 'text'>): History | undefined {
  return histories.find(({ generations }) => generations.some((each) => each.text === text));
}

/** The current history, or several that compete. A history without data is current only if no open one has any. */
export function contenders(histories: readonly History[]): History[] {
  const open = histories.filter(({ state }) => state === 'open');
  const withData = open.filter(holdsData);
  return withData.length > 0 ? withData : open.slice(-1);
}

/**
 * The newest state of the current history or, while that has no snapshot, of the one that it has replaced. Of rivals, it
 * is that of the one begun last, so a caller that acts on it must check contenders() first.
 */
export function newestRestorable(histories: readonly History[]): Chain | undefined {
  const preferred = [...histories.filter(({ state }) => state === 'replaced'), ...contenders(histories)];
  return preferred.findLast(({ chain }) => chain !== undefined)?.chain;
}

/** One sentence without advice. */
export function rivalryText(rivals: readonly History[]): string {
  const texts = rivals.map(({ newest, end, began }) => `${newest.text} (${stateText(end)}${BEGINNING_TEXTS[began]})`);
  return `the backup holds ${rivals.length} histories with data, and none has replaced another: ${texts.join(' and ')}`;
}

/** `url` has no credentials. */
export function dismissalAdvice(url: string): string {
  return `give up the unwanted one with \`quorate backups ${shellWord(url)} --dismiss GENERATION\``;
}

export function stateText({ revision, timeMs }: Pick<RestorePoint, 'revision' | 'timeMs'>): string {
  return `revision ${revision} of ${new Date(timeMs).toISOString()}`;
}
