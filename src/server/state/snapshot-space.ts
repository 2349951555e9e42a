/**
 * Keeps outgoing snapshots from filling the data volume.
 *
 * A snapshot takes space in two ways: its pin keeps freed pages from being reused, and it may spill to a file. It is
 * ended only if writes are about to be refused, and it holds more space than they have left. So a member that is full
 * for another reason still serves snapshots.
 */
import { Code, EtcdError } from '#core/base/etcd-error.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { VolumeGuard } from './volume-guard.ts';

const POLL_MS = 100;
/** Even the commits of a member that refuses writes free a few pages. */
const HELD_BYTES_MIN = 1024 ** 2;
const ENDED = 'the snapshot was ended before it filled the data volume: free some space, or use another member';

export interface SnapshotSpaceDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly volumes: Pick<VolumeGuard, 'availableBytes' | 'marginBytes' | 'spillBytesMax' | 'unusableBytes'>;
  readonly fileBytes: () => number;
}

/** One snapshot's use of the volume. */
export interface SpaceClaim {
  /** Runs `write` if a file of this size fits, and resolves to whether it did. The caller then drops its pin. */
  spill(sizeBytes: number, write: () => Promise<unknown>): Promise<boolean>;
  /** Idempotent. */
  close(): void;
}

export class SnapshotSpace {
  readonly #deps: SnapshotSpaceDeps;
  /** The final size of the files that are being written. */
  #spillingBytes = 0;
  #isStopped = false;

  constructor(deps: SnapshotSpaceDeps) {
    this.#deps = deps;
  }

  /** Call before the database is closed. */
  stop(): void {
    this.#isStopped = true;
  }

  /** Call when a snapshot pins the database. `end` must release its pin and its file. */
  claim(end: (error: Error) => void): SpaceClaim {
    const { clock, logger, volumes } = this.#deps;
    const pinnedBytes = this.#pinMeter();
    let measure = pinnedBytes;
    const poll = (): void => {
      if (this.#isStopped) return;
      const heldBytes = measure();
      if (heldBytes < HELD_BYTES_MIN || volumes.availableBytes >= Math.min(heldBytes, volumes.marginBytes)) {
        cancel = clock.after(POLL_MS, poll);
        return;
      }
      logger.warn(ENDED, { 'held-bytes': heldBytes });
      end(new EtcdError(Code.ResourceExhausted, ENDED));
    };
    let cancel = clock.after(POLL_MS, poll);
    return {
      spill: async (sizeBytes, write) => {
        if (this.#isStopped || this.#spillingBytes + sizeBytes > volumes.spillBytesMax) return false;
        this.#spillingBytes += sizeBytes;
        measure = () => pinnedBytes() + sizeBytes;
        await write().finally(() => {
          this.#spillingBytes -= sizeBytes;
          measure = pinnedBytes;
        });
        measure = () => sizeBytes;
        return true;
      },
      close: () => cancel(),
    };
  }

  /** Returns a function that estimates the space which a pin taken now holds. */
  #pinMeter(): () => number {
    const { volumes, fileBytes } = this.#deps;
    let leastBytes = volumes.unusableBytes;
    let largestFileBytes = fileBytes();
    return () => {
      leastBytes = Math.min(leastBytes, volumes.unusableBytes);
      largestFileBytes = Math.max(largestFileBytes, fileBytes());
      // After a defragmentation, the pin keeps all of the former file.
      return fileBytes() < largestFileBytes ? largestFileBytes : volumes.unusableBytes - leastBytes;
    };
  }
}
