/**
 * Writes objects as an API server does: each write is a Txn guarded by the mod revision that was seen last.
 *
 * A write therefore waits for the previous write of the same object, and that wait counts as latency. A failed write is counted and
 * not retried. It may still have been applied, so the next guard of that object may fail; the writer then reads the object and
 * tries again. Any other failed guard means that the server lost or invented a write, and ends the run.
 */
import { decodeTxnResponse, encodeTxnRequest } from '#core/gen/rpc.ts';
import { decodeKeyValue } from '#core/mvcc/key-value.ts';
import { type Client, PATH } from '../load/client.ts';
import { guardedDelete, guardedPut, seededRandom, valueOf } from '../load/workload.ts';
import type { Resource } from './resources.ts';
import type { Write } from './schedule.ts';
import type { Tally } from './tally.ts';
import type { WatchLag } from './watch-lag.ts';

/** Bounds the generator's memory. Beyond it, a write fails without being sent. */
const PENDING_MAX = 50_000;
/** Values are slices of this many random bytes. */
const POOL_BYTES = 2 ** 21;

/** The scheduled time of the put that wrote the value at `offset`. */
export function dueMsOf(bytes: Uint8Array, offset: number): number {
  return new DataView(bytes.buffer, bytes.byteOffset + offset).getFloat64(0);
}

/** What the writer knows about one resource. */
export class Ledger {
  /** The last pending write of each object. */
  readonly pending = new Map<number, Promise<void>>();
  /** Objects that had a failed write. */
  readonly uncertain = new Set<number>();
  /** Acknowledged writes that changed an object, and the highest of their revisions. */
  changes = 0;
  revision = 0;
  /** One for each watcher of the resource. */
  readonly lags = new Set<WatchLag>();
}

export class Writer {
  readonly #ledgers = new Map<Resource, Ledger>();
  readonly #random = seededRandom(2);
  readonly #pool = Buffer.from(valueOf(POOL_BYTES, this.#random));
  /** In the order of their scheduled times. */
  readonly #pending = new Set<{ readonly dueMs: number }>();
  #error: unknown;

  get pending(): number {
    return this.#pending.size;
  }

  /** How long the oldest pending write has waited. */
  delayMs(nowMs: number): number {
    const [oldest] = this.#pending;
    return oldest === undefined ? 0 : nowMs - oldest.dueMs;
  }

  ledger(resource: Resource): Ledger {
    let ledger = this.#ledgers.get(resource);
    if (ledger === undefined) this.#ledgers.set(resource, (ledger = new Ledger()));
    return ledger;
  }

  /** Returns at once. Throws if an earlier write has ended the run. */
  issue(client: Client, write: Write, dueMs: number, tally: Tally): void {
    if (this.#error !== undefined) throw this.#error;
    tally.scheduledWrites++;
    if (this.pending >= PENDING_MAX) {
      tally.fail('writes', `not sent, because ${PENDING_MAX} writes were pending`);
      return;
    }
    const entry = { dueMs };
    this.#pending.add(entry);
    const { pending } = this.ledger(write.resource);
    const send = (): Promise<void> => this.#send(client, write, dueMs, tally);
    const done: Promise<void> = (pending.get(write.object)?.then(send) ?? send())
      .catch((error: unknown) => {
        this.#error ??= error;
      })
      .then(() => {
        this.#pending.delete(entry);
        if (pending.get(write.object) === done) pending.delete(write.object);
      });
    pending.set(write.object, done);
  }

  /** Resolves when every issued write has succeeded or failed. */
  async drain(): Promise<void> {
    await Promise.all([...this.#ledgers.values()].flatMap(({ pending }) => [...pending.values()]));
    if (this.#error !== undefined) throw this.#error;
  }

  async #send(client: Client, write: Write, dueMs: number, tally: Tally): Promise<void> {
    const { resource, object } = write;
    const { uncertain } = this.ledger(resource);
    const key = resource.keys.key(object);
    try {
      while (!(await this.#attempt(client, write, key, dueMs))) {
        const [kv] = (await client.range({ key })).kvs;
        const found = kv === undefined ? 0 : decodeKeyValue(kv).modRevision;
        const expected = resource.revisions.get(object) ?? 0;
        if (!uncertain.has(object) || found === expected) {
          throw new Error(
            `the guard on mod revision ${expected} of ${Buffer.from(key).toString()} failed; it has ${found}`,
          );
        }
        resource.revisions.set(object, found);
      }
      tally.acknowledge(dueMs, write.isDelete ? 0 : resource.valueBytes);
    } catch (error) {
      uncertain.add(object);
      tally.failWith('writes', error);
    }
  }

  /** Returns whether the guard held. */
  async #attempt(
    client: Client,
    { resource, object, isDelete }: Write,
    key: Uint8Array,
    dueMs: number,
  ): Promise<boolean> {
    const seen = resource.revisions.get(object) ?? 0;
    const request = isDelete
      ? guardedDelete(key, seen)
      : guardedPut(key, this.#value(resource, dueMs), seen, resource.lease);
    const { succeeded, header } = decodeTxnResponse(await client.unary(PATH.txn, encodeTxnRequest(request), dueMs));
    if (!succeeded || header === undefined) return false;
    if (isDelete) resource.revisions.delete(object);
    else resource.revisions.set(object, header.revision);
    if (!isDelete || seen !== 0) {
      const ledger = this.ledger(resource);
      ledger.changes++;
      ledger.revision = Math.max(ledger.revision, header.revision);
      for (const lag of ledger.lags) lag.onAcknowledged(header.revision, performance.now());
    }
    return true;
  }

  /** Valid until the next call. */
  #value({ valueBytes }: Resource, dueMs: number): Uint8Array {
    const start = Math.floor(this.#random() * (POOL_BYTES - valueBytes));
    this.#pool.writeDoubleBE(dueMs, start);
    return this.#pool.subarray(start, start + valueBytes);
  }
}
