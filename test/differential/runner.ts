import { messageType, methodShape } from '../support/proto-codec.ts';
import { show } from '../support/stream-inbox.ts';
import { WAIT_MS } from '../support/until.ts';
import type { NormalisedResponse } from './normalise.ts';
import {
  type JsonMessage,
  type Operation,
  resolveMessage,
  resolveRevision,
  type Revisions,
  RPCS,
  type RpcName,
} from './operation.ts';
import type { Side } from './side.ts';
import type { Control, TrackedEvent } from './watch-track.ts';

/** The two sides differ. */
export class Difference extends Error {
  override readonly name = 'Difference';
  constructor(what: string, a: unknown, b: unknown) {
    const [first, second] = [a, b].map((value) => (typeof value === 'string' ? value : show(value)));
    super(`${what.slice(0, 1_000)}\n${aroundFirstDifference(first ?? '', second ?? '')}`);
  }
}

/** Both texts where they begin to differ, with what leads up to it. */
function aroundFirstDifference(first: string, second: string): string {
  let at = 0;
  while (at < first.length && first[at] === second[at]) at++;
  const window = (text: string): string => {
    const from = Math.max(0, at - 250);
    return `${from > 0 ? '…' : ''}${text.slice(from, at + 250)}${text.length > at + 250 ? '…' : ''}`;
  };
  return `  first:  ${window(first)}\n  second: ${window(second)}`;
}

interface OpenWatch {
  readonly stream: number;
  readonly id: bigint;
  readonly key: string;
  /** Empty for a single key, `\x00` for no upper bound. */
  readonly rangeEnd: string;
  readonly dropped: ReadonlySet<TrackedEvent['type']>;
  /** As requested: 0 means from now on. */
  readonly start: bigint;
  /** Events from this revision on have not been compared yet. */
  from: bigint;
  /** Cancelled by a compaction. Its ID stays reserved until the client also cancels it. */
  dead: boolean;
}

/** The stream of the observer, a watch on all keys of the first side. */
const OBSERVER = -1;
/** Longer than etcd takes to sync an unsynced watcher. */
const CATCH_UP_MS = 250;
/** Longer than either server takes to flush buffered writes to its database. */
const FLUSHED_MS = 1_200;
const WATCH_CREATE = messageType('etcdserverpb.WatchCreateRequest');

/** Sends each operation to both servers concurrently, one operation at a time, and compares the responses. */
export class Runner {
  readonly #a: Side;
  readonly #b: Side;
  readonly #watches: OpenWatch[] = [];
  #current = 1n;
  #compacted = 0n;
  /** The observer's events that a watch may still be compared with. */
  #history: TrackedEvent[] = [];
  #observed = 1n;
  #pastWatchCreatedAt = 0;
  #softCompactionAt = 0;
  /** The last compaction known to be complete, and the last one known to be on disk. */
  #compactionDoneAt = 0n;
  #compactionFlushedAt = 0n;

  constructor(a: Side, b: Side) {
    this.#a = a;
    this.#b = b;
  }

  async begin(): Promise<void> {
    await this.#observe();
  }

  get revision(): bigint {
    return this.#current;
  }

