/** What one HTTP request and its response hold of the memory pool. Its client can be evicted like a connection. */
import type { Holder, OwedVisitor } from '#server/callers/evictor.ts';
import type { Lane, Permit } from '#server/callers/lane.ts';
import type { MemoryPool } from '#server/callers/memory-pool.ts';
import type { HttpRequest } from './http-message.ts';

type Client = Pick<HttpRequest, 'connectionId' | 'remote' | 'abort'>;

export class ExchangeMemory implements Holder {
  readonly connection: symbol;
  readonly remote: string;
  readonly isSingleCall = true;
  /** The owner adds what the client sends and reads. */
  movedBytes = 0;
  /** The exchange waits for the server, so a lack of progress is not the client's fault. */
  isWaiting = false;
  readonly #pool: MemoryPool;
  readonly #client: Client;
  /** Buffers that need no reservation. */
  readonly #buffers: Permit;
  #reservation: Permit | undefined;
  #cancelWait: (() => void) | undefined;
  /** The unsent segments of responses. One segment may be in several messages. */
  readonly #segments = new Map<Uint8Array, { readonly lane: Lane; count: number }>();
  #isClosed = false;

  constructor(pool: MemoryPool, client: Client) {
    this.connection = client.connectionId ?? Symbol();
    this.remote = client.remote ?? 'gateway';
    this.#pool = pool;
    this.#client = client;
    this.#buffers = pool.calls.charge();
    pool.evictor.join(this);
  }

  get bufferBytes(): number {
    return this.#buffers.bytes;
  }

  set bufferBytes(bytes: number) {
    if (!this.#isClosed) this.#buffers.resize(bytes);
  }

  /** Waits for the memory of a large body. Rejects like Lane.acquire(), and with Canceled after close(). */
  async reserve(bytes: number): Promise<Permit> {
    const onCancel = (cancel: () => void): void => (this.#isClosed ? cancel() : void (this.#cancelWait = cancel));
    this.isWaiting = true;
    const { connection } = this;
    this.#reservation = await this.#pool.requests.acquire(bytes, { connection, cancelled: false, onCancel });
    this.isWaiting = false;
    if (this.#isClosed) this.#reservation.release();
    return this.#reservation;
  }

  /** Call once the response begins. */
  releaseRequest(): void {
    this.#reservation?.release();
    this.#buffers.release();
  }

  retain(segment: Uint8Array, lane: Lane): void {
    if (this.#isClosed) return;
    const known = this.#segments.get(segment);
    if (known !== undefined) {
      known.count++;
      return;
    }
    this.#segments.set(segment, { lane, count: 1 });
    this.#pool.retain(segment, lane);
  }

  release(segment: Uint8Array): void {
    const known = this.#segments.get(segment);
    if (known === undefined || --known.count > 0) return;
    this.#segments.delete(segment);
    this.#pool.release(segment);
    this.#pool.noteGarbage(segment.length);
  }

  visitOwed(visit: OwedVisitor): void {
    if (this.isWaiting) return;
    for (const permit of [this.#buffers, this.#reservation]) if (permit !== undefined) visit(permit.lane, permit.bytes);
    for (const [segment, { lane }] of this.#segments) visit(lane, segment.length);
  }

  evict(): void {
    this.close();
    this.#client.abort();
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelWait?.();
    this.releaseRequest();
    for (const segment of this.#segments.keys()) this.#pool.release(segment);
    this.#segments.clear();
    this.#pool.evictor.leave(this);
  }
}
