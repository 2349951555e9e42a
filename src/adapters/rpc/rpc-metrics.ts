/** The metrics that the dispatcher records. src/adapters/observability implements them. */

import type { Code } from '#core/base/etcd-error.ts';
import type { MethodKind } from './service-registry.ts';

/** The metrics of one method, looked up once when the dispatcher starts. Byte counts exclude framing. */
export interface MethodMetrics {
  started(): void;
  messageReceived(bytes: number): void;
  messageSent(bytes: number): void;
  handled(code: Code, seconds: number): void;
}

export interface RpcMetrics {
  method(kind: MethodKind, service: string, method: string): MethodMetrics;
  /** Counts a call by client API version (`unknown` if the client sends none). */
  clientRequest(type: 'unary' | 'stream', clientApiVersion: string): void;
}
