/** What a data directory records about its history in the backup. own-history.ts maintains it. */
import { BEGINNINGS, type Beginning } from './history-records.ts';

export interface LocalRecord {
  readonly began: Beginning;
  /** Set by a restore from a backup: the revision up to which the data replaces each history, by its newest generation and by the one that was read. */
  readonly replaces?: Readonly<Record<string, number>> | undefined;
  /** Set by a forced start: the IDs of the data's earlier histories. The data then replaces no unrelated history. */
  readonly formerIds?: readonly string[] | undefined;
  /** Set once the history is in a backup, together with `index`. */
  readonly id?: string | undefined;
  /** An index that the history has reached. */
  readonly index?: number | undefined;
  /** locationOf() the destination at which it was seen last, or from which the data was restored. */
  readonly location?: string | undefined;
}

/** Equal for URLs of the same folder, or of the same endpoint, bucket and prefix. It has no credentials. */
export function locationOf(text: string): string {
  const url = URL.parse(text);
  if (url === null) return text;
  const endpoint = URL.parse(url.searchParams.get('endpoint') ?? '')?.host;
  return `${url.protocol}//${url.host}${url.pathname.replace(/\/+$/, '')}${endpoint === undefined ? '' : ` at ${endpoint}`}`;
}

/** Malformed fields are dropped. The member then finds its history by its log alone, and replaces none. */
export function parseLocalRecord(value: unknown): LocalRecord {
  const { began, replaces, formerIds, id, index, location } = Object(value) as Record<string, unknown>;
  const isKnown = typeof id === 'string' && /^[0-9a-f]{16}$/.test(id) && typeof index === 'number';
  const revisions = Object.entries(Object(replaces) as object).filter(([, revision]) => typeof revision === 'number');
  return {
    began: BEGINNINGS.find((each) => each === began) ?? 'existing',
    ...(replaces !== undefined && { replaces: Object.fromEntries(revisions) as Record<string, number> }),
    ...(formerIds !== undefined && { formerIds: [formerIds].flat().filter((each) => typeof each === 'string') }),
    ...(isKnown && { id, index }),
    ...(typeof location === 'string' && { location }),
  };
}
