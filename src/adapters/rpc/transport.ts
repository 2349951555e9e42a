/**
 * The interfaces between the gRPC services and the transports. Handlers receive encoded requests and return encoded
 * responses; they know nothing of HTTP/2. Transports know nothing of services: they open a call on the Dispatcher and
 * pass it the client's messages.
 *
 * Buffer ownership: a request belongs to the handler, but it may be a view of a receive buffer of up to 64 KiB, so copy
 * anything that outlives the call. A response belongs to the transport once it is sent. The handler may share it but
 * must not modify it.
 */

import type { ChunkedMessage } from '#server/api/chunked-range.ts';
import type { Limit } from '#server/callers/refusals.ts';
import type { UserAccount } from '#server/callers/user-traffic.ts';
import type { Code, EtcdError } from '#core/base/etcd-error.ts';

/** The remote end of a connection. */
export interface Peer {
  /** `host:port`, or the path of a unix socket. */
  readonly address: string;
  /** Identifies the connection where the transport knows it. The clients of a unix socket all have one address. */
  readonly connection?: symbol | undefined;
  readonly isTls: boolean;
  /** The local address. Undefined for a unix socket or a call without a connection. */
  readonly server?: { readonly address: string; readonly port: number } | undefined;
  /**
   * Common name of the verified client certificate, if any. With client-cert-auth it names a user, so a transport must
   * never set it from an unverified certificate.
   */
  readonly commonName: string | undefined;
}

/** One call as a handler sees it. */
export interface RpcContext {
  /** `/pkg.Service/Method`. */
  readonly path: string;
  readonly peer: Peer;
  /** Same as peer.address. */
  readonly peerAddress: string;
  readonly metadata: RpcMetadata;
  /** Auth token from metadata `token`, else `authorization`, without `Bearer ` (etcd-behaviour §2.12). May be the empty string. */
  readonly token: string | undefined;
  /**
   * The common name of the peer's certificate, for auth. Undefined for a call forwarded by a JSON gateway (metadata
   * `grpcgateway-accept`), because the certificate then belongs to the gateway.
   */
  readonly commonName: string | undefined;
  /** Set once the credentials have identified a user. */
  readonly account?: UserAccount | undefined;
  /** The call's deadline on the monotonic clock, or undefined if it has none. */
  readonly deadlineMs: number | undefined;
  /** The client is gone, or the deadline or the server ended the call. Any further response is discarded. */
  readonly cancelled: boolean;
  /**
   * Runs `callback` once on cancellation, immediately if already cancelled. It does not run if the call ends otherwise.
   */
  onCancel(callback: () => void): void;
  /** Counts and logs a refusal. Not needed for TooManyRequests, TooManyOps and RequestTooLarge as the call's status. */
  refused?(limit: Limit): void;
  /** Whether a unary handler may return a ChunkedMessage. */
  readonly takesChunks?: boolean;
}

export interface RpcMetadata {
  /** The first value of a header; `name` in lower case. One char per byte (latin-1). */
  get(name: string): string | undefined;
}

/** Throws (or rejects with) EtcdError for a status other than OK. Any other error is a bug and yields Internal. */
export type UnaryHandler = (
  ctx: RpcContext,
  request: Uint8Array,
) => UnaryResponse | Promise<UnaryResponse | ChunkedMessage>;

export type UnaryResponse = Uint8Array | BufferList;

/** A message as a list of segments. Used when concatenating or copying it would block the event loop too long. */
export class BufferList {
  readonly segments: readonly Uint8Array[];
  readonly length: number;
  /**
   * The message owns its large segments: nothing else refers to their buffers, except through shareAmong(). A transport
   * may free that memory once it is sent, and may write into the gaps of a FramedBlock. All segments of such a block
   * must be in the list.
   */
  readonly isOwn: boolean;

  constructor(segments: readonly Uint8Array[], isOwn = false) {
    this.segments = segments;
    this.isOwn = isOwn;
    this.length = segments.reduce((sum, segment) => sum + segment.length, 0);
  }
}

