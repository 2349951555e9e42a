/**
 * Planted bugs that are injected into a member one at a time, through its ports or by replacing a method. The simulator
 * must find each of them: a bug that it misses here, it would also miss in the real code.
 */
import type { LocalMember } from '#member/wiring/local-member.ts';
import type { Backend, BackendView, Table } from '#core/mvcc/backend.ts';
import { type Batch, WriteBatch } from '#core/mvcc/backend.ts';
import type { MvccEvent } from '#core/mvcc/event.ts';
import { MessageType, type Message } from '#core/gen/raftpb.ts';
import type { Snapshot } from '#core/mvcc/snapshot.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { File, FileSystem } from '#core/ports/file-system.ts';
import { getUint64BE, putUint64BE, toBinaryString } from '#core/base/bytes.ts';

export interface Mutation {
  readonly name: string;
  readonly files?: (files: FileSystem) => FileSystem;
  readonly backend?: (backend: Backend) => Backend;
  readonly clock?: (clock: Clock) => Clock;
  /** Alters a message to another member. */
  readonly message?: (message: Message) => Message;
  /** Runs before the member starts. */
  readonly member?: (member: LocalMember) => void;
  /** Runs when the member starts serving. */
  readonly serving?: (member: LocalMember) => void;
}

/** An intermittent bug occurs once in this many calls: often enough to be found, but not immediately. */
const INTERMITTENT_EVERY = 25;

