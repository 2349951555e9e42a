/**
 * Batches of forwarded lease requests, which etcd's peer protocol lacks. A request is a list of lease IDs, and a response
 * has a TTL and a granted TTL for each, all as big-endian int64. A granted TTL of 0 means "not served": the follower then
 * sends that request on its own.
 */
import type { Clock } from '#core/ports/clock.ts';

export const BATCH_PATHS = { renew: '/quorate/leases/renew', timeToLive: '/quorate/leases/ttl' } as const;
/** The request stays below the limit on bodies at the peer port. */
export const BATCH_LEASES_MAX = 4096;

export interface LeaseTimes {
  readonly TTL: number;
  readonly grantedTTL: number;
}

export type BatchResults = readonly (LeaseTimes | undefined)[];

export function encodeInt64s(values: readonly bigint[]): Uint8Array {
  const bytes = Buffer.alloc(8 * values.length);
  values.forEach((value, at) => bytes.writeBigInt64BE(BigInt.asIntN(64, value), 8 * at));
  return bytes;
}

/** Throws if the length is not a multiple of 8. */
export function decodeInt64s(bytes: Uint8Array): bigint[] {
  if (bytes.length % 8 !== 0) throw new Error(`a lease batch has ${bytes.length} bytes`);
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  return Array.from({ length: bytes.length / 8 }, (_, at) => view.getBigInt64(8 * at));
}

export function encodeResults(results: BatchResults): Uint8Array {
  return encodeInt64s(results.flatMap((times) => [BigInt(times?.TTL ?? 0), BigInt(times?.grantedTTL ?? 0)]));
}

/** Throws unless the response has `count` results. */
export function decodeResults(bytes: Uint8Array, count: number): BatchResults {
  const values = decodeInt64s(bytes).map(Number);
  if (values.length !== 2 * count) throw new Error(`the response is not about ${count} leases`);
  return Array.from({ length: count }, (_, at) => {
    const [TTL = 0, grantedTTL = 0] = values.slice(2 * at, 2 * at + 2);
    return grantedTTL === 0 ? undefined : { TTL, grantedTTL };
  });
}

/**
 * Serves all requests concurrently, so that they share one confirmation of the leader. Returns the results that come
 * together with the first, because an expired lease waits for its revocation and must not delay the others. Rejects if
 * none of them succeeded.
 */
export async function serveBatch(
  ids: readonly bigint[],
  serve: (ID: bigint) => Promise<LeaseTimes | undefined>,
  clock: Clock,
): Promise<BatchResults> {
  const results: (LeaseTimes | undefined)[] = ids.map(() => undefined);
  const errors: unknown[] = [];
  const calls = ids.map((ID, at) =>
    serve(ID).then(
      (times) => (results[at] = times),
      (error: unknown) => errors.push(error),
    ),
  );
  if (calls.length > 0) await Promise.race(calls);
  await new Promise<void>((resolve) => clock.soon(resolve));
  if (errors.length > 0 && results.every((times) => times === undefined)) throw errors[0];
  return [...results];
}
