/** Loads the history of a key, a bounded number of versions at a time. */
import type { KeyValue } from './key-value.ts';
import { ApiError, type Api, type WatchEvent } from './api.ts';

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
      if (error instanceof ApiError && error.message.includes('compacted')) return { versions, end: 'compacted' };
      throw error;
    }
  }
  return { versions, end: 'created' };
}

/** After this long without an event, the watch is assumed to have delivered the whole history. */
const SILENCE_MS = 2000;

/**
 * Returns the last `max` events of the key's earlier generations, latest first. `before` is the key's create revision,
 * or Infinity if it does not exist. Only a watch from the oldest available revision can find these events.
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
  let timer = setTimeout(() => stop.abort(), silenceMs);
  try {
    for await (const batch of api.watch(request, stop.signal)) {
      clearTimeout(timer);
      if (batch.compactRevision > 0) return batch.compactRevision;
      if (batch.ended !== undefined) throw new Error(batch.ended);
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
