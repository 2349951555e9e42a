/** A watch for the server's own use, read one response at a time. */
import { concatBytes } from '#core/base/bytes.ts';
import { Code, EtcdError } from '#core/base/etcd-error.ts';
import {
  decodeWatchRequest,
  decodeWatchResponse,
  encodeWatchRequest,
  type WatchCreateRequestInit,
  type WatchResponse,
} from '#core/gen/rpc.ts';
import type { WatchHub } from '#core/watch/watch-hub.ts';
import type { WatchStream } from '#core/watch/watch-stream.ts';

export class KeyWatch {
  readonly #stream: WatchStream;
  /** Bounded, because the hub stops sending to a sink whose backlog is too large. */
  readonly #queue: Uint8Array[] = [];
  #queuedBytes = 0;
  #error: EtcdError | undefined;
  #wake: (() => void) | undefined;

  constructor(hub: WatchHub, request: WatchCreateRequestInit) {
    const queuedBytes = (): number => this.#queuedBytes;
    this.#stream = hub.openStream({
      send: (bytes) => this.#push(bytes),
      sendSegments: (segments) => this.#push(concatBytes(...segments)),
      get backlogBytes() {
        return queuedBytes();
      },
    });
    this.#stream.request(decodeWatchRequest(encodeWatchRequest({ createRequest: request })));
  }

  /**
   * Resolves to the next response with events. Rejects if the server cancels the watch, or with the error passed to
   * fail().
   */
  async next(): Promise<WatchResponse> {
    for (;;) {
      if (this.#error !== undefined) throw this.#error;
      const bytes = this.#queue.shift();
      if (bytes === undefined) {
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
        continue;
      }
      this.#queuedBytes -= bytes.length;
      if (this.#queuedBytes === 0) this.#stream.drained();
      const response = decodeWatchResponse(bytes);
      if (response.canceled) throw new EtcdError(Code.Unknown, reasonOf(response));
      if (response.events.length > 0) return response;
    }
  }

  /** Ends the watch: next() rejects. */
  fail(error: EtcdError): void {
    this.#error ??= error;
    this.close();
    this.#wake?.();
  }

  close(): void {
    this.#stream.close();
  }

  #push(bytes: Uint8Array): void {
    this.#queue.push(bytes);
    this.#queuedBytes += bytes.length;
    this.#wake?.();
  }
}

function reasonOf({ compactRevision, cancelReason }: WatchResponse): string {
  return compactRevision > 0 ? 'etcdserver: mvcc: required revision has been compacted' : cancelReason;
}
