/**
 * Applies log entries to a database file, with flushes and compactions. Counts replace the member's timers, so every
 * run does the same work in the same order. It imports only what release 0.3.0 has too.
 */
import { crc32 } from 'node:zlib';
import { openDatabase } from '#adapters/storage/database/open.ts';
import { Applier } from '#core/apply/applier.ts';
import type { AuthDeps } from '#core/apply/auth-command.ts';
import { TABLES, type Backend } from '#core/mvcc/backend.ts';
import type { MvccStore } from '#core/mvcc/store.ts';
import { WriteBuffer } from '#core/mvcc/write-buffer.ts';
import type { Job } from '#core/ports/job.ts';
import { readEntry } from '#server/state/read-entry.ts';
import { readStateMachines } from '#server/state/state-machines.ts';

/** As in a member: member/wiring/database.ts and server/state/compaction-pace.ts. */
const FLUSH_BYTES = 512 * 1024;
const COMPACTED_ROWS_PER_ENTRY = 1.25;
/** A compaction takes one step after this many entries. */
const ENTRIES_PER_STEP = 128;
const OPTIONS = { electionMs: 1000, leaseCheckpointMs: 300_000, featureGates: { LeaseCheckpointPersist: false } };

export class Replayer {
  readonly #database: Backend;
  readonly #buffer: WriteBuffer;
  readonly #store: MvccStore;
  readonly #applier: Applier;
  #compaction: Job<number> | undefined;
  #index = 0;

  constructor(path: string) {
    this.#database = openDatabase({ path, noSync: true });
    this.#buffer = new WriteBuffer(this.#database);
    const machines = readStateMachines(this.#buffer, OPTIONS);
    this.#store = machines.store;
    this.#applier = new Applier({
      ...machines,
      // Authentication is off, so nothing else of it is used.
      auth: { store: machines.auth } as AuthDeps,
      hasRoom: () => true,
      onEvents: () => {},
      onLargeRevision: () => {},
      onCompaction: () => {},
      onAlarmsChanged: () => {},
      onVersionChanged: () => {},
    });
  }

  /** The bytes of all keys and values that were put. */
  get payloadBytes(): number {
    return this.#store.totals.putBytes;
  }

  /** Resolves once the entries are applied, their compactions are finished, and all of it is flushed. */
  async replay(entries: Iterable<Uint8Array>): Promise<void> {
    await this.apply(entries);
    while (this.#stepCompaction()) if (this.#buffer.bytes >= FLUSH_BYTES) await this.#flush();
    await this.#flush();
  }

  /** Leaves the last entries unflushed, and a compaction unfinished. */
  async apply(entries: Iterable<Uint8Array>): Promise<void> {
    for (const entry of entries) {
      this.#apply(entry);
      if (this.#index % ENTRIES_PER_STEP === 0) this.#stepCompaction();
      if (this.#buffer.bytes >= FLUSH_BYTES) await this.#flush();
    }
  }

  /** A checksum of all rows of all tables, the indexes included. */
  stateHash(): number {
    let hash = 0;
    const visitor = {
      take: (bytes: Uint8Array, start: number, end: number): void => {
        if (end > start) hash = crc32(bytes.subarray(start, end), hash);
      },
    };
    for (const table of TABLES) {
      const rows = this.#buffer.cursor(table);
      for (let more = rows.seek(new Uint8Array(1)); more; more = rows.next()) {
        rows.visitKey(visitor);
        rows.visitValue(visitor);
      }
      rows.close();
    }
    return hash;
  }

  close(): void {
    this.#buffer.close();
    this.#database.close();
  }

  #apply(entry: Uint8Array): void {
    const { command, header } = readEntry(entry);
    const result = command && this.#applier.apply(command, 0, ++this.#index, header);
    if (result === undefined || 'step' in result) throw new Error(`entry ${this.#index} is not a small write`);
    if (result.error !== undefined) throw result.error;
    if ((result.response as { succeeded?: boolean }).succeeded === false) {
      throw new Error(`the guard of entry ${this.#index} failed`);
    }
  }

  /** Returns false if no compaction is pending. */
  #stepCompaction(): boolean {
    this.#compaction ??= this.#store.compactionJob(false);
    if (this.#compaction === undefined) return false;
    if (this.#compaction.step(ENTRIES_PER_STEP * COMPACTED_ROWS_PER_ENTRY)) {
      this.#compaction.close();
      this.#compaction = undefined;
    }
    return true;
  }

  async #flush(): Promise<void> {
    const batch = this.#buffer.beginFlush();
    if (batch === undefined) return;
    await new Promise<void>((resolve, reject) => {
      this.#database.commit(batch, (error) => (error === undefined ? resolve() : reject(error)));
    });
    this.#buffer.endFlush();
  }
}
