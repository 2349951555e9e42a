/** The gateway's view of the RPC dispatcher, which also handles the calls of the gRPC transports. */

/** A message, or a chunk of one. Other calls may share its segments. The list is the call's, which empties it. */
export interface ResponseMessage {
  readonly segments: Uint8Array[];
  readonly length: number;
}

export interface Segmented {
  readonly segments: readonly Uint8Array[];
  /** See BufferList.isOwn. */
  readonly isOwn?: boolean;
}

/** The gateway's side of a call. Mirrors TransportCall in src/adapters/rpc/transport.ts. */
export interface GatewayTransportCall {
  readonly peer: {
    readonly address: string;
    readonly connection?: symbol | undefined;
    readonly isTls: boolean;
    readonly commonName: string | undefined;
  };
  readonly metadata: { get(name: string): string | undefined };
  readonly timeoutMs: number | undefined;
  readonly backlogBytes: number;
  sendMessage(head: Uint8Array, tail?: Uint8Array): void;
  sendSegments(message: Segmented): void;
  sendStatus(code: number, message: string): void;
  sendUnary(message: Uint8Array | Segmented): void;
  sendChunk(chunk: Segmented): void;
  pauseReading(): void;
  resumeReading(): void;
}

export interface GatewayReceiver {
  message(message: Uint8Array): void;
  halfClosed(): void;
  reset(): void;
  drained(): void;
  /** Whether the call may wait for other clients for any time. */
  readonly awaitsClients?: boolean;
}

export interface GatewayCalls {
  /** The largest encoded request in bytes. */
  readonly maxReceiveBytes: number;
  open(path: string, call: GatewayTransportCall): GatewayReceiver;
}
