/**
 * CRC-32 (the database) and CRC-32C (etcd's formats) on the processor's instructions, which are several times faster
 * than zlib and JavaScript.
 *
 * Each function continues `crc`, which is 0 at the start.
 */
import { isMainThread } from 'node:worker_threads';
import { crc32 as zlibCrc32 } from 'node:zlib';
import { crc32cRange as portableCrc32c } from '#core/base/crc32c.ts';
import type { RunningChecksum } from '#core/mvcc/visitors.ts';
import { copyInto } from '../buffers/scratch.ts';
import { requireAddon, SYSTEM } from './require-addon.ts';

/** Below this length, calling the add-on costs more than it saves. */
export const NATIVE_BYTES_MIN = 512;
const GATHERED_BYTES = 16 * 1024;

interface Addon {
  crc32(bytes: Uint8Array, crc: number): number;
  crc32c(bytes: Uint8Array, crc: number): number;
}

const addon = loadAddon();

function loadAddon(): Addon {
  try {
    return requireAddon('@node-rs/crc32', {
      glibc: `@node-rs/crc32-${SYSTEM}-gnu`,
      musl: `@node-rs/crc32-${SYSTEM}-musl`,
      other: `@node-rs/crc32-${SYSTEM}`,
    }) as Addon;
  } catch (error) {
    if (isMainThread) throw error;
    // A thread can start after an upgrade has removed the installed files.
    return { crc32: zlibCrc32, crc32c: (bytes, crc) => portableCrc32c(crc, bytes, 0, bytes.length) };
  }
}

export function crc32(bytes: Uint8Array, crc = 0): number {
  return bytes.length < NATIVE_BYTES_MIN ? zlibCrc32(bytes, crc) : addon.crc32(bytes, crc);
}

export function crc32cRange(crc: number, bytes: Uint8Array, start: number, end: number): number {
  if (end - start < NATIVE_BYTES_MIN) return portableCrc32c(crc, bytes, start, end);
  return addon.crc32c(bytes.subarray(start, end), crc);
}

/** A CRC-32C over many short inputs, which it gathers so that they share one call of the add-on. */
export class GatheredCrc32c implements RunningChecksum {
  readonly #gathered = new Uint8Array(GATHERED_BYTES);
  #length = 0;
  /** The checksum of all bytes before the gathered ones. */
  #crc = 0;

  get value(): number {
    return crc32cRange(this.#crc, this.#gathered, 0, this.#length);
  }

  take(bytes: Uint8Array, start: number, end: number): void {
    if (this.#length + end - start <= GATHERED_BYTES) {
      copyInto(this.#gathered, this.#length, bytes, start, end);
      this.#length += end - start;
    } else {
      this.#crc = crc32cRange(this.value, bytes, start, end);
      this.#length = 0;
    }
  }
}
