/** What both stream formats have in common (etcd-behaviour §9.2). */
import { MessageType, type Message } from '#core/gen/raftpb.ts';
import type { FrameBuffer } from './frame-buffer.ts';

/** etcd's limit on the encoded size of one message or append. */
export const MESSAGE_BYTES_MAX = 512 << 20;

/** Writes one stream from its beginning: the bytes of a message may depend on those before it. */
export interface StreamEncoder {
  encode(message: Message, out: FrameBuffer): void;
  /** Encodes a link heartbeat, which keeps an idle stream alive. */
  encodeHeartbeat(out: FrameBuffer): void;
}

/** Reads one stream from its beginning. */
export interface StreamDecoder {
  /**
   * Returns the messages that this chunk completes, without link heartbeats. They share no memory with the chunk.
   * Throws FrameError or WireError on malformed input, after which the stream is unusable.
   */
  decode(chunk: Uint8Array): Message[];
}

/** The stream is malformed or exceeds a limit. */
export class FrameError extends Error {
  override readonly name = 'FrameError';
}

/** Throws FrameError if a length exceeds the limit, before that many bytes are buffered. */
export function checkLength(what: string, length: number, max: number): number {
  if (length > max) throw new FrameError(`${what} of ${length} is over the limit of ${max}`);
  return length;
}

/** A link heartbeat is a MsgHeartbeat whose `from` and `to` are 0. */
export function isLinkHeartbeat(message: Message): boolean {
  return message.type === MessageType.MsgHeartbeat && message.from === 0n && message.to === 0n;
}

/** The approximate encoded size, for queue limits and buffer sizes. */
export function messageSize(message: Message): number {
  let bytes = 96 + message.context.length;
  for (const entry of message.entries) bytes += entry.data.length + 40;
  if (message.snapshot !== undefined) bytes += message.snapshot.data.length + 256;
  return bytes;
}