export const MUTATIONS: readonly Mutation[] = [
  {
    name: 'the WAL reports an append as durable before it is synced',
    files: (files) => mapFiles(files, unsynced),
  },
  {
    name: 'the WAL reports an append as durable before it is written',
    member: ({ state: { log } }) => {
      const append = log.append.bind(log);
      log.append = (hardState, entries, mode, done) => {
        append(hardState, entries, mode, () => {});
        queueMicrotask(done);
      };
    },
  },
  {
    name: 'sync errors are ignored',
    files: (files) => mapFiles(files, deafToErrors),
  },
  {
    name: 'the applied index is flushed ahead of the data',
    backend: (backend) =>
      mapCommits(backend, (batch, commit, done) => {
        const isMeta = (table: Table): boolean => table === 'meta';
        commit(rowsOf(batch, isMeta), (error) => {
          if (error !== undefined) done(error);
          else
            commit(
              rowsOf(batch, (table) => !isMeta(table)),
              done,
            );
        });
      }),
  },
  {
    name: 'WAL replay skips an entry',
    backend: (backend) => mapAppliedIndex(backend, (index) => index + 1),
  },
  {
    name: 'WAL replay applies an entry twice',
    backend: (backend) => mapAppliedIndex(backend, (index) => Math.max(0, index - 1)),
  },
  {
    name: 'the database reports a commit as durable when it has only begun',
    backend: (backend) => {
      let last = Promise.resolve();
      return mapCommits(backend, (batch, commit, done) => {
        last = last.then(() => new Promise((resolve) => commit(batch, () => resolve())));
        queueMicrotask(() => done(undefined));
      });
    },
  },
  {
    name: 'a database commit drops a row',
    backend: (backend) => {
      let rows = 0;
      return mapCommits(backend, (batch, commit, done) => {
        commit(
          rowsOf(batch, (table) => table !== 'cur' || ++rows % INTERMITTENT_EVERY !== 0),
          done,
        );
      });
    },
  },
  {
    name: 'a value is stored with a wrong byte',
    backend: (backend) =>
      mapCommits(backend, (batch, commit, done) => {
        const at = batch.tables.lastIndexOf('rev');
        const value = batch.values[at]?.slice();
        value?.set([(value.at(-1) ?? 0) ^ 1], value.length - 1);
        if (batch.size > INTERMITTENT_EVERY && value !== undefined) batch.values[at] = value;
        commit(batch, done);
      }),
  },
  {
    name: 'a read returns a stale cached response',
    member: ({ state: { store } }) => {
      const range = store.range.bind(store);
      const last = new Map<string, ReturnType<typeof range>>();
      store.range = (query) => {
        const name = toBinaryString(query.key);
        const before = last.get(name);
        const now = range(query);
        last.set(name, now);
        return before !== undefined && now.revision % INTERMITTENT_EVERY === 0 && query.revision === 0 ? before : now;
      };
    },
  },
  {
    name: 'a response header has the revision at send time instead of execution time',
    member: ({ core, server }) => {
      core.withHeader = (response) => ({ ...response, header: core.header(server.store.currentRev) });
    },
  },
  {
    name: 'an event is not sent to watchers',
    member: ({ hub }) => {
      const notify = hub.notify.bind(hub);
      hub.notify = (revision, events) =>
        notify(revision, revision % INTERMITTENT_EVERY === 0 ? events.slice(1) : events);
    },
  },
  {
    name: 'an event is sent to watchers twice',
    member: ({ hub }) => {
      const notify = hub.notify.bind(hub);
      const twice = (events: readonly MvccEvent[]): MvccEvent[] => [...events, ...events.slice(-1)];
      hub.notify = (revision, events) => notify(revision, revision % INTERMITTENT_EVERY === 0 ? twice(events) : events);
    },
  },
  {
    name: 'a watch from a past revision skips an event',
    member: ({ state: { store } }) => {
      const history = store.history.bind(store);
      store.history = (fromRevision, rowsMax, bytesMax) => {
        const slice = history(fromRevision, rowsMax, bytesMax);
        return { ...slice, revisions: slice.revisions.filter(({ revision }) => revision % INTERMITTENT_EVERY !== 0) };
      };
    },
  },
  {
    name: 'unsynced watchers never catch up',
    member: ({ hub }) => {
      hub.catchUp = () => false;
    },
  },
  {
    name: "a watch event's prev_kv is the new value",
    member: ({ state: { store } }) => {
      const prevKv = store.prevKv.bind(store);
      store.prevKv = (event) => (event.main % INTERMITTENT_EVERY === 0 ? event.kv : prevKv(event));
    },
  },
  {
    name: 'leases expire 1.5 s early',
    member: ({ state: { lessor } }) => {
      const expired = lessor.expired.bind(lessor);
      lessor.expired = (nowMs, max) => expired(nowMs + 1500, max);
    },
  },
  {
    name: 'a keep-alive does not extend the lease',
    member: ({ state: { lessor } }) => {
      const renew = lessor.renew.bind(lessor);
      lessor.renew = (id, nowMs) => {
        const time = lessor.timeToLive(id, nowMs)?.grantedTtlSeconds;
        if (time === undefined || (lessor.timeToLive(id, nowMs)?.remainingSeconds ?? 0) < 1) return renew(id, nowMs);
        return { status: 'renewed', ttlSeconds: time, clearCheckpoint: false };
      };
    },
  },
  {
    name: 'lease expiry uses the wall clock',
    clock: (clock) => ({
      wallMs: () => clock.wallMs(),
      monotonicMs: () => clock.wallMs(),
      after: (delayMs, run) => clock.after(delayMs, run),
      soon: (run) => clock.soon(run),
    }),
  },
  {
    name: 'a restart shortens leases',
    member: ({ state: { lessor } }) => {
      const promote = lessor.promote.bind(lessor);
      lessor.promote = (extendMs, nowMs) => promote(extendMs, nowMs - 4000);
    },
  },
  {
    name: 'a lease never expires',
    member: ({ state: { lessor } }) => {
      const expired = lessor.expired.bind(lessor);
      lessor.expired = (nowMs, max) => expired(nowMs, max).filter((id) => id % 4n !== 0n);
    },
  },
  {
    name: "an expired lease's keys are not deleted",
    member: ({ state: { lessor } }) => {
      const revoke = lessor.revoke.bind(lessor);
      lessor.revoke = (id) => revoke(id).slice(1);
    },
  },
  {
    name: 'term and vote are not stored',
    member: ({ state: { log } }) => {
      const append = log.append.bind(log);
      log.append = (hardState, entries, mode, done) => {
        append(hardState && { ...hardState, term: 1, vote: 0n }, entries, mode, done);
      };
    },
  },
  {
    name: 'a rejected vote is sent as granted',
    message: (message) => (message.type === MessageType.MsgVoteResp ? { ...message, reject: false } : message),
  },
  {
    name: 'a follower acknowledges entries that it does not have',
    message: (message) => {
      const { type, reject, index } = message;
      return type === MessageType.MsgAppResp && !reject && index > 5 ? { ...message, index: index + 1 } : message;
    },
  },
  {
    name: 'a leader sends followers a commit index that is too high',
    message: (message) => {
      const { type, index, entries } = message;
      return type === MessageType.MsgApp ? { ...message, commit: index + entries.length } : message;
    },
  },
  {
    name: 'a member leaves a temporary file behind',
    serving: ({ state: { directory, databaseDir } }) => {
      const path = `${databaseDir}/left.tmp`;
      if (!directory.files.exists(path)) directory.files.open(path, 'create').close();
    },
  },
  {
    name: 'linearizable reads skip ReadIndex',
    serving: ({ core }) => {
      core.linearizable = () => undefined;
    },
  },
  {
    name: 'a leader serves reads without confirming its leadership',
    serving: ({ core, server }) => {
      const linearizable = core.linearizable.bind(core);
      core.linearizable = () => (server.node.isLeader ? undefined : linearizable());
    },
  },
  {
    name: 'one member grants leases with a different TTL',
    member: ({ state: { memberId, lessor } }) => {
      const grant = lessor.grant.bind(lessor);
      lessor.grant = (id, ttlSeconds, nowMs) => grant(id, memberId % 3n === 0n ? ttlSeconds + 1 : ttlSeconds, nowMs);
    },
  },
  {
    name: 'a snapshot for another member lacks a row',
    member: ({ snapshots, state: { buffer } }) => {
      const open = snapshots.open.bind(snapshots);
      const pin = buffer.pin.bind(buffer);
      snapshots.open = () => {
        buffer.pin = () => withoutFirstRow(pin());
        const opened = open();
        buffer.pin = pin;
        return opened;
      };
    },
  },
  {
    name: 'a compaction is forgotten at a restart',
    backend: (backend) =>
      mapViews(backend, (view) => ({
        ...viewMethods(view),
        get: (table, key) =>
          table === 'meta' && toBinaryString(key).endsWith('CompactRev') ? undefined : view.get(table, key),
      })),
  },
];

