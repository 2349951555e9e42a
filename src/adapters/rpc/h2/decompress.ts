/** Decompresses request messages. Like etcd, it supports only gzip. */

import { gunzip } from 'node:zlib';
import { Code, EtcdError } from '#core/base/etcd-error.ts';

const GZIP_HEADER_BYTES = 10;

/**
 * Calls `done` once, asynchronously, with the message or with the status that ends the call. The returned function
 * drops a message that still waits, and `done` is then never called.
 */
export function decompress(
  bytes: Buffer,
  encoding: string | undefined,
  bytesMax: number,
  done: (result: Buffer | EtcdError) => void,
): () => void {
  if (encoding !== 'gzip') {
    const error = encodingError(encoding);
    process.nextTick(() => done(error));
    return () => {};
  }
  const entry = { bytes, bytesMax, done };
  waiting.add(entry);
  next();
  return () => void waiting.delete(entry);
}

interface Waiting {
  readonly bytes: Buffer;
  readonly bytesMax: number;
  readonly done: (result: Buffer | EtcdError) => void;
}

/**
 * Limit on concurrent decompressions. zlib shares the thread pool that syncs the WAL, so most threads stay free for
 * that. The queue holds at most one message per open stream.
 */
const RUNNING_MAX = 1;
const waiting = new Set<Waiting>();
let running = 0;

function next(): void {
  if (running >= RUNNING_MAX) return;
  const [first] = waiting;
  if (first === undefined) return;
  waiting.delete(first);
  running++;
  inflate(first, (result) => {
    running--;
    first.done(result);
    next();
  });
}

/** Large, because each step waits for a pool thread. */
const STEP_BYTES = 256 * 1024;

function inflate({ bytes, bytesMax }: Waiting, done: (result: Buffer | EtcdError) => void): void {
  gunzip(bytes, { maxOutputLength: Math.max(1, bytesMax), chunkSize: STEP_BYTES }, (error, message) => {
    if (error === null) done(message);
    else if ((error as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE') {
      done(
        new EtcdError(Code.ResourceExhausted, `grpc: received message after decompression larger than max ${bytesMax}`),
      );
    } else done(new EtcdError(Code.Internal, `grpc: failed to decompress the message: ${reasonOf(error, bytes)}`));
  });
}

/** Translates a zlib error to grpc-go's wording, where there is an equivalent. */
function reasonOf({ message }: Error, bytes: Buffer): string {
  if (message === 'unexpected end of file' || bytes.length < GZIP_HEADER_BYTES) return 'unexpected EOF';
  return message === 'incorrect header check' ? 'gzip: invalid header' : message;
}

function encodingError(encoding: string | undefined): EtcdError {
  if (encoding === undefined || encoding === 'identity') {
    return new EtcdError(Code.Internal, 'grpc: compressed flag set with identity or empty encoding');
  }
  return new EtcdError(Code.Unimplemented, `grpc: Decompressor is not installed for grpc-encoding "${encoding}"`);
}
