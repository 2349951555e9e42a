/**
 * Delivers one revision that is too large for a slice to all watchers whose next revision it is. The events are
 * read, matched and encoded in slices. Each watcher then gets one response, or fragments if it asked for them.
 *
 * A revision is never split, so a response must fit into the memory as a whole. If the memory is in use, the round drops
 * its responses, waits, and starts again. If a response can never fit, its watchers are cancelled as compacted at the
 * next revision, which makes their clients list again.
 */
import type { MvccEvent } from '../mvcc/event.ts';
import { EventsBody, type Fragment } from './events-body.ts';
import { READ_BYTES_PER_UNIT, type RevisionMemory, type WatchHistory } from './ports.ts';
import type { WatchResponseEncoder } from './watch-response-encoder.ts';
import type { WatcherRegistry } from './watcher-registry.ts';
import { isFiltered, PREV_KV } from './variant.ts';
import type { RangeGroup, Watcher } from './watcher.ts';

/** An event that needs a prev_kv lookup costs as much as this many events without one. */
const UNITS_PER_PREV = 4;
/** Each previous value is garbage once it is encoded, and garbage is checked only between slices. */
const STEP_BYTES_MAX = 4 << 20;

export interface LargeRoundDeps {
  readonly history: WatchHistory;
  readonly encoder: WatchResponseEncoder;
  readonly registry: WatcherRegistry;
  readonly fragmentBytes: number;
  /** Limits the total size of a round's responses. Beyond it, some watchers are deferred to a later round. */
  readonly roundBytesMax: () => number;
  readonly eventsPerStep: number;
  /** undefined: any size fits. */
  readonly memory: () => RevisionMemory | undefined;
  /** Called when a round no longer waits for memory. */
  readonly onMemory: () => void;
  /** Called with the number of events that were passed to a stream. */
  readonly onSent: (events: number) => void;
}

/** Indexed by variant: watchers of one group with the same variant share a body. */
type Bodies = (EventsBody | undefined)[];

export class LargeRound {
  /** It waits for memory, and must not be stepped. */
  isWaiting = false;
  readonly #deps: LargeRoundDeps;
  readonly #number: number;
  readonly #revision: number;
  readonly #watchers: readonly Watcher[];
  readonly #bodies = new Map<RangeGroup, Bodies>();
  readonly #wantsPrev: boolean;
  /** The next sub revision to read; undefined once all are read. */
  #nextSub: number | undefined = 0;
  readonly #found: RangeGroup[] = [];
  #bytes = 0;
  /** How many watchers are served. */
  #at = 0;

  /** Participating watchers get `number` as their `round`. Any change of a watcher's state clears that mark. */
  constructor(deps: LargeRoundDeps, number: number, revision: number) {
    this.#deps = deps;
    this.#number = number;
    this.#revision = revision;
    this.#watchers = [...deps.registry.unsynced].filter(({ nextRev }) => nextRev === revision);
    for (const watcher of this.#watchers) {
      watcher.round = number;
      this.#bodyOf(watcher);
    }
    this.#wantsPrev = this.#watchers.some(({ variant }) => (variant & PREV_KV) !== 0);
  }

  get isOver(): boolean {
    return this.#nextSub === undefined && this.#at === this.#watchers.length;
  }

  /** Call when the round is over or abandoned. */
  close(): void {
    this.#deps.memory()?.release();
  }

