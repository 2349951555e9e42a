/**
 * Serves images of the live database file as snapshots for other members. An image streams from the disk to the
 * connection unchanged: the sender makes no copy, and the receiver rebuilds nothing.
 */
import type { SnapshotMetadata } from '#core/gen/raftpb.ts';
import type { BackendImage, StoredBackend } from '#core/mvcc/backend.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { DatabaseImage, ImageSource } from '#server/state/snapshot-source.ts';
import type { Flusher } from '#server/state/flusher.ts';
import type { SnapshotSpace } from '#server/state/snapshot-space.ts';
import { fileChunks } from '#adapters/storage/file-chunks.ts';
import { readApplied } from '#server/state/applied-state.ts';

const CHUNK_BYTES = 256 * 1024;
/** How long to wait for a flush. A stalled disk must not keep the follower waiting. */
const FLUSH_TIMEOUT_MS = 5000;
/** If a larger share of the file is free pages, a compact copy is faster to send. */
const FREE_SHARE_MAX = 0.5;

export interface DatabaseImagesDeps {
  readonly backend: StoredBackend;
  readonly flusher: Flusher;
  readonly clock: Clock;
  readonly space?: SnapshotSpace | undefined;
  /** Verifies the backend's newest commit. Resolves to true if that completed and found no damage. */
  readonly verify: () => Promise<boolean>;
}

export class DatabaseImages implements ImageSource {
  readonly form: string;
  readonly #deps: DatabaseImagesDeps;
  readonly #open = new Set<OpenImage>();
  #isStopped = false;

  constructor(deps: DatabaseImagesDeps) {
    this.#deps = deps;
    this.form = deps.backend.imageForm;
  }

  /** Opens an image that is at least as new as this call. Resolves with undefined if a copy should be sent instead. */
  open(): Promise<DatabaseImage | undefined> {
    const { backend, flusher, clock } = this.#deps;
    if (backend.sizeInUseBytes() < (1 - FREE_SHARE_MAX) * backend.sizeBytes()) return Promise.resolve(undefined);
    return new Promise((resolve, reject) => {
      let isAwaited = true;
      const cancel = clock.after(FLUSH_TIMEOUT_MS, () => {
        isAwaited = false;
        resolve(undefined);
      });
      const take = (): void => {
        cancel();
        try {
          if (isAwaited) resolve(this.#isStopped ? undefined : this.#take());
        } catch (error) {
          reject(error);
        } finally {
          flusher.release();
        }
      };
      flusher.flush(() => flusher.hold(take));
    });
  }

  stop(): void {
    this.#isStopped = true;
    for (const image of this.#open) image.close();
  }

  #take(): DatabaseImage {
    const { backend, clock, verify, space } = this.#deps;
    const image: OpenImage = new OpenImage(backend.image(), verify(), clock, () => {
      this.#open.delete(image);
      claim?.close();
    });
    const claim = space?.claim((error) => image.close(error));
    this.#open.add(image);
    return image;
  }
}

class OpenImage implements DatabaseImage {
  readonly metadata: SnapshotMetadata;
  readonly sizeBytes: number;
  readonly isVerified: Promise<boolean>;
  readonly #image: BackendImage;
  readonly #clock: Clock;
  readonly #closed: () => void;
  #closedBy: Error | undefined;

  constructor(image: BackendImage, isVerified: Promise<boolean>, clock: Clock, closed: () => void) {
    this.isVerified = isVerified;
    this.#image = image;
    this.#clock = clock;
    this.#closed = closed;
    this.metadata = readApplied(image.view);
    this.sizeBytes = image.sizeBytes;
  }

  pieces(): AsyncIterable<Uint8Array> {
    const read = (into: Uint8Array, at: number): void => {
      if (this.#closedBy !== undefined) throw this.#closedBy;
      this.#image.read(into, at);
    };
    return fileChunks(read, this.sizeBytes, CHUNK_BYTES, this.#clock);
  }

  close(reason: Error = new Error('the database is being closed')): void {
    if (this.#closedBy !== undefined) return;
    this.#closedBy = reason;
    this.#image.close();
    this.#closed();
  }
}
