import { compareBytes, copyBytes, EMPTY } from '../base/bytes.ts';
import type { WatchCreateRequest, WatchRequest } from '../gen/rpc.ts';
import type { WatchAuthorizer, WatchHistory, WatchSink } from './ports.ts';
import type { Encoded } from './segments.ts';
import { NO_WATCH_ID, type WatchResponseEncoder } from './watch-response-encoder.ts';
import { keyBytesOf, type WatcherRegistry } from './watcher-registry.ts';
import { NO_DELETE, NO_PUT, PREV_KV } from './variant.ts';
import { Watcher, type WatcherStream } from './watcher.ts';

/** The open streams of one user, and their watchers. */
export interface Holding {
  readonly user: string;
  streams: number;
  watchers: number;
  keyBytes: number;
}

/** The hub as its streams see it. */
export interface StreamHost {
  currentRev(): number;
  readonly history: WatchHistory;
  readonly encoder: WatchResponseEncoder;
  readonly registry: WatcherRegistry;
  readonly watchersMax: number;
  readonly keyBytesMax: number;
  /** Whether a stream above SQUEEZED_BYTES_MAX is full. */
  mustSqueeze(): boolean;
  isOutOfMemory(): boolean;
  /** By user. The streams add and remove the entries. */
  readonly holdings: Map<string, Holding>;
  /** Whether a further watch with this key size would leave other users less than `holding`, near a limit. */
  holdsTooMuch(holding: Holding, keyBytes: number): boolean;
  /** Call after watchers were created or closed. */
  watchersChanged(): void;
  /** A stream with a larger backlog is full. The limit may change at any time. */
  streamBacklogBytesMax(): number;
  /** Runs `operation` now or, if called from within a delivery, right after it. */
  run(operation: () => void): void;
  backlogChanged(byBytes: number, byEvents: number): void;
  forget(stream: WatchStream): void;
}

/** WatchCreateRequest.FilterType. */
const FILTER_NOPUT = 0;
const FILTER_NODELETE = 1;

/** The limit on a stream's backlog while memory is short. */
const SQUEEZED_BYTES_MAX = 16 * 1024;

const ZERO_KEY = new Uint8Array(1);

/**
 * One Watch RPC and its watchers. A response is put into the sink immediately or not at all, so responses leave in the
 * order of their creation. Events for a full sink are not queued; they are read from history later.
 */
export class WatchStream implements WatcherStream {
  /** Watchers in state `stalled`. Changed by WatcherRegistry only. */
  readonly stalled = new Set<Watcher>();

  readonly #host: StreamHost;
  readonly #sink: WatchSink;
  readonly #authorize: WatchAuthorizer | undefined;
  readonly #watchers = new Map<bigint, Watcher>();
  #keyBytes = 0;
  /** That of the stream's user. It includes this stream's watchers. */
  #holding: Holding | undefined;
  #nextId = 0n;
  /** Set when the backlog passes its limit, cleared when it has fallen to half of it. */
  #full = false;
  #closed = false;
  /** The backlog last reported to the hub. */
  #backlogBytes = 0;
  /** Events sent since the backlog was last seen empty. */
  #pendingEvents = 0;

  constructor(host: StreamHost, sink: WatchSink, authorize: WatchAuthorizer | undefined) {
    this.#host = host;
    this.#sink = sink;
    this.#authorize = authorize;
  }

  /** Watchers whose id is taken. */
  get size(): number {
    return this.#watchers.size;
  }

  /**
   * Whether the stream is under backpressure. The transport should then stop reading requests, whose responses use
   * memory too.
   */
  get full(): boolean {
    return this.#full;
  }

  get backlogBytes(): number {
    return this.#sink.backlogBytes;
  }

