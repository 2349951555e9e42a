/**
 * The history in one generation of a continuous backup.
 *
 * A log entry does not say whether its txn succeeded, so the entries are replayed onto a snapshot, as in a restore. The
 * result is a database in a temporary directory. It holds the last replayed revision, and the history back to the
 * compaction before it. Reading any other revision takes another replay.
 */
import { join } from 'node:path';
import { chainFrom, lastRestorePoint, type Chain, type Generation } from '#adapters/backup/catalog.ts';
import type { BackupKey } from '#adapters/backup/key.ts';
import type { ObjectStore } from '#adapters/backup/object-store.ts';
import { listBackup } from '#adapters/backup/read-chain.ts';
import { clockWarnings } from '#adapters/backup/target.ts';
import { etcdError } from '#core/base/etcd-error.ts';
import type { KeyValue } from '#core/gen/mvccpb.ts';
import { MvccStore } from '#core/mvcc/store.ts';
import { WriteBuffer } from '#core/mvcc/write-buffer.ts';
import type { DirectoryAccess } from '#core/ports/directory-access.ts';
import { DATABASE_FILE } from '#adapters/storage/database-files.ts';
import { openDatabase } from '#adapters/storage/database/open.ts';
import type { Change, ChangeQuery, History, KeyRange, RevisionSpan } from '../../undo/history.ts';
import { UnconfirmedGap, withRelisting } from '#member/restore/restore-backup.ts';
import { planRestore } from '#member/restore/restore-plan.ts';
import { temporaryDirectory } from '../temporary-files.ts';
import { replayChain, type ChainObserver } from './replay-chain.ts';
import { storedChanges, StoreHistory } from './store-history.ts';

export interface BackupHistoryDeps {
  readonly store: ObjectStore;
  /** The generation's full name. */
  readonly generation: string;
  readonly key: BackupKey | undefined;
  readonly access: DirectoryAccess;
  /** A search of all history starts at the last snapshot before this time, or else at the oldest one. */
  readonly sinceMs: number;
  readonly warn: (line: string) => void;
}

type Damaged = ReadonlyMap<string, string>;

export class BackupHistory implements History {
  readonly #deps: BackupHistoryDeps;
  readonly #signal = new AbortController().signal;
  readonly #temporary = temporaryDirectory('history');
  #replayed: { readonly store: StoreHistory; readonly close: () => void } | undefined;

  constructor(deps: BackupHistoryDeps) {
    this.#deps = deps;
  }

  close(): void {
    this.#closeStore();
    this.#temporary.remove();
  }

