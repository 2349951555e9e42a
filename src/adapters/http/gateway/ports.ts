/** The gateway's view of the RPC dispatcher, which also handles the calls of the gRPC transports. */

/** Its segments are joined only when it is printed, because other calls may share them. */
export interface ResponseMessage {
  readonly segments: readonly Uint8Array[];
  readonly length: number;
  /** Whether a read has produced the segments, as in BufferList. */
  readonly isOwn?: boolean;
}

/** The gateway's side of a call. Mirrors TransportCall in src/adapters/rpc/transport.ts. */
export interface GatewayTransportCall {
  readonly peer: { readonly address: string; readonly isTls: boolean; readonly commonName: string | undefined };
  readonly metadata: { get(name: string): string | undefined };
  readonly timeoutMs: number | undefined;
  readonly backlogBytes: number;
  sendMessage(head: Uint8Array, tail?: Uint8Array): void;
  sendSegments(message: { readonly segments: readonly Uint8Array[] }): void;
  sendStatus(code: number, message: string): void;
  sendUnary(message: Uint8Array | ResponseMessage): void;
  pauseReading(): void;
  resumeReading(): void;
}

export interface GatewayReceiver {
  message(message: Uint8Array): void;
  halfClosed(): void;
  reset(): void;
  drained(): void;
}

export interface GatewayCalls {
  /** The largest encoded request in bytes. */
  readonly maxReceiveBytes: number;
  open(path: string, call: GatewayTransportCall): GatewayReceiver;
}
