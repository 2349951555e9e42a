/** Presents the store of a member that is replaying a log to the command that observes the replay. */
import { authChangeOf } from '#core/apply/auth-change.ts';
import type { Entry } from '#core/gen/raftpb.ts';
import { DELETE, type MvccEvent } from '#core/mvcc/event.ts';
import type { MvccStore } from '#core/mvcc/store.ts';
import type { ReplayedChange, ReplayedEntry, ReplayedStore } from '#core/ports/directory-access.ts';
import { readEntry } from '#server/state/read-entry.ts';

const SLICE_ROWS = 1000;
const SLICE_BYTES = 4 * 1024 * 1024;

export function replayedStore(store: MvccStore, authVersion?: number): ReplayedStore {
  const { currentRev, compactRev } = store;
  function* changesFrom(revision: number): Generator<ReplayedChange> {
    for (const event of eventsFrom(store, revision)) {
      const kv = event.type === DELETE ? undefined : event.kv;
      yield { revision: event.main, key: event.key, kv, previous: () => store.prevKv(event) };
    }
  }
  return { currentRev, compactRev, authVersion, changesFrom };
}

export function replayedEntry({ index, data }: Entry): ReplayedEntry {
  return {
    index,
    writer: () => {
      const { header, command } = readEntry(data);
      return {
        user: header?.username ?? '',
        revokedLease: command?.kind === 'leaseRevoke' ? command.request.ID : undefined,
      };
    },
    authChange: () => authChangeOf(readEntry(data).command ?? { kind: 'none' }),
  };
}

function* eventsFrom(store: MvccStore, first: number): Generator<MvccEvent> {
  for (let revision = first; revision <= store.currentRev;) {
    const { revisions, nextRevision } = store.history(revision, SLICE_ROWS, SLICE_BYTES, SLICE_ROWS);
    for (const { events } of revisions) yield* events;
    // A revision with too many changes for one slice is read in parts.
    for (let sub = nextRevision === revision ? 0 : undefined; sub !== undefined;) {
      const { events, nextSub } = store.historyPart(revision, sub, SLICE_ROWS);
      yield* events;
      sub = nextSub;
    }
    revision = Math.max(nextRevision, revision + 1);
  }
}