  /** The last revision that was backed up at or before a time. */
  revisionAt(timeMs: number): Promise<number> {
    return this.#withListing(async (generation, damaged, isRelisted) => {
      const chain = completeChain(generation, { timeMs }, damaged, isRelisted);
      const { span } = await this.#replay(chain, undefined);
      for (const warning of clockWarnings(chain)) this.#deps.warn(warning);
      return span.last;
    });
  }

  isAtHand(revision: number): boolean {
    return this.#replayed?.store.isAtHand(revision) === true;
  }

  /** In the state that was read last. */
  leaseTtl(id: bigint): number | undefined {
    return this.#replayed?.store.leaseTtl(id);
  }

  async read(range: KeyRange, revision: number, limit: number): Promise<KeyValue[]> {
    const store = (this.isAtHand(revision) ? this.#replayed?.store : undefined) ?? (await this.#replayTo(revision));
    return store.read(range, revision, limit);
  }

  async changes(query: ChangeQuery, visit: (change: Change) => void): Promise<RevisionSpan> {
    /** The first revision that has not been visited. It outlasts an attempt, so that no change is visited twice. */
    let next = query.span?.first ?? 0;
    const last = query.span?.last ?? Infinity;
    let first = 0;
    const observe: ChainObserver = (store, entry, timeMs) => {
      if (first === 0) first = next = Math.max(store.compactRev, next, 1);
      let writer: Change['writer'];
      for (const change of storedChanges(store, next, query, timeMs))
        visit({ ...change, writer: (writer ??= entry?.writer()) });
      next = Math.max(next, store.currentRev + 1);
    };
    return this.#withListing(async (generation, damaged, isRelisted) => {
      const chain = this.#chainToEnd(generation, next, damaged);
      const end = lastRestorePoint(generation) ?? chain.end;
      const reachesLast = last <= chain.end.revision;
      const hasGap = !reachesLast && chain.end.index < end.index;
      if (hasGap && !isRelisted) throw new UnconfirmedGap();
      if (hasGap && query.span?.last === Infinity)
        throw new Error(`the backup has a gap after revision ${chain.end.revision}: undo without --deletion`);
      const through = reachesLast ? Math.max(last, chain.snapshot.end.revision) : undefined;
      const { span } = await this.#replay(chain, through, observe);
      if (hasGap) {
        this.#deps.warn(
          `the backup has a gap after revision ${chain.end.revision}, so revisions up to ${end.revision} were not searched: try a shorter --since`,
        );
      }
      return { first, last: Math.min(last, span.last) };
    });
  }

  #chainToEnd(generation: Generation, fromRevision: number, damaged: Damaged): Chain {
    const snapshots = generation.snapshots.filter(({ name }) => !damaged.has(name));
    const logs = generation.logs.filter(({ name }) => !damaged.has(name));
    const start =
      snapshots.findLast(({ end }) =>
        fromRevision === 0 ? end.timeMs <= this.#deps.sinceMs : end.revision < fromRevision,
      ) ?? snapshots[0];
    if (start === undefined) throw new Error(`generation ${generation.text} has no intact snapshot`);
    return chainFrom({ ...generation, snapshots, logs }, start);
  }

  #replayTo(revision: number): Promise<StoreHistory> {
    return this.#withListing(async (generation, damaged, isRelisted) => {
      // The oldest snapshot also holds the revisions that were not compacted when it was taken.
      const reached = Math.max(revision, generation.snapshots[0]?.end.revision ?? 0);
      const store = await this.#replay(completeChain(generation, { revision: reached }, damaged, isRelisted), reached);
      if (this.isAtHand(revision)) return store;
      throw etcdError('Compacted');
    });
  }

  #withListing<T>(body: (generation: Generation, damaged: Damaged, isRelisted: boolean) => Promise<T>): Promise<T> {
    const { store, generation: name, warn } = this.#deps;
    return withRelisting(async (damaged, isRelisted) => {
      const generation = (await listBackup({ store, signal: this.#signal })).find(({ text }) => text === name);
      if (generation === undefined) throw new Error(`generation ${name} has vanished from the backup`);
      const result = await body(generation, damaged, isRelisted);
      for (const problem of damaged.values()) warn(problem);
      return result;
    });
  }

  async #replay(chain: Chain, throughRevision: number | undefined, observe?: ChainObserver): Promise<StoreHistory> {
    const workDir = join(this.#temporary.path, 'replay');
    this.#closeStore();
    await replayChain({ ...this.#deps, signal: this.#signal, workDir, throughRevision, observe }, chain);
    const database = openDatabase({ path: join(workDir, 'member', 'snap', DATABASE_FILE), noSync: true });
    const buffer = new WriteBuffer(database);
    const close = (): void => {
      buffer.close();
      database.close();
    };
    this.#replayed = { store: new StoreHistory(new MvccStore(buffer)), close };
    return this.#replayed.store;
  }

  #closeStore(): void {
    this.#replayed?.close();
    this.#replayed = undefined;
  }
}

/** Unlike a restore, an undo never settles for an older state than the requested one. */
function completeChain(
  generation: Generation,
  target: { revision: number } | { timeMs: number },
  damaged: Damaged,
  isRelisted: boolean,
): Chain {
  const { chain, shortfall } = planRestore([generation], target, damaged);
  if (shortfall?.cause === 'missing' && !isRelisted) throw new UnconfirmedGap();
  if (chain === undefined || shortfall !== undefined) throw new Error(shortfall?.text);
  return chain;
}