  /** Returns the units used. */
  step(currentRev: number): number {
    // A compaction between two steps deletes events that have not been read yet.
    if (this.#revision < this.#deps.history.compactRev) this.#nextSub = undefined;
    return this.#nextSub === undefined ? this.#serve(currentRev) : this.#read(this.#nextSub);
  }

  #bodyOf(watcher: Watcher): EventsBody {
    const group = watcher.group as RangeGroup;
    let bodies = this.#bodies.get(group);
    if (bodies === undefined) this.#bodies.set(group, (bodies = []));
    return (bodies[watcher.variant] ??= new EventsBody(this.#deps.fragmentBytes));
  }

  #read(fromSub: number): number {
    const { history, eventsPerStep } = this.#deps;
    const { events, nextSub } = history.readPart(this.#revision, fromSub, eventsPerStep);
    let bytes = 0;
    let at = 0;
    while (at < events.length && bytes < STEP_BYTES_MAX) bytes += this.#match(events[at++] as MvccEvent);
    this.#nextSub = events[at]?.sub ?? nextSub;
    this.#findMemory();
    return (
      1 + Math.max(events.length * (this.#wantsPrev ? UNITS_PER_PREV : 1), Math.floor(bytes / READ_BYTES_PER_UNIT))
    );
  }

  /** Returns the size of the previous value, if it was read. */
  #match(event: MvccEvent): number {
    const found = this.#found;
    this.#deps.registry.unsyncedIndex.match(event.key, found);
    /** Looked up once for all. */
    let prev: { readonly kv: Uint8Array | undefined } | undefined;
    for (const group of found) {
      const bodies = this.#bodies.get(group);
      if (bodies === undefined) continue;
      for (let variant = 0; variant < bodies.length; variant++) {
        const body = bodies[variant];
        if (body === undefined || isFiltered(event, variant)) continue;
        if ((variant & PREV_KV) !== 0) prev ??= { kv: this.#deps.history.prevKv(event) };
        const before = body.bytes;
        body.add(event, (variant & PREV_KV) === 0 ? undefined : prev?.kv);
        this.#bytes += body.bytes - before;
      }
    }
    found.length = 0;
    if (this.#bytes > this.#deps.roundBytesMax() && this.#bodies.size > 1) this.#deferLastGroup();
    return prev?.kv?.length ?? 0;
  }

  #findMemory(): void {
    const memory = this.#deps.memory();
    if (memory === undefined) return;
    while (memory.isTooLarge(this.#bytes)) this.#dropLargestBody(memory);
    if (this.#bodies.size === 0) this.#nextSub = undefined;
    if (memory.tryGrow(this.#bytes)) return;
    this.isWaiting = true;
    memory.wait(this.#bytes, () => {
      this.isWaiting = false;
      this.#deps.onMemory();
    });
    this.#bodies.clear();
    this.#bytes = 0;
    this.#nextSub = 0;
    for (const watcher of this.#watchers) if (watcher.round === this.#number) this.#bodyOf(watcher);
  }

  /** Cancels its watchers, or defers them to a later round if the body might fit alone. */
  #dropLargestBody(memory: RevisionMemory): void {
    const { group, bodies, variant, bytes } = [...this.#bodies]
      .flatMap(([group, bodies]) =>
        bodies.map((body, variant) => ({ group, bodies, variant, bytes: body?.bytes ?? 0 })),
      )
      .reduce((largest, next) => (next.bytes > largest.bytes ? next : largest));
    const isHopeless = bytes === this.#bytes || memory.isTooLarge(bytes);
    bodies[variant] = undefined;
    if (bodies.every((body) => body === undefined)) this.#bodies.delete(group);
    this.#bytes -= bytes;
    memory.release();
    const watchers = group.watchers.filter((watcher) => watcher.round === this.#number && watcher.variant === variant);
    for (const watcher of watchers) {
      if (isHopeless) watcher.stream.cancelCompacted(watcher, this.#revision + 1);
      else watcher.round = 0;
    }
    if (isHopeless && watchers.length > 0) memory.noteCancelled(this.#revision, watchers.length);
  }

  /** Defers the group that was added last to a later round. */
  #deferLastGroup(): void {
    const [group, bodies] = [...this.#bodies].at(-1) as [RangeGroup, Bodies];
    this.#bodies.delete(group);
    for (const body of bodies) this.#bytes -= body?.bytes ?? 0;
    for (const watcher of group.watchers) if (watcher.round === this.#number) watcher.round = 0;
  }

  #serve(currentRev: number): number {
    const watcher = this.#watchers[this.#at++];
    if (watcher === undefined || watcher.round !== this.#number) return 1;
    const { history, registry } = this.#deps;
    if (this.#revision < history.compactRev) {
      watcher.stream.cancelCompacted(watcher);
      return 1;
    }
    const fragments = this.#bodyOf(watcher).finish();
    if (fragments.length > 0 && watcher.stream.full) {
      registry.toStalled(watcher, this.#revision);
      return 1;
    }
    if (fragments.length > 0) this.#send(watcher, fragments);
    watcher.nextRev = this.#revision + 1;
    if (watcher.nextRev > currentRev) registry.toSynced(watcher);
    else watcher.round = 0;
    return 1 + fragments.reduce((sum, { segments }) => sum + segments.length, 0);
  }

  #send(watcher: Watcher, fragments: readonly Fragment[]): void {
    const { encoder, onSent } = this.#deps;
    watcher.quiet = false;
    const responses: readonly Fragment[] = watcher.fragment
      ? fragments
      : [
          {
            segments: fragments.flatMap(({ segments }) => segments),
            events: fragments.reduce((sum, { events }) => sum + events, 0),
          },
        ];
    for (const [at, { segments, events }] of responses.entries()) {
      const first = encoder.beforeEvents(this.#revision, watcher.idField, at < responses.length - 1);
      const length = segments.reduce((sum, segment) => sum + segment.length, first.length);
      watcher.stream.sendEvents({ segments: [first, ...segments], length }, events);
      onSent(events);
    }
  }
}
