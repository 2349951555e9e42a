/** The latest events of one watch. It outlives its streams: each new stream continues after the last revision seen. */
import { keyOfText, keyText } from '#core/base/key-text.ts';
import { endOfPrefix, type Api, type WatchBatch, type WatchEvent } from './api.ts';
import { ApiError, isDenied } from './errors.ts';
import { bytes as size } from './format.ts';
import { preview } from './kubernetes.ts';

export const ROWS_MAX = 200;
const PREVIEW_BYTES = 160;
const BACKPRESSURE_MS = 100;
const RETRY_MS = 1000;

export interface EventRow {
  /** Counts the events of the watch. */
  readonly id: number;
  readonly revision: number;
  readonly isDelete: boolean;
  readonly key: string;
  readonly size: string;
  readonly preview: string;
}

export class EventLog {
  /** Escaped. */
  readonly key: string;
  readonly isPrefix: boolean;
  /** The first revision of the watch. 0 means now, until the server has said which revision that is. */
  start: number;
  /** All events before this revision have been seen, or were compacted. */
  next: number;
  /** Latest first. */
  rows: readonly EventRow[] = [];
  seen = 0;
  isConnected = false;
  /** Why the last stream ended, until the next one is established. */
  error: unknown;
  /** The latest run of revisions that a compaction removed before the watch had seen them. */
  gap: { readonly from: number; readonly to: number } | undefined;

  constructor(key: string, isPrefix: boolean, start: number) {
    this.key = key;
    this.isPrefix = isPrefix;
    this.start = start;
    this.next = start;
  }

  /** Watches until `api` is aborted or the user is denied. Calls `onStart` when `start` changes from 0. */
  async follow(api: Api, onStart: () => void): Promise<void> {
    this.error = undefined;
    for (;;) {
      this.isConnected = false;
      try {
        await this.#stream(api, onStart);
      } catch (error) {
        api.signal.throwIfAborted();
        this.isConnected = false;
        this.error = error;
        if (isDenied(error)) return;
        await api.pause(RETRY_MS);
      }
    }
  }

  /** Returns after a compaction, and throws at any other end. */
  async #stream(api: Api, onStart: () => void): Promise<void> {
    const key = keyOfText(this.key);
    const range = (this.isPrefix || key.length === 0) && { rangeEnd: endOfPrefix(key) };
    let seenAtPause = this.seen;
    for await (const batch of api.watch({ key, startRevision: this.next, ...range })) {
      if (batch.compactRevision > this.next) {
        this.gap = { from: this.next, to: batch.compactRevision - 1 };
        this.next = batch.compactRevision;
        return;
      }
      if (batch.ended !== undefined) throw new ApiError(batch.ended);
      this.isConnected = true;
      this.error = undefined;
      if (this.start === 0) {
        this.start = this.next = batch.revision + 1;
        onStart();
      }
      if (!batch.created) this.#take(batch);
      if (this.seen - seenAtPause < ROWS_MAX) continue;
      // Backpressure: a fast writer's events queue in the server, and not in the browser.
      await api.pause(BACKPRESSURE_MS);
      seenAtPause = this.seen;
    }
    throw new ApiError('the server ended the watch');
  }

  #take({ events, revision }: WatchBatch): void {
    // A batch without events is a progress notification. The header of any other may be ahead of its events.
    this.next = Math.max(this.next, (events.at(-1)?.kv.modRevision ?? revision) + 1);
    this.seen += events.length;
    const latest = events.slice(-ROWS_MAX).reverse();
    this.rows = [...latest.map((event, at) => rowOf(event, this.seen - at)), ...this.rows].slice(0, ROWS_MAX);
  }
}

function rowOf({ type, kv }: WatchEvent, id: number): EventRow {
  const isDelete = type === 'DELETE';
  return {
    id,
    revision: kv.modRevision,
    isDelete,
    key: keyText(kv.key),
    size: isDelete || kv.isSecret ? '' : size(kv.value.length),
    preview: isDelete ? '' : preview(kv, PREVIEW_BYTES),
  };
}
