/** What the loads are made of: their context, their requests and their loops. */
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { SeededRandom } from '#core/base/random.ts';
import { encodePutRequest, encodeRangeRequest, encodeWatchRequest } from '#core/gen/rpc.ts';
import { KVService, WatchService } from '#core/gen/services.ts';
import { DISCONNECTED, frame, type GrpcConnection, OK, type Pace, RETRY_MS } from './clients.ts';
import { RECOVERY_MS } from './cluster.ts';
import type { GatewayLoad } from './gateway-process.ts';

export const PUT: string = KVService.methods.Put.path;
export const RANGE: string = KVService.methods.Range.path;
export const DELETE: string = KVService.methods.DeleteRange.path;
export const TXN: string = KVService.methods.Txn.path;
export const WATCH: string = WatchService.methods.Watch.path;
export const VALUE: Buffer = randomBytes(1e6);

/** Keys that exist before the loads begin. */
export type Keys = readonly [prefix: string, count: number, valueBytes: number];

export interface LoadContext {
  readonly random: SeededRandom;
  readonly memoryMib: number;
  /** HAProxy then opens a connection for each call that arrives before a client's first connection is established. */
  readonly hasProxy: boolean;
  /** A load without an end of its own then starts no more calls. The round awaits those in progress. */
  readonly isOver: () => boolean;
  /** Whether a control has served fewer calls of this load than the build that it is compared with. */
  readonly isBehind: () => boolean;
  /** All connect to the same member. The round closes the connections. */
  readonly connect: (pace?: Pace) => GrpcConnection;
  readonly loadGateway: (load: GatewayLoad) => Promise<void>;
  /** A local gateway client that stops reading once the response has begun. Resolves to a status then. */
  readonly freezeGateway: (path: string, body: string) => Promise<string>;
  readonly record: (status: string) => void;
  readonly note: (what: string) => void;
  /** Ends the probes, runs `write`, and at once kills and restarts all members, so that they replay it. */
  readonly crashAfter: (write: () => Promise<unknown>) => Promise<void>;
}

/** Rejects if it could not do what it is meant to test. */
export type Load = (context: LoadContext) => Promise<void>;

export function watchOf(prefix: string, startRevision = 0): Buffer {
  return frame(encodeWatchRequest({ createRequest: { ...rangeOf(prefix), prevKv: true, startRevision } }));
}

export function putOf(key: string, bytes: number): Buffer {
  return frame(encodePutRequest({ key: Buffer.from(key), value: VALUE.subarray(0, bytes) }));
}

export function getOf(key: string): Buffer {
  return frame(encodeRangeRequest({ key: Buffer.from(key) }));
}

export function rangeOf(prefix: string): { key: Buffer; rangeEnd: Buffer } {
  return { key: Buffer.from(prefix), rangeEnd: Buffer.from(`${prefix}~`) };
}

export function listOf(prefix: string): Buffer {
  return frame(encodeRangeRequest(rangeOf(prefix)));
}

export async function times(count: number, each: (at: number) => Promise<void>): Promise<void> {
  await Promise.all(Array.from({ length: count }, (_, at) => each(at)));
}

/** Makes one call after another, and pauses after an error. */
export async function repeat({ isOver, record }: LoadContext, call: () => Promise<string>): Promise<void> {
  while (!isOver()) {
    const status = await call();
    record(status);
    if (status !== OK) await sleep(RETRY_MS);
  }
}

/** `clients` connections that each keep `inFlight` equal calls open. */
export function callers(
  context: LoadContext,
  clients: number,
  inFlight: number,
  path: string,
  request: Buffer,
  pace: Pace = 'fast',
): Promise<void> {
  return times(clients, async () => {
    const connection = context.connect(pace);
    if (context.hasProxy && inFlight > 1) context.record(await connection.call(RANGE, getOf('probe')));
    return times(inFlight, () => repeat(context, () => connection.call(path, request)));
  });
}

/** Like times(), with at most `inFlight` at once. */
export function inTurn(count: number, inFlight: number, each: (at: number) => Promise<void>): Promise<void> {
  let next = 0;
  return times(inFlight, async () => {
    while (next < count) await each(next++);
  });
}

/** Repeats a call that later steps depend on, until it succeeds. Each refusal still counts. */
export async function insist({ record, hasProxy }: LoadContext, call: () => Promise<string>): Promise<void> {
  const endMs = performance.now() + RECOVERY_MS;
  for (;;) {
    const status = await call();
    record(status);
    if (status === OK) return;
    // A proxy keeps the client's connection if the member refuses one of its own.
    const isLost = status === DISCONNECTED && !hasProxy;
    if (isLost || performance.now() > endMs) throw new Error(`a write never succeeded: ${status}`);
    await sleep(RETRY_MS);
  }
}
