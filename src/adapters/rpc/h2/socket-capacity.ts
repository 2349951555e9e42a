/**
 * Chooses how many bytes a connection writes to its socket at once (a write chunk). Large writes cost less per byte,
 * but they delay everything behind them, including keepalive ping acknowledgements. So a client gets large writes only
 * after it has shown that it reads fast.
 *
 * A chunk also takes memory: while the socket is blocked, and over TLS until the connection closes, because Node never
 * shrinks its buffer for encrypted output. So a connection writes small chunks unless the pool grants it that memory.
 */

import type { Clock } from '#core/ports/clock.ts';
import type { Permit } from '#server/callers/lane.ts';
import type { MemoryPool } from '#server/callers/memory-pool.ts';

export const SMALL_WRITE_CHUNK_BYTES = 16 * 1024;
/** A TLS connection cannot return its grant, so it gets none for less output than this. */
const TLS_GRANT_BYTES_MIN = 1024 * 1024;
/** The default write chunk. Once the socket holds this many bytes, streams keep their data queued. */
export const WRITE_CHUNK_BYTES = 256 * 1024;
/** Over TLS, a larger chunk gains nothing, and Node keeps a buffer of this size for the life of the connection. */
export const LARGE_TLS_WRITE_CHUNK_BYTES = 512 * 1024;
const LARGE_WRITE_CHUNK_BYTES = 1024 * 1024;
/**
 * A client counts as fast after reading this much without delay. Kernel socket buffers alone cannot absorb this much.
 */
const PROVEN_BYTES = 8 * 1024 * 1024;
const DELAY_MS = 50;

interface Grant {
  /** What the connection's buffers may hold beyond a small chunk. */
  readonly bytes: number;
  readonly writeChunkBytes: number;
}

const NO_GRANT: Grant = { bytes: 0, writeChunkBytes: SMALL_WRITE_CHUNK_BYTES };
const FULL_GRANT: Grant = { bytes: 1024 * 1024, writeChunkBytes: WRITE_CHUNK_BYTES };
/** From the spare memory, once the full grants are taken. It allows no large chunks, so it needs half as much. */
const SPARE_GRANT: Grant = { bytes: 512 * 1024, writeChunkBytes: WRITE_CHUNK_BYTES };
/** The share of the pool for grants in a shortage. Its second half is only for connections with much output. */
const GRANTS_SHARE = 1 / 8;

export class SocketCapacity {
  readonly #clock: Clock;
  readonly #isTls: boolean;
  readonly #pool: MemoryPool;
  readonly #largeBytes: number;
  #grant = NO_GRANT;
  /** The permit that counts #grant. */
  #source: Permit | undefined;
  #bytes = 0;
  #writtenBytes = 0;
  /** Bytes written in full chunks since the last delay. */
  #promptBytes = 0;
  /** Time since which the socket has held a full chunk. Undefined while it holds less. */
  #fullSinceMs: number | undefined;

  constructor(clock: Clock, isTls: boolean, pool: MemoryPool) {
    this.#clock = clock;
    this.#isTls = isTls;
    this.#pool = pool;
    this.#largeBytes = isTls ? LARGE_TLS_WRITE_CHUNK_BYTES : LARGE_WRITE_CHUNK_BYTES;
  }

  /** Bytes buffered in the socket that the kernel has not accepted yet. */
  get bytes(): number {
    return this.#bytes;
  }

  get writeChunkBytes(): number {
    return this.#grant.writeChunkBytes;
  }

  /** The largest write chunk that this client may get. */
  get writeChunkBytesMax(): number {
    return this.#grant === FULL_GRANT && this.#promptBytes >= PROVEN_BYTES ? this.#largeBytes : this.writeChunkBytes;
  }

  /** Asks for a grant if `waitingBytes` exceed a small chunk. Returns whether the chunk has grown. */
  grow(waitingBytes: number): boolean {
    if (this.#grant === FULL_GRANT || waitingBytes < SMALL_WRITE_CHUNK_BYTES) return false;
    const outputBytes = this.#writtenBytes + waitingBytes;
    if (this.#isTls && outputBytes < TLS_GRANT_BYTES_MIN) return false;
    const isProven = outputBytes >= PROVEN_BYTES;
    return (
      this.#takeShared(isProven ? 1 : 1 / 2) ||
      (waitingBytes >= WRITE_CHUNK_BYTES && this.#takeSpare(isProven ? FULL_GRANT : SPARE_GRANT))
    );
  }

  /** Takes a full grant if all grants of GRANTS_SHARE then stay within this part of it. */
  #takeShared(part: number): boolean {
    const { sizeBytes, writeBuffers } = this.#pool;
    return (
      writeBuffers.bytes + FULL_GRANT.bytes <= sizeBytes * GRANTS_SHARE * part && this.#take(FULL_GRANT, writeBuffers)
    );
  }

  #takeSpare(grant: Grant): boolean {
    return grant.bytes <= this.#pool.spareBytes && this.#take(grant, this.#pool.spareWriteBuffers);
  }

  #take(grant: Grant, source: Permit): boolean {
    if (grant.bytes <= this.#grant.bytes || this.#pool.standing.isFull) return false;
    this.close();
    [this.#grant, this.#source] = [grant, source];
    source.resize(source.bytes + grant.bytes);
    return true;
  }

  /** Call when no data can be written. */
  idle(): void {
    if (!this.#isTls && this.#bytes === 0) this.close();
  }

  close(): void {
    this.#source?.resize(this.#source.bytes - this.#grant.bytes);
    this.#source = undefined;
    this.#grant = NO_GRANT;
  }

  /**
   * Records that `writtenBytes` were written and that the socket now holds `bytes`. Returns the change in the socket's
   * backlog above WRITE_CHUNK_BYTES.
   */
  note(writtenBytes: number, bytes: number): number {
    const change = Math.max(bytes, WRITE_CHUNK_BYTES) - Math.max(this.#bytes, WRITE_CHUNK_BYTES);
    this.#bytes = bytes;
    this.#writtenBytes += writtenBytes;
    if (writtenBytes >= WRITE_CHUNK_BYTES) this.#promptBytes += writtenBytes;
    if (bytes >= WRITE_CHUNK_BYTES) {
      this.#fullSinceMs ??= this.#clock.monotonicMs();
    } else if (this.#fullSinceMs !== undefined) {
      if (this.#clock.monotonicMs() - this.#fullSinceMs > DELAY_MS) this.#promptBytes = 0;
      this.#fullSinceMs = undefined;
    }
    return change;
  }
}
