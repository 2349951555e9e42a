/** Interfaces between an HTTP/2 connection and its streams, which carry gRPC calls or plain HTTP requests. */

import type { OwedVisitor } from '#server/callers/evictor.ts';
import type { MemoryPool } from '#server/callers/memory-pool.ts';
import type { Limit } from '#server/callers/refusals.ts';
import type { Peer } from '../transport.ts';
import type { FrameWriter } from './frame-writer.ts';
import type { ResponseEncoder } from './response-encoder.ts';
import type { SendScheduler } from './send-scheduler.ts';

/** SETTINGS_INITIAL_WINDOW_SIZE: how many bytes a client may send on a stream before their memory is reserved. */
export const STREAM_WINDOW_BYTES = 64 * 1024;

/** A stream as its connection uses it. */
export interface ConnectionStream {
  readonly id: number;
  /** The client has sent its last frame. */
  readonly isRemoteClosed: boolean;
  /** The server has responded, at least in part. A reset by the client then does not count as a flood. */
  readonly hasResponded: boolean;
  /** The server withholds the window for the rest of the request. */
  readonly isWaitingForMemory: boolean;
  /** See Holder. */
  visitOwed(visit: OwedVisitor): void;
  /** Refuses the call if its client has not finished sending a large request. Returns whether it did. */
  refuseUpload?(): boolean;
  /** Returns false when the client sent more than its window allows. `frameBytes` counts padding too. */
  data(buf: Buffer, start: number, end: number, frameBytes: number, isEnd: boolean): boolean;
  endOfRequest(): void;
  /** The stream was reset, or the connection closed. */
  reset(): void;
  /** Adds `bytes` to the send window. Returns false if the window would exceed `max`. */
  growSendWindow(bytes: number, max: number): boolean;
}

/** The connection as its streams use it. */
export interface StreamOwner {
  readonly peer: Peer;
  readonly writer: FrameWriter;
  readonly encoder: ResponseEncoder;
  readonly scheduler: SendScheduler;
  readonly pool: MemoryPool;
  /** See Holder. Streams add the bytes that they send and receive. */
  movedBytes: number;
  readonly maxReceiveBytes: number;
  /** Whether the connection's send window and the socket can take `bytes` now. */
  mayWrite(bytes: number): boolean;
  /** The stream wrote response frames. Schedules a flush at the end of this event-loop iteration. */
  written(): void;
  /** The stream queued data or control frames. Schedules a flush at the end of this event-loop iteration. */
  queued(): void;
  /** The stream's memory in the lane `calls` changed by `byBytes`, which may be negative. */
  memoryChanged(byBytes: number): void;
  /** Whether a call that holds `ownBytes` may continue. If not, the refusal is recorded, and the stream must end. */
  admitsCall(streamId: number, target: string | undefined, ownBytes: number): boolean;
  /** Counts and logs a refusal. */
  refused(limit: Limit, reason: string): void;
  /** A large request has got its memory, and the client may send the rest. */
  uploadGranted(streamId: number): void;
  /** That request has arrived. over() implies it. */
  uploadEnded(streamId: number): void;
  /** The stream is closed: both sides have finished, or one has reset it. */
  over(stream: ConnectionStream): void;
}
