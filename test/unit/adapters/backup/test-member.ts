/** A member as its backup sees it, without the rest of a server. */
import { crc32 } from 'node:zlib';
import { StoreArchive } from '#adapters/backup/archive.ts';
import { newestChain } from '#adapters/backup/catalog.ts';
import type { Superseded } from '#adapters/backup/lineage.ts';
import type { LocalRecord } from '#adapters/backup/local-record.ts';
import type { AppliedPoint, BackedUpMember } from '#adapters/backup/member-log.ts';
import type { Origin } from '#adapters/backup/origin.ts';
import { listBackup } from '#adapters/backup/read-chain.ts';
import type { ObjectCodec } from '#adapters/backup/sealed.ts';
import { BackupWriter, type BackupSettings } from '#adapters/backup/writer.ts';
import type { Entry } from '#core/gen/raftpb.ts';
import { NodeClock } from '#adapters/platform/node-clock.ts';
import type { Clock } from '#core/ports/clock.ts';
import { silentLogger, type Logger } from '#core/ports/logger.ts';
import type { MemoryStore } from './memory-store.ts';

const SETTINGS: BackupSettings = {
  intervalMs: 3,
  snapshotMs: 150,
  keepMs: 400,
  keepSnapshots: 0,
  mergeMs: 60,
  finishMs: 0,
};

/** A cluster's committed entries. Each entry creates one revision. */
export class History {
  readonly entries: Entry[] = [];
  readonly clusterId: bigint;
  #term = 1;
  readonly #tag: string;

  constructor(tag: string) {
    this.#tag = tag;
    this.clusterId = BigInt(crc32(tag));
  }

  get last(): number {
    return this.entries.length;
  }

  commit(): Entry {
    const index = this.entries.length + 1;
    const data = Buffer.from(`${this.#tag}:${index}:${'x'.repeat(index % 50)}`);
    const entry = { type: 0, term: this.#term, index, data };
    this.entries.push(entry);
    return entry;
  }

  /** Returns the new term. */
  elect(): number {
    this.#term++;
    this.entries.push({ type: 0, term: this.#term, index: this.entries.length + 1, data: new Uint8Array(0) });
    return this.#term;
  }
}

export interface TestMemberOptions {
  readonly settings?: Partial<BackupSettings>;
  readonly origin?: Origin;
  readonly superseded?: Superseded | undefined;
  /** What an earlier process left in the data directory. */
  readonly record?: LocalRecord | undefined;
  readonly url?: string;
  /** It only names the generations. */
  readonly keyId?: string;
  readonly retiredKeyIds?: readonly string[];
  readonly logger?: Logger;
  readonly clock?: Clock;
  readonly codec?: ObjectCodec;
}

export class TestMember implements BackedUpMember {
  /** The last term in which this member was elected. */
  #electedIn = 0;
  /** Entries up to this index have been purged from the WAL. */
  releasedIndex = 0;
  /** Later entries are applied, but not in the WAL yet. */
  durableIndex = Infinity;
  record: LocalRecord | undefined;
  readonly writer: BackupWriter;
  readonly #history: History;
  #applied = 0;

  constructor(history: History, store: MemoryStore, options: TestMemberOptions = {}) {
    this.#history = history;
    const clock = options.clock ?? new NodeClock();
    this.record = options.record;
    this.writer = new BackupWriter({
      settings: { ...SETTINGS, ...options.settings },
      keyId: options.keyId ?? 'plain',
      lineage: {
        url: options.url ?? 's3://bucket/prod',
        origin: options.origin,
        load: () => this.record,
        save: (record) => (this.record = record),
        retiredKeyIds: () => options.retiredKeyIds ?? [],
        beforeWriting: () => Promise.resolve(),
        superseded: () => options.superseded ?? {},
      },
      archive: new StoreArchive({
        openStore: () => Promise.resolve(store),
        key: undefined,
        clock,
        codec: options.codec,
      }),
      member: this,
      clock,
      logger: options.logger ?? silentLogger,
    });
    this.writer.start();
  }

  get clusterId(): bigint {
    return this.#history.clusterId;
  }

  /** A paused leader does not know of its successor until it applies the new term's entry. */
  get isLeading(): boolean {
    return this.#electedIn > 0 && this.applied().term === this.#electedIn;
  }

  get leaderCommitIndex(): number | undefined {
    const isDeposed = this.applied().term > this.#electedIn;
    return this.#electedIn === 0 || isDeposed ? undefined : this.#history.last;
  }

  /** Wins an election, but applies nothing yet. */
  elect(): void {
    this.#electedIn = this.#history.elect();
  }

  lead(): void {
    this.elect();
    this.apply();
  }

  apply(): void {
    this.applyThrough(this.#history.last);
  }

  applyThrough(index: number): void {
    while (this.#applied < index) this.writer.applied(this.#history.entries[this.#applied++] as Entry);
  }

  applied(): AppliedPoint {
    const term = this.#history.entries[this.#applied - 1]?.term ?? 0;
    return { index: this.#applied, term, revision: this.#applied + 1 };
  }

  untilDurable(index: number): Promise<void> {
    return index <= this.durableIndex ? Promise.resolve() : Promise.reject(new Error('the WAL is behind'));
  }

  readLog(after: number): { next: (through: number, bytesMax: number) => Entry[] } {
    if (after < this.releasedIndex) throw new Error('not kept any more');
    let last = after;
    return {
      next: (through) => {
        const entries = this.#history.entries.slice(last, Math.min(through, last + 7));
        last += entries.length;
        return entries;
      },
    };
  }

  catchUp(): Promise<void> {
    this.apply();
    return Promise.resolve();
  }

  openSnapshot(): ReturnType<BackedUpMember['openSnapshot']> {
    const content = Buffer.from(`state ${this.#applied}`);
    const pieces = async function* (): AsyncGenerator<Uint8Array> {
      yield await Promise.resolve(content);
    };
    const { length: sizeBytes } = content;
    return Promise.resolve({ sizeBytes, version: '', pieces, close: () => {} });
  }
}

/** The index up to which the newest generation can be restored. */
export async function restorableTo(store: MemoryStore): Promise<number> {
  const newest = (await listBackup({ store, signal: new AbortController().signal })).at(-1);
  return (newest && newestChain(newest)?.end.index) ?? 0;
}
