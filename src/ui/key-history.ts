/** Loads the history of a key, a bounded number of versions at a time. */
import type { KeyValue } from './key-value.ts';
import type { Api, WatchEvent } from './api.ts';
import { ApiError, isCompacted } from './errors.ts';

const VERSIONS_AT_ONCE = 10;
const EARLIER_EVENTS_AT_ONCE = 100;

/** One change of the key, as the history lists it. */
export interface Change {
  readonly kv: KeyValue;
  readonly isDelete: boolean;
  /** A revision at which a range returns this version. */
  readonly readableAt: number;
}

export interface KeyHistory {
  /** The version at the requested revision, if the key existed then. */
  readonly current: Change | undefined;
  /** Latest first. */
  readonly changes: readonly Change[];
  /** As in Older. earlier: earlier generations have more events; all: they have no more. */
  readonly end: Older['end'] | 'earlier' | 'all';
  /** What is not listed happened before this revision. */
  readonly before: number;
  /** How often the history was extended. */
  readonly steps: number;
}

/** The key at `revision`, where 0 means the current one, without its older versions. */
export async function beginHistory(api: Pick<Api, 'range'>, key: Uint8Array, revision: number): Promise<KeyHistory> {
  const result = await api.range({ key, revision, limit: 1 });
  const [kv] = result.kvs;
  const readableAt = revision || result.revision;
  if (kv === undefined) return { current: undefined, changes: [], end: 'created', before: readableAt + 1, steps: 1 };
  const current = { kv, isDelete: false, readableAt };
  return { current, changes: [current], end: 'more', before: kv.modRevision, steps: 0 };
}

export function hasMore({ end }: KeyHistory): boolean {
  return end !== 'compacted' && end !== 'all';
}

/** Adds the next older versions, or the next events of earlier generations. */
export async function extendHistory(
  api: Pick<Api, 'range' | 'watch'>,
  key: Uint8Array,
  history: KeyHistory,
): Promise<KeyHistory> {
  const { changes, before, steps } = history;
  const extended = (added: readonly Change[], end: KeyHistory['end']): KeyHistory => ({
    ...history,
    changes: [...changes, ...added],
    end,
    before: added.at(-1)?.kv.modRevision ?? before,
    steps: steps + 1,
  });
  if (history.end === 'more') {
    const { versions, end } = await olderVersions(api, (changes.at(-1) as Change).kv, VERSIONS_AT_ONCE);
    const readableAt = (at: number): number => (versions[at - 1]?.modRevision ?? before) - 1;
    return extended(
      versions.map((kv, at) => ({ kv, isDelete: false, readableAt: readableAt(at) })),
      end,
    );
  }
  const events = await earlierGenerations(api, key, before, EARLIER_EVENTS_AT_ONCE + 1);
  const added = events
    .slice(0, EARLIER_EVENTS_AT_ONCE)
    .map(({ kv, type }) => ({ kv, isDelete: type === 'DELETE', readableAt: kv.modRevision }));
  return extended(added, events.length > added.length ? 'earlier' : 'all');
}

/** The state of the key at a revision that the history may not list. An absent key counts as deleted. */
export async function changeAt(api: Pick<Api, 'range'>, key: Uint8Array, revision: number): Promise<Change> {
  const [kv] = (await api.range({ key, revision, limit: 1 })).kvs;
  const absent = { key, value: new Uint8Array(), createRevision: 0, version: 0, lease: 0n, isSecret: false };
  return { kv: kv ?? { ...absent, modRevision: revision }, isDelete: kv === undefined, readableAt: revision };
}

export interface Older {
  /** Latest first. */
  readonly versions: readonly KeyValue[];
  /** more: older versions exist; created: the last one created the key; compacted: older ones are compacted. */
  readonly end: 'more' | 'created' | 'compacted';
}

/** Returns up to `max` versions before `from`. Each is read at the revision just before its successor's. */
export async function olderVersions(api: Pick<Api, 'range'>, from: KeyValue, max: number): Promise<Older> {
  const versions: KeyValue[] = [];
  let at = from;
  while (at.version > 1) {
    if (versions.length === max) return { versions, end: 'more' };
    try {
      const { kvs } = await api.range({ key: from.key, revision: at.modRevision - 1, limit: 1 });
      const [found] = kvs;
      if (found === undefined) break;
      versions.push(found);
      at = found;
    } catch (error) {
      if (isCompacted(error)) return { versions, end: 'compacted' };
      throw error;
    }
  }
  return { versions, end: 'created' };
}

/** After this long without an event, the watch is assumed to have delivered the whole history. */
const SILENCE_MS = 2000;

/**
 * Returns the last `max` events of the key's earlier generations before the revision `before`, latest first.
 * Only a watch from the oldest available revision can find these events.
 */
export async function earlierGenerations(
  api: Pick<Api, 'watch'>,
  key: Uint8Array,
  before: number,
  max: number,
  silenceMs = SILENCE_MS,
): Promise<WatchEvent[]> {
  let startRevision = 1;
  // Another compaction may happen between learning the compact revision and the next attempt.
  for (let attempt = 0; attempt < 3; attempt++) {
    const found = await eventsBefore(api, { key, startRevision }, before, max, silenceMs);
    if (typeof found !== 'number') return found.reverse();
    startRevision = found;
  }
  throw new Error('history is being compacted');
}

/** Returns the events, or the revision to retry from if the start revision has been compacted. */
async function eventsBefore(
  api: Pick<Api, 'watch'>,
  request: { readonly key: Uint8Array; readonly startRevision: number },
  before: number,
  max: number,
  silenceMs: number,
): Promise<WatchEvent[] | number> {
  const events: WatchEvent[] = [];
  const stop = new AbortController();
  // The silence counts from the first response: a slow connection says nothing about the history.
  let timer: ReturnType<typeof setTimeout> | undefined;
  try {
    for await (const batch of api.watch(request, stop.signal)) {
      clearTimeout(timer);
      if (batch.compactRevision > 0) return batch.compactRevision;
      if (batch.ended !== undefined) throw new ApiError(batch.ended);
      for (const event of batch.events) {
        if (event.kv.modRevision >= before) return events;
        events.push(event);
        if (events.length > max) events.shift();
      }
      timer = setTimeout(() => stop.abort(), silenceMs);
    }
  } catch (error) {
    if (!stop.signal.aborted) throw error;
  } finally {
    clearTimeout(timer);
    stop.abort();
  }
  return events;
}
