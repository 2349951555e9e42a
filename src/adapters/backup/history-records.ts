/**
 * What writers record about histories, as the names of empty objects. Earlier releases ignore them.
 *
 *     g00000003-1f9c02ab-plain/history-<ID>-<beginning>
 *     g00000003-1f9c02ab-plain/closed-<index>-<the successor's ID, or "dismissed">
 */
import { parseGeneration, type GenerationName } from './names.ts';

/**
 * How a history began.
 *
 * - `empty`: its cluster was bootstrapped.
 * - `restored`: its cluster began with restored data.
 * - `chosen`: an operator made one member's data the cluster's, as with --force-new-cluster.
 * - `forked`: its cluster belonged to another history, whose last entries it lacks.
 * - `existing`: its writer did not see the cluster begin, or was an earlier release.
 */
export const BEGINNINGS = ['empty', 'restored', 'chosen', 'forked', 'existing'] as const;
export type Beginning = (typeof BEGINNINGS)[number];

/** The generation belongs to this history. Two records in one generation say that two IDs name one history. */
export interface HistoryRecord {
  /** 16 hexadecimal digits. */
  readonly id: string;
  readonly began: Beginning;
}

/** The generation's history is given up through `index`. It is open again once it grows beyond that. */
export interface Closure {
  readonly index: number;
  /** The ID of the history that replaces it, or DISMISSED. */
  readonly by: string;
}

export const DISMISSED = 'dismissed';
/** With this object, an operator lets a cluster write to a destination that has lost its history. The writer removes it. */
export const BEGIN_ANEW = 'begin-anew';

const HISTORY = new RegExp(`^([^/]+)/history-([0-9a-f]{16})-(${BEGINNINGS.join('|')})$`);
const CLOSURE = new RegExp(String.raw`^([^/]+)/closed-(\d{1,16})-([0-9a-f]{16}|${DISMISSED})$`);

export function historyRecordText(generation: string, { id, began }: HistoryRecord): string {
  return `${generation}/history-${id}-${began}`;
}

export function closureText(generation: string, { index, by }: Closure): string {
  return `${generation}/closed-${index}-${by}`;
}

export function parseHistoryRecord(name: string): { generation: GenerationName; history: HistoryRecord } | undefined {
  const [, folder = '', id = '', began] = HISTORY.exec(name) ?? [];
  const generation = parseGeneration(folder);
  return generation && { generation, history: { id, began: began as Beginning } };
}

export function parseClosure(name: string): { generation: GenerationName; closure: Closure } | undefined {
  const [, folder = '', index, by = ''] = CLOSURE.exec(name) ?? [];
  const generation = parseGeneration(folder);
  return generation && { generation, closure: { index: Number(index), by } };
}
