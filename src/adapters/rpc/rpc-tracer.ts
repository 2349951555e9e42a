/** Reports calls to a tracing system. src/adapters/observability implements it. */

import type { Code } from '#core/base/etcd-error.ts';
import type { Peer, RpcMetadata } from './transport.ts';

/** The trace span of one call. */
export interface CallSpan {
  /** A request message is passed to the handler. */
  request(message: Uint8Array): void;
  /** The response to the oldest outstanding request is sent. Not called for responses that are sent in segments. */
  response(message: Uint8Array): void;
  /** `message` is the text of a status other than OK. */
  end(code: Code, message: string): void;
}

export interface RpcTracer {
  /** `path` has the form `/pkg.Service/Method`. Returns undefined if the call is not traced. */
  start(path: string, metadata: RpcMetadata, peer: Peer): CallSpan | undefined;
}
