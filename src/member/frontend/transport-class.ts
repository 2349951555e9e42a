/** Selects the gRPC and HTTP/2 implementation that serves clients. */
import { H2Transport } from '#adapters/rpc/h2/h2-transport.ts';
import type { RpcTransport, TransportOptions } from '#adapters/rpc/transport-options.ts';

export type TransportName = 'h2' | 'grpc-js';
export type TransportClass = new (options: TransportOptions) => RpcTransport;

/** grpc-js is large and rarely used, so it is loaded only when selected. */
export async function transportClass(name: TransportName): Promise<TransportClass> {
  if (name === 'h2') return H2Transport;
  return (await import('#adapters/rpc/grpc-js/grpc-js-transport.ts')).GrpcJsTransport;
}
