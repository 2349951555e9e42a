/** Fills a store before the load starts, and waits until the server has finished writing it. */
import { setTimeout as sleep } from 'node:timers/promises';
import { preload } from '../load/preload.ts';
import { syncFiles } from '../servers/page-cache.ts';
import type { Server } from '../servers/server.ts';
import type { Resource } from './resources.ts';

/** Bounds the wait for a value that never stands still. */
const STEADY_TRIES = 30;

/** Writes the resource's initial objects and records their revisions. `isScattered`: one object per txn. */
export function preloadResource(port: number, resource: Resource, isScattered = false): Promise<void> {
  const { keys, preloaded: count, valueBytes, revisions } = resource;
  return preload(port, {
    keys,
    count,
    valueBytes,
    isScattered,
    onWritten: (object, revision) => revisions.set(object, revision),
  });
}

/** Keeps the preload's writes out of the measured time. */
export async function settle(server: Server, quietMs: number): Promise<void> {
  await steady(() => server.writtenBytes(), quietMs);
  await syncFiles(server.dataDir);
}

/** Reads a value every `quietMs` until it repeats, and returns it. */
export async function steady(read: () => Promise<number>, quietMs: number): Promise<number> {
  let value = await read();
  for (let tries = 0; tries < STEADY_TRIES; tries++) {
    await sleep(quietMs);
    const previous = value;
    value = await read();
    if (value === previous) break;
  }
  return value;
}
