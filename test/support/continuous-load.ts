/**
 * Clients that continuously write, read and watch through any available endpoint. They check that no acknowledged write
 * is lost, that no linearizable read is stale, and that watches deliver every revision once and in order.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { RawClient } from './raw-client.ts';
import { text } from './values.ts';
import { WriteLoop } from './write-loop.ts';

export interface LoadReport {
  readonly writes: number;
  readonly reads: number;
  readonly events: number;
  /** The longest time in which no write was acknowledged. */
  readonly longestGapMs: number;
  /** When that gap ended, in the time format of the servers' logs. */
  readonly longestGapEnd: string;
  /** The violated guarantees; empty on success. */
  readonly violations: readonly string[];
}

const WRITERS = 3;
const WATCHERS = 2;
const CALL_TIMEOUT_MS = 1500;
const PAUSE_MS = 10;
/** A watch that receives nothing for this long during writes is recreated on another endpoint. */
const SILENCE_MS = 4000;
const DRAIN_MS = 20_000;
const VIOLATIONS_MAX = 20;
const EVERYTHING = { key: '\0', range_end: '\0' };

export class ContinuousLoad {
  readonly #clients: readonly RawClient[];
  /** Revision → key of each acknowledged write. */
  readonly #acknowledged = new Map<bigint, string>();
  readonly #watchers: Watcher[];
  readonly #violations: string[] = [];
  readonly #writes = new WriteLoop((number) => this.#write(number), { loops: WRITERS, pauseMs: PAUSE_MS });
  #reading: Promise<unknown> = Promise.resolve();
  #watching: Promise<unknown> = Promise.resolve();
  #stopped = false;
  #lastAck: { revision: bigint; key: string } = { revision: 0n, key: '' };
  #lastAckMs = 0;
  #longestGapMs = 0;
  #longestGapEnd = '';
  #reads = 0;