/**
 * Called with the single request. The call stays open until end() or fail(), even after the returned promise resolves.
 * A rejection fails the call.
 */
export type ServerStreamHandler = (call: StreamCall, request: Uint8Array) => void | Promise<void>;

/** Called when the call opens: set onMessage and onHalfClose before returning, or the messages are lost. */
export type BidiHandler = (call: StreamCall) => void | Promise<void>;

/** A call with a stream of responses, and for bidi a stream of requests. */
export interface StreamCall {
  readonly ctx: RpcContext;
  /**
   * Queues one message, the bytes of `head` followed by those of `tail`. Never blocks and never throws; after end, fail or
   * cancellation it does nothing. `tail` may be shared between calls: transports try not to copy it.
   */
  send(head: Uint8Array, tail?: Uint8Array): void;
  /** Like send(), for a message that is too large to concatenate. */
  sendSegments(message: BufferList): void;
  /** Bytes queued by send() that still wait for the socket or for flow control. The handler must bound this backlog. */
  readonly backlogBytes: number;
  /** Runs whenever backlogBytes falls from above DRAIN_MARK_BYTES to or below it, and when it falls to 0. Replaces any earlier callback. */
  onDrain(callback: () => void): void;
  onMessage(callback: (message: Uint8Array) => void): void;
  /** The client has sent its last message. */
  onHalfClose(callback: () => void): void;
  /** Ends the call with OK after all queued messages. */
  end(): void;
  /** Ends the call with this status after all queued messages. */
  fail(error: EtcdError): void;
  /** Stops reading messages, so that flow control applies backpressure to the client. A few may still arrive. */
  pauseReading(): void;
  resumeReading(): void;
}

/** See StreamCall.onDrain. */
export const DRAIN_MARK_BYTES = 64 * 1024;

// ---- Below: between transports and the Dispatcher. ----

/** The transport's side of a call, as the Dispatcher uses it. All methods do nothing once the call has ended. */
export interface TransportCall {
  readonly peer: Peer;
  readonly metadata: RpcMetadata;
  /** From grpc-timeout; undefined = none. */
  readonly timeoutMs: number | undefined;
  readonly backlogBytes: number;
  /** Sends the response headers if they have not been sent, then the message. */
  sendMessage(head: Uint8Array, tail?: Uint8Array): void;
  sendSegments(message: BufferList): void;
  /** Ends the call with trailers after all messages. `code` 0 has no message. */
  sendStatus(code: number, message: string): void;
  /** sendMessage and an OK status in one. */
  sendUnary(message: UnaryResponse): void;
  /**
   * Queues the next part of the call's one message, which has `messageBytes` in all. A status other than OK then drops
   * the queued parts, and leaves the message incomplete.
   */
  sendChunk?(chunk: BufferList, messageBytes: number): void;
  pauseReading(): void;
  resumeReading(): void;
}

/** The Dispatcher's side of an open call. The transport reports events here, in order. */
export interface CallReceiver {
  message(message: Uint8Array): void;
  halfClosed(): void;
  /** The client reset the stream, the connection broke, or the transport has sent a status. No further events follow. */
  reset(sentCode?: Code): void;
  /** See DRAIN_MARK_BYTES. */
  drained(): void;
  /** Size of the request being processed, for the memory pool. */
  readonly heldBytes?: number;
  /** Whether the call streams its responses, and so may stay open and idle for any time. */
  readonly isStreaming?: boolean;
  /** Whether its requests are a stream too, as those of a watch. */
  readonly isBidirectional?: boolean;
  /** See MethodOptions. */
  readonly awaitsClients?: boolean;
}

/** Accepts calls from transports. */
export interface CallOpener {
  /** The largest request message in bytes, after decompression. */
  readonly maxReceiveBytes: number;
  /** `path` is the `:path` header. May end the call before returning. */
  open(path: string, call: TransportCall): CallReceiver;
}