// ---- Wrappers that alter a port.

function withoutFirstRow(snapshot: Snapshot): Snapshot {
  const cursor = snapshot.cursor.bind(snapshot);
  snapshot.cursor = (table) => {
    const rows = cursor(table);
    const seek = rows.seek.bind(rows);
    if (table === 'rev') rows.seek = (key) => seek(key) && rows.next();
    return rows;
  };
  return snapshot;
}

function mapCommits(
  backend: Backend,
  commit: (batch: WriteBatch, commit: Backend['commit'], done: (error: Error | undefined) => void) => void,
): Backend {
  return {
    ...backendMethods(backend),
    commit: (batch, done) =>
      commit(
        rowsOf(batch, () => true),
        (rows, then) => backend.commit(rows, then),
        done,
      ),
  };
}

function mapViews(backend: Backend, map: (view: BackendView) => BackendView): Backend {
  return { ...backendMethods(backend), view: () => map(backend.view()) };
}

/** Alters the applied index in the first view, which a member reads when it opens. */
function mapAppliedIndex(backend: Backend, map: (index: number) => number): Backend {
  let isFirst = true;
  return mapViews(backend, (view) => {
    if (!isFirst) return view;
    isFirst = false;
    return {
      ...viewMethods(view),
      get: (table, key) => {
        const value = view.get(table, key);
        if (table !== 'meta' || value === undefined || toBinaryString(key) !== 'consistent_index') return value;
        const mapped = new Uint8Array(8);
        putUint64BE(mapped, 0, map(getUint64BE(value, 0)));
        return mapped;
      },
    };
  });
}