  constructor(endpoints: readonly string[]) {
    this.#clients = endpoints.map((endpoint) => new RawClient(endpoint));
    this.#watchers = Array.from({ length: WATCHERS }, (_, i) => {
      return new Watcher(this.#clients, i, (what) => this.#violation(what));
    });
  }

  /** The first endpoint must be available. */
  async start(): Promise<void> {
    const { header } = await (this.#clients[0] as RawClient).range({ key: '\0' });
    for (const watcher of this.#watchers) watcher.next = header.revision + 1n;
    this.#lastAckMs = Date.now();
    this.#writes.start();
    this.#reading = this.#read();
    this.#watching = Promise.all(this.#watchers.map((watcher) => watcher.run()));
  }

  get reads(): number {
    return this.#reads;
  }

  get writes(): number {
    return this.#acknowledged.size;
  }

  async stop(): Promise<LoadReport> {
    this.#stopped = true;
    await Promise.all([this.#writes.stop(), this.#reading]);
    for (const watcher of this.#watchers) watcher.stopAt(this.#lastAck.revision);
    await this.#watching;
    await this.#checkAll();
    for (const client of this.#clients) client.close();
    return {
      writes: this.#acknowledged.size,
      reads: this.#reads,
      events: this.#watchers.reduce((sum, { seen }) => sum + seen.size, 0),
      longestGapMs: this.#longestGapMs,
      longestGapEnd: this.#longestGapEnd,
      violations: this.#violations,
    };
  }

  async #write(number: number): Promise<void> {
    const client = this.#clients[number % this.#clients.length] as RawClient;
    const key = `load/${String(number).padStart(6, '0')}`;
    const { header } = await client.put({ key, value: `value ${number}` }, { timeoutMs: CALL_TIMEOUT_MS });
    this.#ack(header.revision, key);
  }

  #ack(revision: bigint, key: string): void {
    const nowMs = Date.now();
    if (nowMs - this.#lastAckMs > this.#longestGapMs) {
      this.#longestGapMs = nowMs - this.#lastAckMs;
      this.#longestGapEnd = new Date(nowMs).toISOString();
    }
    this.#lastAckMs = nowMs;
    const twice = this.#acknowledged.get(revision);
    if (twice !== undefined) this.#violation(`${key} and ${twice} were both written at revision ${revision}`);
    this.#acknowledged.set(revision, key);
    if (revision > this.#lastAck.revision) this.#lastAck = { revision, key };
  }

  /** Reads from each member in rotation. A read must include every write that was acknowledged before it began. */
  async #read(): Promise<void> {
    for (let i = 0; !this.#stopped; i++) {
      const client = this.#clients[i % this.#clients.length] as RawClient;
      const { revision, key } = this.#lastAck;
      await sleep(PAUSE_MS / 2);
      if (key === '') continue;
      try {
        const { header, kvs } = await client.range({ key }, { timeoutMs: CALL_TIMEOUT_MS });
        this.#reads++;
        if (header.revision < revision || kvs.length !== 1) {
          this.#violation(
            `${client.endpoint} read ${key} of revision ${revision} at ${header.revision}: ${kvs.length}`,
          );
        }
      } catch {
        // The member is down, is a learner, or has no leader.
      }
    }
  }

  async #checkAll(): Promise<void> {
    const found = new Map<bigint, string>();
    for (const client of this.#clients) {
      try {
        const { kvs } = await client.range(EVERYTHING, { timeoutMs: CALL_TIMEOUT_MS * 4 });
        for (const { key, mod_revision } of kvs) found.set(mod_revision, text(key));
        break;
      } catch {
        // The member has stopped.
      }
    }
    for (const [revision, key] of this.#acknowledged) {
      if (found.get(revision) !== key) this.#violation(`acknowledged but lost: ${key} at ${revision}`);
      for (const { name, seen } of this.#watchers) {
        if (seen.get(revision) !== key) this.#violation(`${name} did not see ${key} at ${revision}`);
      }
    }
  }

  #violation(what: string): void {
    if (this.#violations.length < VIOLATIONS_MAX) this.#violations.push(what);
  }
}

/** Watches all keys from revision `next`. Every write of the load is one revision, so revisions must be contiguous. */
class Watcher {
  readonly name: string;
  readonly seen = new Map<bigint, string>();
  readonly #clients: readonly RawClient[];
  readonly #violation: (what: string) => void;
  #at: number;
  /** The next expected revision. */
  next = 0n;
  #stopAt: { readonly revision: bigint; readonly deadlineMs: number } | undefined;

  constructor(clients: readonly RawClient[], number: number, violation: (what: string) => void) {
    this.name = `watcher ${number}`;
    this.#clients = clients;
    this.#at = number;
    this.#violation = violation;
  }

  stopAt(revision: bigint): void {
    this.#stopAt = { revision, deadlineMs: Date.now() + DRAIN_MS };
  }

  async run(): Promise<void> {
    while (!this.#done()) {
      const client = this.#clients[this.#at++ % this.#clients.length] as RawClient;
      try {
        await this.#watch(client);
      } catch {
        await sleep(PAUSE_MS);
      }
    }
  }

  async #watch(client: RawClient): Promise<void> {
    const stream = client.watch({ metadata: { hasleader: 'true' } });
    try {
      stream.send({ create_request: { ...EVERYTHING, start_revision: this.next } });
      while (!this.#done()) {
        const { canceled, compact_revision, events } = await stream.next(SILENCE_MS);
        if (compact_revision > 0n) this.#violation(`${this.name}: compacted at ${compact_revision}`);
        if (canceled) return;
        for (const { kv } of events) this.#take(kv.mod_revision, text(kv.key), client.endpoint);
      }
    } finally {
      stream.cancel();
    }
  }

  #take(revision: bigint, key: string, endpoint: string): void {
    if (revision !== this.next) {
      this.#violation(`${this.name} through ${endpoint}: revision ${revision} instead of ${this.next}`);
    }
    this.seen.set(revision, key);
    this.next = revision + 1n;
  }

  #done(): boolean {
    if (this.#stopAt === undefined) return false;
    return this.next > this.#stopAt.revision || Date.now() > this.#stopAt.deadlineMs;
  }
}