  /** From now on, the stream's watchers count against this user's share. A stream has one user. */
  chargeTo(user: string): void {
    if (this.#holding !== undefined || this.#closed) return;
    this.#holding = this.#host.holdings.getOrInsert(user, { user, streams: 0, watchers: 0, keyBytes: 0 });
    this.#holding.streams++;
    this.#holding.watchers += this.#watchers.size;
    this.#holding.keyBytes += this.#keyBytes;
  }

  /** Handles one message of the client. One without any known request in it is ignored. */
  request(request: WatchRequest): void {
    this.#host.run(() => {
      if (this.#closed) return;
      if (request.createRequest !== undefined) this.#create(request.createRequest);
      else if (request.cancelRequest !== undefined) this.#cancel(request.cancelRequest.watchId);
      else if (request.progressRequest !== undefined) this.#progress();
    });
  }

  /** Must be called whenever the sink's backlog has fallen to zero; more calls do no harm. */
  drained(): void {
    this.#host.run(() => this.#observe());
  }

  /** Ends all watchers. Nothing is sent any more, also when called from within WatchSink.send. */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#host.run(() => {
      for (const watcher of this.#watchers.values()) this.#host.registry.close(watcher);
      this.#count(-this.#watchers.size, -this.#keyBytes);
      if (this.#holding !== undefined && --this.#holding.streams === 0) this.#host.holdings.delete(this.#holding.user);
      this.#watchers.clear();
      this.#host.watchersChanged();
      this.#host.backlogChanged(-this.#backlogBytes, -this.#pendingEvents);
      this.#host.forget(this);
    });
  }

  /** For the hub: sends an encoded response with `events` events. */
  sendEvents(response: Encoded, events: number): void {
    if (this.#closed) return;
    this.#pendingEvents += events;
    this.#host.backlogChanged(0, events);
    this.#send(response);
  }

  /** For the hub: the watcher can get no revision below `firstRev`. Its id stays in use until the client cancels it too. */
  cancelCompacted(watcher: Watcher, firstRev: number = this.#host.history.compactRev): void {
    this.#host.registry.toCompacted(watcher);
    this.#send(this.#host.encoder.compacted(watcher.id, firstRev));
  }

  /** For the hub: notifies each synced watcher that asked for progress and got no event since the last tick. */
  progressTick(): void {
    if (this.#closed) return;
    this.#observe();
    if (this.#full) return;
    const { encoder } = this.#host;
    const currentRev = this.#host.currentRev();
    for (const watcher of this.#watchers.values()) {
      if (!watcher.progressNotify) continue;
      const due = watcher.quiet && watcher.state === 'synced' && currentRev >= watcher.startRev;
      watcher.quiet = true;
      if (due) this.#send(encoder.progress(watcher.id, currentRev));
    }
  }

  #create(request: WatchCreateRequest): void {
    const { encoder, history, registry } = this.#host;
    const currentRev = this.#host.currentRev();
    const key = request.key.length === 0 ? ZERO_KEY : copyBytes(request.key);
    const reason = this.#authorize?.(key, request.rangeEnd) ?? this.#refusal(key, request);
    if (reason !== undefined) {
      this.#send(encoder.refused(reason, currentRev));
      return;
    }
    const { startRevision: startRev, fragment, progressNotify } = request;
    const id = request.watchId === 0n ? this.#allocateId() : request.watchId;
    const options = { id, key, end: endOf(request.rangeEnd), startRev, fragment, progressNotify };
    const fromNow = startRev === 0 || startRev > currentRev;
    const nextRev = fromNow ? Math.max(startRev, currentRev + 1) : startRev;
    const watcher = new Watcher(this, { ...options, variant: variantOf(request) }, nextRev);
    this.#watchers.set(id, watcher);
    this.#count(1, keyBytesOf(watcher));
    this.#send(encoder.created(id, currentRev));
    if (fromNow) registry.toSynced(watcher);
    else if (startRev < history.compactRev) this.cancelCompacted(watcher);
    else registry.toUnsynced(watcher, nextRev);
    this.#host.watchersChanged();
  }

  /** The reason to reject the create request; undefined if it is valid. */
  #refusal(key: Uint8Array, request: WatchCreateRequest): string | undefined {
    if (request.startRevision < 0) return 'etcdserver: mvcc: required revision has been compacted';
    const end = endOf(request.rangeEnd);
    if (end !== undefined && end.length > 0 && compareBytes(key, end) >= 0) return 'mvcc: watcher range is empty';
    if (this.#watchers.has(request.watchId) && request.watchId !== 0n) {
      return 'mvcc: duplicate watch ID provided on the WatchStream';
    }
    const { registry, watchersMax, keyBytesMax } = this.#host;
    const keyBytes = key.length + request.rangeEnd.length;
    const isFull =
      registry.size >= watchersMax || registry.keyBytes + keyBytes > keyBytesMax || this.#host.isOutOfMemory();
    if (isFull || (this.#holding !== undefined && this.#host.holdsTooMuch(this.#holding, keyBytes))) {
      this.#sink.overLimit?.();
      return 'etcdserver: too many requests';
    }
    return undefined;
  }

  #count(watchers: number, keyBytes: number): void {
    this.#keyBytes += keyBytes;
    if (this.#holding === undefined) return;
    this.#holding.watchers += watchers;
    this.#holding.keyBytes += keyBytes;
  }

  #allocateId(): bigint {
    while (this.#watchers.has(this.#nextId)) this.#nextId++;
    return this.#nextId++;
  }

  #cancel(id: bigint): void {
    const watcher = this.#watchers.get(id);
    if (watcher === undefined) return;
    this.#host.registry.close(watcher);
    this.#watchers.delete(id);
    this.#count(-1, -keyBytesOf(watcher));
    this.#host.watchersChanged();
    this.#send(this.#host.encoder.canceled(id, this.#host.currentRev()));
  }

  /** Responds only if every watcher is synced, which a compacted one never is. Otherwise the client has to ask again. */
  #progress(): void {
    const { encoder } = this.#host;
    const currentRev = this.#host.currentRev();
    if (this.#watchers.size === 0 || this.#full) return;
    for (const watcher of this.#watchers.values()) {
      if (watcher.state !== 'synced' || currentRev < watcher.startRev) return;
    }
    this.#send(encoder.progress(NO_WATCH_ID, currentRev));
  }

  #send(response: Encoded): void {
    if (this.#closed) return;
    if (response instanceof Uint8Array) this.#sink.send(response);
    else this.#sink.sendSegments(response.segments);
    this.#account();
    if (this.#backlogBytes > this.#host.streamBacklogBytesMax() || this.#isSqueezed()) this.#full = true;
  }

  /** Checks the sink's backlog. Once it has drained enough, the stalled watchers start to catch up. */
  #observe(): void {
    if (this.#closed) return;
    this.#account();
    if (this.#backlogBytes === 0 && this.#pendingEvents > 0) {
      this.#host.backlogChanged(0, -this.#pendingEvents);
      this.#pendingEvents = 0;
    }
    if (!this.#full || this.#backlogBytes > this.#host.streamBacklogBytesMax() / 2 || this.#isSqueezed()) return;
    this.#full = false;
    for (const watcher of this.stalled) this.#host.registry.toUnsynced(watcher, watcher.nextRev);
  }

  #isSqueezed(): boolean {
    return this.#backlogBytes > SQUEEZED_BYTES_MAX && this.#host.mustSqueeze();
  }

  #account(): void {
    const { backlogBytes } = this.#sink;
    if (backlogBytes === this.#backlogBytes) return;
    this.#host.backlogChanged(backlogBytes - this.#backlogBytes, 0);
    this.#backlogBytes = backlogBytes;
  }
}

/** See Watcher.end. */
function endOf(rangeEnd: Uint8Array): Uint8Array | undefined {
  if (rangeEnd.length === 0) return undefined;
  if (rangeEnd.length === 1 && rangeEnd[0] === 0) return EMPTY;
  return copyBytes(rangeEnd);
}

function variantOf(request: WatchCreateRequest): number {
  let variant = request.prevKv ? PREV_KV : 0;
  if (request.filters.includes(FILTER_NOPUT)) variant |= NO_PUT;
  if (request.filters.includes(FILTER_NODELETE)) variant |= NO_DELETE;
  return variant;
}
