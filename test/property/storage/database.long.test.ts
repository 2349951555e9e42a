/** Format 2 against a model: random commits, with restarts, refused commits and thread views at any point of a checkpoint. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { EMPTY, equalBytes } from '#core/base/bytes.ts';
import { SeededRandom } from '#core/base/random.ts';
import { isDataTable, NoSpaceError, WriteBatch, type BackendView, type Table } from '#core/mvcc/backend.ts';
import { Database } from '#adapters/storage/database/database.ts';
import { readJournal } from '#adapters/storage/database/journal.ts';
import { ThreadViews } from '#adapters/storage/database/thread-views.ts';
import { openLmdbBackend, type LmdbBackend } from '#adapters/storage/lmdb/backend.ts';
import type { SharedPages } from '#adapters/storage/lmdb/shared-pages.ts';
import { BackendModel } from '../../conformance/backend/model.ts';
import { bytes, commitBatch, withView } from '../../conformance/backend/support.ts';

const TABLES: readonly Table[] = ['rev', 'cur', 'hist'];
const SEEDS = Number(process.env['DATABASE_SEEDS'] ?? 8);
const COMMITS = 150;

class Rig {
  readonly random: SeededRandom;
  readonly model = new BackendModel();
  readonly #dir = mkdtempSync(join(tmpdir(), 'quorate-database-'));
  readonly #pageBytes: number;
  readonly #keys: number;
  generationBytes = 12_000;
  file!: LmdbBackend;
  database!: Database;

  constructor(seed: number) {
    this.random = new SeededRandom(seed);
    this.#pageBytes = [256, 4096][seed % 2]!;
    this.#keys = [60, 400, 3000][seed % 3]!;
    this.open();
  }

  open(): void {
    this.file = openLmdbBackend({ path: join(this.#dir, 'data.mdb'), noSync: true });
    const journalLimits = () => ({ generationBytes: this.generationBytes, checkpointRowsMin: 2 });
    this.database = new Database(this.file, { pageBytes: this.#pageBytes, journalLimits });
  }

  remove(): void {
    rmSync(this.#dir, { recursive: true });
  }

  key(number = this.random.below(this.#keys)): Uint8Array {
    return bytes('/k/', String(number).padStart(4, '0'), 'x'.repeat(number % 7));
  }

  batch(): WriteBatch {
    const { random } = this;
    const batch = new WriteBatch();
    const deleteShare = [1, 1, 5, 9][random.below(4)]!;
    const first = random.below(4) === 0 ? random.below(this.#keys) : undefined;
    for (let left = random.below(random.below(10) === 0 ? 600 : 40); left > 0; left--) {
      const table = TABLES[random.below(TABLES.length)]!;
      const key = this.key(first === undefined ? undefined : first + (left >> 2));
      const length = random.below(table === 'rev' ? [100, 1200, 12_000, 40_000][random.below(4)]! : 70);
      if (random.below(10) < deleteShare) batch.delete(table, key);
      else batch.put(table, key, new Uint8Array(length).fill(random.below(256)));
    }
    return batch;
  }

  /** The file reads the entire batch, and then refuses it. */
  async refuse(batch: WriteBatch): Promise<void> {
    this.file.commit = (writes, done) => {
      Reflect.deleteProperty(this.file, 'commit');
      for (const operations = writes.operations(); operations.next();) continue;
      queueMicrotask(() => done(new NoSpaceError('refused')));
    };
    await expect(commitBatch(this.database, batch)).rejects.toThrow('refused');
  }

  compare(view: BackendView, model: BackendModel): void {
    for (const table of TABLES) {
      const cursor = view.cursor(table);
      let isRow = cursor.seek(EMPTY);
      for (const { key, value } of model.scan(table, EMPTY)) {
        const isSame = isRow && equalBytes(cursor.key, key) && Buffer.compare(cursor.value, value) === 0;
        if (!isSame) throw new Error(`${table} differs at ${Buffer.from(key).toString()}`);
        isRow = cursor.next();
      }
      expect(isRow).toBe(false);
      const key = this.key();
      expect(view.get(table, key)?.length).toBe(model.get(table, key)?.length);
      expect(view.last(table, key)?.key).toEqual(model.last(table, key)?.key);
    }
  }
}

test.each(Array.from({ length: SEEDS }, (_, at) => at + 1))(
  'the database matches a model across random commits, refused commits and restarts, seed %i',
  { timeout: 120_000 },
  async (seed) => {
    const rig = new Rig(seed);
    const { random, model } = rig;
    const threads = new ThreadViews();
    const held: { view: BackendView; shared: SharedPages; model: BackendModel }[] = [];
    const release = (): void => {
      const { view, shared, model: then } = held.shift()!;
      for (const each of [view, threads.open(shared.pages)]) {
        rig.compare(each, then);
        each.close();
      }
      shared.close();
    };
    let checkpointing = 0;
    for (let step = 0; step < COMMITS; step++) {
      if (random.below(15) === 0) rig.generationBytes = [0, 4000, 12_000, 12_000, 40_000][random.below(5)]!;
      if (random.below(10) === 0) await rig.refuse(rig.batch());
      const batch = rig.batch();
      model.apply(batch);
      await commitBatch(rig.database, batch);
      if (withView(rig.file, (view) => readJournal(view).older !== undefined)) checkpointing++;
      const entry = { view: rig.database.view(), shared: rig.file.sharePages()!, model: model.clone() };
      // A thread usually gets commits in order, but a pinned one may come late.
      if (random.below(5) === 0) held.unshift(entry);
      else held.push(entry);
      while (held.length > random.below(4)) release();
      if (random.below(25) > 0) continue;
      while (held.length > 0) release();
      rig.database.close();
      rig.open();
    }
    while (held.length > 0) release();
    const rows = TABLES.filter(isDataTable).flatMap((table) => [...model.scan(table, EMPTY)]);
    const sizes = rows.map(({ key, value }) => key.length + value.length + (value.length > 512 ? 16 : 8));
    expect(rig.database.dataBytes()).toBe(sizes.reduce((sum, size) => sum + size, 0));
    expect(checkpointing).toBeGreaterThan(0);
    rig.database.close();
    rig.remove();
  },
);