function rowsOf(batch: Batch, isWanted: (table: Table) => boolean): WriteBatch {
  const out = new WriteBatch();
  const operations = batch.operations();
  while (operations.next()) {
    const { table, key, value } = operations;
    if (!isWanted(table)) continue;
    if (value === undefined) out.delete(table, key);
    else out.put(table, key, value);
  }
  return out;
}

function backendMethods(backend: Backend): Backend {
  return {
    view: () => backend.view(),
    commit: (batch, done) => backend.commit(batch, done),
    defragment: (done) => backend.defragment(done),
    sizeBytes: () => backend.sizeBytes(),
    dataBytes: () => backend.dataBytes(),
    sizeInUseBytes: () => backend.sizeInUseBytes(),
    close: () => backend.close(),
  };
}

function viewMethods(view: BackendView): BackendView {
  return {
    get: (table, key) => view.get(table, key),
    visit: (table, key, visitor) => view.visit(table, key, visitor),
    cursor: (table) => view.cursor(table),
    last: (table, before) => view.last(table, before),
    close: () => view.close(),
  };
}

function mapFiles(files: FileSystem, map: (file: File) => File): FileSystem {
  return {
    list: (dir) => files.list(dir),
    exists: (path) => files.exists(path),
    makeDir: (path, mode) => files.makeDir(path, mode),
    open: (path, how) => map(files.open(path, how)),
    createAsync: (path, lengthBytes, done) =>
      files.createAsync(path, lengthBytes, (error, file) => done(error, file && map(file))),
    rename: (from, to) => files.rename(from, to),
    renameAsync: (from, to, done) => files.renameAsync(from, to, done),
    link: (from, to) => files.link(from, to),
    remove: (path) => files.remove(path),
    removeDir: (path) => files.removeDir(path),
    sizeOf: (path) => files.sizeOf(path),
    syncDir: (dir) => files.syncDir(dir),
    removeAsync: (path, done) => files.removeAsync(path, done),
    syncDirAsync: (dir, done) => files.syncDirAsync(dir, done),
  };
}

function fileMethods(file: File): File {
  return {
    tryLock: () => file.tryLock(),
    read: (into, position) => file.read(into, position),
    write: (bytes, position) => file.write(bytes, position),
    writeAsync: (bytes, position, done) => file.writeAsync(bytes, position, done),
    truncate: (lengthBytes) => file.truncate(lengthBytes),
    size: () => file.size(),
    sync: () => file.sync(),
    syncAsync: (done) => file.syncAsync(done),
    writeDurable: (bytes, position) => file.writeDurable(bytes, position),
    writeDurableAsync: (bytes, position, done) => file.writeDurableAsync(bytes, position, done),
    close: () => file.close(),
    [Symbol.dispose]: () => file.close(),
  };
}

function unsynced(file: File): File {
  const writeSoon: File['writeDurableAsync'] = (bytes, position, done) => {
    file.write(bytes, position);
    queueMicrotask(() => done(undefined));
  };
  return {
    ...fileMethods(file),
    writeDurable: (bytes, position) => file.write(bytes, position),
    writeDurableAsync: writeSoon,
  };
}

function deafToErrors(file: File): File {
  return {
    ...fileMethods(file),
    writeDurable: (bytes, position) => {
      try {
        file.writeDurable(bytes, position);
      } catch (error) {
        if (error instanceof Error && error.name === 'PowerLoss') throw error;
      }
    },
    writeDurableAsync: (bytes, position, done) => file.writeDurableAsync(bytes, position, () => done(undefined)),
  };
}
