/**
 * A plain HTTP request and its response, on a connection that also carries gRPC. This interface decouples the gRPC
 * transports, which receive the request, from the HTTP endpoints, which handle it.
 */
export interface HttpExchange {
  readonly method: string;
  /** Path and query, as the client wrote them. */
  readonly target: string;
  readonly isTls: boolean;
  /** Queues are fair among connections. Requests without an ID count as one. */
  readonly connectionId?: symbol | undefined;
  /** The client's address and port, for the log. */
  readonly remote?: string | undefined;
  /** `name` must be in lower case. `host` returns the request's authority. */
  header(name: string): string | undefined;
  /** Readable at most once. Throws if the client disconnects before the end of the body. */
  readonly body: AsyncIterable<Uint8Array>;
  /** Lets the client send this much more of the body at once. The caller has reserved its memory. */
  expectBody?(bytes: number): void;
  /** Aborted if the client disconnects before it has the complete response. */
  readonly signal: AbortSignal;
  /** Ends the exchange at once, even in the middle of a response. */
  abort(): void;
  /** Sends the status and headers, once. With `isEnd`, no body follows. Names are in lower case; values are Latin-1. */
  respond(status: number, headers: Readonly<Record<string, string>>, isEnd: boolean): void;
  /** Returns a promise as backpressure. It resolves when more can be written, or when the client is gone. */
  write(part: Uint8Array): Promise<void> | undefined;
  /** Ends the response body. */
  end(): void;
}

export type HttpExchangeHandler = (exchange: HttpExchange) => void;
