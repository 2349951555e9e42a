import { WireReader } from '#core/base/wire.ts';
import { decodeEvent } from '#core/gen/mvccpb.ts';
import { encodeWatchRequest, type WatchCreateRequestInit } from '#core/gen/rpc.ts';
import { KeyValueHead } from '#core/mvcc/key-value.ts';
import type { CallHandler } from './client-stream.ts';
import { CallError, type Client, PATH } from './client.ts';

/** The tags of WatchResponse.created, canceled and events. */
const CREATED_TAG = 0x18;
const CANCELED_TAG = 0x20;
const EVENTS_TAG = 0x5a;
const HEAD = new KeyValueHead();

export interface WatchListener {
  /** `kv` is the event's encoded KeyValue, and `head` holds its fields. Both are valid during the call only. */
  onEvent(kv: Uint8Array, head: KeyValueHead): void;
  onFailure(error: CallError): void;
}

/** One watch on a stream of its own. It expects one event per revision, in order; any other event fails the connection. */
export class Watcher implements CallHandler {
  readonly collect = true;
  readonly created: Promise<void>;
  readonly #listener: WatchListener;
  #modRevision = 0;
  #onCreated: { resolve: () => void; reject: (error: Error) => void } | undefined;

  constructor(client: Client, createRequest: WatchCreateRequestInit, listener: WatchListener) {
    this.#listener = listener;
    this.created = new Promise((resolve, reject) => {
      this.#onCreated = { resolve, reject };
    });
    client.send(client.open(PATH.watch, this), encodeWatchRequest({ createRequest }));
  }

  /** The mod revision of the last event; 0 before the first. */
  get modRevision(): number {
    return this.#modRevision;
  }

  onMessage(message: Uint8Array): void {
    // Skip the header. Decoding its 64-bit IDs would make the client slower per event than the server.
    const reader = new WireReader(message);
    let created = false;
    let canceled = false;
    while (reader.more()) {
      const tag = reader.tag();
      if (tag === EVENTS_TAG) this.#onEvent(reader.bytes());
      else if (tag === CREATED_TAG) created = reader.bool();
      else if (tag === CANCELED_TAG) canceled = reader.bool();
      else reader.skip(tag);
    }
    if (canceled) this.onEnd(0, 'the server cancelled the watch');
    if (created) this.#onCreated?.resolve();
  }

  #onEvent(bytes: Uint8Array): void {
    const { kv } = decodeEvent(bytes);
    if (kv === undefined) throw new Error('an event without a key');
    HEAD.read(kv, 0, kv.length);
    const { modRevision } = HEAD;
    if (modRevision <= this.#modRevision) throw new Error(`revision ${modRevision} after ${this.#modRevision}`);
    this.#modRevision = modRevision;
    this.#listener.onEvent(kv, HEAD);
  }

  onEnd(status: number, text: string): void {
    const error = new CallError(PATH.watch, status, text);
    this.#onCreated?.reject(error);
    this.#listener.onFailure(error);
  }
}