  async step(operation: Operation): Promise<void> {
    if ('rpc' in operation) await this.#call(operation.rpc, operation.request);
    else if ('step' in operation) await (operation.step === 'sync' ? this.#sync() : this.#restart());
    else if (operation.watch === 'create') await this.#createWatch(operation.stream, operation.request);
    else if (operation.watch === 'cancel') await this.#cancelWatch(operation.stream, BigInt(operation.watch_id));
    else await this.#progress(operation.stream);
  }

  /** Compares the final state: watches, and the keys and HashKV at many revisions. */
  async finish(): Promise<void> {
    await this.#sync();
    const first = this.#compacted > 0n ? this.#compacted : 1n;
    const span = this.#current - first;
    const allKeys = { key: '\x00', range_end: '\x00' };
    for (let i = 0n; i <= 20n; i++) {
      const back = -Number((span * i) / 20n);
      await this.#call('Range', { ...allKeys, revision: { current: back } });
      await this.#call('HashKV', { revision: { current: back } });
    }
    await this.#call('HashKV', { revision: 0 });
    await this.#call('LeaseLeases', {});
  }

  get #revisions(): Revisions {
    return { current: this.#current, compacted: this.#compacted };
  }

  async #call(rpc: RpcName, json: JsonMessage): Promise<void> {
    if (rpc === 'Compact') {
      await this.#beforeCompaction();
      const revision = resolveRevision(json['revision'], this.#revisions);
      if (this.#recreatesKey(revision)) {
        console.warn(`skipped a compaction at revision ${revision}: etcd would lose a key`);
        return;
      }
    }
    const request = resolveMessage(methodShape(RPCS[rpc], rpc).request, json, this.#revisions);
    let [a, b] = await Promise.all([this.#a.call(rpc, request), this.#b.call(rpc, request)]);
    // etcd's hash may change until the compaction's background work is done.
    for (
      let wait = 0;
      rpc === 'HashKV' && !equal(a, b) && Date.now() < this.#softCompactionAt + 3_000 && wait < 30;
      wait++
    ) {
      await sleep(100);
      [a, b] = await Promise.all([this.#a.call(rpc, request), this.#b.call(rpc, request)]);
    }
    if (!equal(a, b))
      throw new Difference(
        `${rpc} ${show(request)} at revision ${this.#current}`,
        formatResponse(a),
        formatResponse(b),
      );
    if ('error' in a) return;
    this.#noteRevision(a);
    if (rpc !== 'Compact') return;
    this.#compacted = resolveRevision(json['revision'], this.#revisions);
    if (json['physical'] !== true) this.#softCompactionAt = Date.now();
  }

  #noteRevision(reply: NormalisedResponse): void {
    const text = 'value' in reply ? reply.value : 'shown' in reply ? reply.shown : '';
    const revision = /"revision":"(\d+)n"/.exec(text)?.[1];
    if (revision !== undefined && BigInt(revision) > this.#current) this.#current = BigInt(revision);
  }

  async #beforeCompaction(): Promise<void> {
    await this.#sync();
    // Neither server keeps the hash of a compaction that it accepted while the previous one was running.
    await this.#compactionsDone();
    const since = Date.now() - this.#pastWatchCreatedAt;
    if (since < CATCH_UP_MS) await sleep(CATCH_UP_MS - since);
  }

  /** Whether this revision deletes a key and then puts it. etcd loses that put if it compacts at this revision. */
  #recreatesKey(revision: bigint): boolean {
    const deleted = new Set<string>();
    for (const { type, key } of this.#history.filter((event) => event.revision === revision)) {
      if (type === 'DELETE') deleted.add(key);
      else if (deleted.has(key)) return true;
    }
    return false;
  }

  // ---- watches ----

  async #observe(): Promise<void> {
    const observer = this.#a.stream(OBSERVER);
    observer.send({ create_request: { key: '\x00', range_end: '\x00', start_revision: this.#current + 1n } });
    const created = await observer.control(WAIT_MS);
    if (created?.kind !== 'created') throw new Error('the observing watch was not created');
  }

  async #controls(stream: number, what: string): Promise<[Control, Control]> {
    const [a, b] = await Promise.all([
      this.#a.stream(stream).control(WAIT_MS),
      this.#b.stream(stream).control(WAIT_MS),
    ]);
    if (!a && !b) throw new Error(`${what}: neither side responded`);
    if (a?.text !== b?.text || !a || !b) throw new Difference(what, a?.text ?? 'nothing', b?.text ?? 'nothing');
    return [a, b];
  }

  async #createWatch(stream: number, json: JsonMessage): Promise<void> {
    const request = resolveMessage(WATCH_CREATE, json, this.#revisions);
    for (const side of [this.#a, this.#b]) side.stream(stream).send({ create_request: request });
    const what = `watch ${show(request)} at revision ${this.#current}`;
    const [created] = await this.#controls(stream, what);
    if (created.response.canceled) return;
    const start = json['start_revision'] === undefined ? 0n : resolveRevision(json['start_revision'], this.#revisions);
    const filters = (json['filters'] ?? []) as readonly number[];
    const watch: OpenWatch = {
      stream,
      id: created.response.watch_id,
      key: (json['key'] as string) === '' ? '\x00' : (json['key'] as string),
      rangeEnd: (json['range_end'] as string | undefined) ?? '',
      dropped: new Set(filters.map((filter) => (filter === 0 ? 'PUT' : 'DELETE'))),
      start,
      from: start > 0n ? start : this.#current + 1n,
      dead: false,
    };
    this.#watches.push(watch);
    if (start <= 0n || start > this.#current) return;
    this.#pastWatchCreatedAt = Date.now();
    if (start >= this.#compacted) return;
    await this.#controls(stream, `${what}, which is compacted`);
    watch.dead = true;
  }

  async #cancelWatch(stream: number, id: bigint): Promise<void> {
    const watch = this.#watches.find((candidate) => candidate.stream === stream && candidate.id === id);
    if (watch) await this.#sync();
    for (const side of [this.#a, this.#b]) side.stream(stream).send({ cancel_request: { watch_id: id } });
    if (!watch) return;
    await this.#controls(stream, `cancel of watch ${id} on stream ${stream}`);
    this.#watches.splice(this.#watches.indexOf(watch), 1);
    for (const side of [this.#a, this.#b]) side.stream(stream).release(id);
  }

  async #progress(stream: number): Promise<void> {
    await this.#sync();
    const watches = this.#watches.filter((watch) => watch.stream === stream);
    const expectsResponse = watches.length > 0 && watches.every((watch) => !watch.dead && watch.start <= this.#current);
    for (const side of [this.#a, this.#b]) {
      const track = side.stream(stream);
      track.send({ progress_request: {} });
      // The next sync detects an unexpected response.
      if (!expectsResponse) continue;
      let reply: Control | undefined;
      for (let attempt = 0; !reply && attempt < 20; attempt++) {
        if (attempt > 0) track.send({ progress_request: {} });
        reply = await track.control(CATCH_UP_MS);
      }
      const { kind, response } = reply ?? {};
      if (kind !== 'progress' || response?.watch_id !== -1n || response.header.revision !== this.#current) {
        throw new Difference(
          `progress on stream ${stream} of ${side.server.kind}`,
          `revision ${this.#current}`,
          reply?.text ?? 'nothing',
        );
      }
    }
  }

  /** Waits until every watch has all events so far, and compares them with each other and with the observer's. */
  async #sync(): Promise<void> {
    const observer = this.#a.stream(OBSERVER);
    const seen = (): readonly TrackedEvent[] => observer.events(0n);
    // Only events create revisions, so the latest event has the latest revision.
    const newest = (): bigint => seen().at(-1)?.revision ?? this.#observed;
    if (!(await observer.until(() => newest() >= this.#current, WAIT_MS))) {
      throw new Error(`the observer is at ${newest()}, the store at ${this.#current}`);
    }
    this.#observed = newest();
    this.#history.push(...seen());
    observer.forget(0n);
    for (const watch of this.#watches) if (!watch.dead) await this.#compareWatch(watch);
    for (const stream of new Set(this.#watches.map((watch) => watch.stream))) {
      const [a, b] = [this.#a.stream(stream).pendingControls(), this.#b.stream(stream).pendingControls()];
      if (a.length + b.length > 0)
        throw new Difference(
          `unexpected responses on stream ${stream}`,
          a.map((c) => c.text),
          b.map((c) => c.text),
        );
    }
    // Drop the events that no watch can still need. Watches with a past start revision are compared on what they
    // received.
    const needed = this.#compacted;
    this.#history = this.#history.filter((event) => event.revision >= needed);
  }

  async #compareWatch(watch: OpenWatch): Promise<void> {
    const expected = this.#history.filter((event) => event.revision >= watch.from && covers(watch, event));
    const sides = [this.#a, this.#b].map((side) => side.stream(watch.stream));
    for (const track of sides) await track.until(() => track.events(watch.id).length >= expected.length, WAIT_MS);
    const [a, b] = sides.map((track) => track.events(watch.id));
    const what = `events of watch ${watch.id} on stream ${watch.stream} from ${watch.from}`;
    const longest = Math.max(a?.length ?? 0, b?.length ?? 0, expected.length);
    for (let i = 0; i < longest; i++) {
      const [left, right, wanted] = [a?.[i], b?.[i], expected[i]];
      if (left?.text !== right?.text)
        throw new Difference(`${what}, number ${i}`, left?.text ?? 'nothing', right?.text ?? 'nothing');
      if (left?.revision !== wanted?.revision || left?.key !== wanted?.key || left?.type !== wanted?.type) {
        throw new Difference(
          `${what}, number ${i}: the watch and the observer`,
          left?.text ?? 'nothing',
          wanted?.text ?? 'nothing',
        );
      }
    }
    for (const track of sides) track.forget(watch.id);
    if (watch.from <= this.#current) watch.from = this.#current + 1n;
  }

  /** Waits until both servers have completed the last compaction, which shows in the hash that they keep. */
  async #compactionsDone(): Promise<void> {
    const revision = this.#compacted;
    if (revision <= this.#compactionDoneAt) return;
    this.#compactionDoneAt = revision;
    const stored = async (side: Side): Promise<boolean> => {
      const reply = await side.call('HashKV', { revision });
      return 'value' in reply && !reply.value.includes(`"compact_revision":"${revision}n"`);
    };
    const deadline = Date.now() + WAIT_MS;
    while (Date.now() < deadline && !(await Promise.all([stored(this.#a), stored(this.#b)])).every(Boolean)) {
      await sleep(50);
    }
  }

  /** A compaction that is resumed after a restart keeps its hash, whereas one that completed before it does not. */
  async #compactionsFlushed(): Promise<void> {
    if (this.#compacted <= this.#compactionFlushedAt) return;
    this.#compactionFlushedAt = this.#compacted;
    await this.#compactionsDone();
    await sleep(FLUSHED_MS);
  }

  async #restart(): Promise<void> {
    await this.#sync();
    // If etcd is killed before its next backend commit (every 100 ms), it may replay the tail of its log with a
    // different outcome, for example a put on a lease that was granted later. Other tests cover crashes in that window.
    await sleep(300);
    await this.#compactionsFlushed();
    this.#watches.length = 0;
    await Promise.all([this.#a.restart(), this.#b.restart()]);
    await this.#observe();
    await this.#call('Range', { key: '\x00', range_end: '\x00' });
    await this.#call('LeaseLeases', {});
  }
}

function covers(watch: OpenWatch, event: TrackedEvent): boolean {
  if (watch.dropped.has(event.type)) return false;
  if (watch.rangeEnd === '') return event.key === watch.key;
  return event.key >= watch.key && (watch.rangeEnd === '\x00' || event.key < watch.rangeEnd);
}

/** Errors that etcd up to 3.5 checks for all puts of a txn before any range. Since 3.6 it checks in request order. */
const PUT_ERROR = /requested lease not found|key not found/;
const RANGE_ERROR = /required revision (is a future revision|has been compacted)/;

function equal(a: NormalisedResponse, b: NormalisedResponse): boolean {
  if ('error' in a || 'error' in b) return 'error' in a && 'error' in b && equalErrors(a.error, b.error);
  if ('bytes' in a && 'bytes' in b) return a.bytes === b.bytes;
  return 'value' in a && 'value' in b && a.value === b.value;
}

function equalErrors(a: string, b: string): boolean {
  if (a === b) return true;
  // If a put in a txn has both errors, etcd 3.7 reports the lease first.
  if (PUT_ERROR.test(a) && PUT_ERROR.test(b)) return true;
  return (PUT_ERROR.test(a) && RANGE_ERROR.test(b)) || (RANGE_ERROR.test(a) && PUT_ERROR.test(b));
}

function formatResponse(reply: NormalisedResponse): string {
  if ('error' in reply) return `error ${reply.error}`;
  return 'value' in reply ? reply.value : `${reply.shown} bytes ${reply.bytes}`;
}

function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
