/**
 * Reads objects in order while it downloads the next ones concurrently. A backup has one small log object per second, so a sequential
 * restore would spend its time on round trips.
 */
import { setMaxListeners } from 'node:events';
import type { ObjectStore, StoredObject } from './object-store.ts';

export interface PrefetchLimits {
  /** Objects that are being downloaded or wait in memory. */
  readonly objectsMax: number;
  /** Their total size. A larger object is streamed when the caller reaches it. */
  readonly bytesMax: number;
}

const DEFAULT_LIMITS: PrefetchLimits = { objectsMax: 32, bytesMax: 16 * 1024 * 1024 };

export interface FetchedObject {
  readonly name: string;
  /** Throws the download's error, so a failure matters only if the caller gets as far as this object. */
  readonly chunks: AsyncIterable<Uint8Array>;
}

/** The caller reads each object before it asks for the next. No download is in flight once the generator has ended. */
export async function* prefetch(
  { store, signal: callerSignal }: { readonly store: ObjectStore; readonly signal: AbortSignal },
  objects: readonly StoredObject[],
  { objectsMax, bytesMax }: PrefetchLimits = DEFAULT_LIMITS,
): AsyncGenerator<FetchedObject> {
  const ended = new AbortController();
  const signal = AbortSignal.any([callerSignal, ended.signal]);
  // Every download listens to it.
  setMaxListeners(0, signal);
  /** By position in `objects`: the current object and those that follow it without a gap. */
  const downloads = new Map<number, Promise<Uint8Array>>();
  let heldBytes = 0;
  try {
    for (const [at, { name, bytes }] of objects.entries()) {
      while (downloads.size < objectsMax) {
        const next = objects[at + downloads.size];
        if (next === undefined || heldBytes + next.bytes > bytesMax) break;
        const download = collect(store.read(next.name, { signal }));
        download.catch(() => {});
        downloads.set(at + downloads.size, download);
        heldBytes += next.bytes;
      }
      const download = downloads.get(at);
      yield { name, chunks: download === undefined ? store.read(name, { signal }) : asChunks(download) };
      if (downloads.delete(at)) heldBytes -= bytes;
    }
  } finally {
    ended.abort(new Error('the object is no longer needed'));
    await Promise.allSettled(downloads.values());
  }
}

/** Copies the bytes, because a chunk may be a small view of a large read buffer. */
async function collect(chunks: AsyncIterable<Uint8Array>): Promise<Uint8Array> {
  const all: Uint8Array[] = [];
  for await (const chunk of chunks) all.push(chunk);
  return Buffer.concat(all);
}

async function* asChunks(download: Promise<Uint8Array>): AsyncGenerator<Uint8Array> {
  yield await download;
}
