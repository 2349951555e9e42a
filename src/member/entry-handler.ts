/** The last step of making a member: what happens when an entry of the log is applied. */
import { Applier } from '../apply/applier.ts';
import { EntryType, decodeConfChange, type Entry } from '../gen/raftpb.ts';
import type { ConfChangeOutcome, EntryHandler } from '../server/state/apply-loop.ts';
import { ApplyThrottle } from '../server/state/apply-throttle.ts';
import { ApplyObserver } from './metrics/apply-observer.ts';
import { PENDING_BYTES_MAX } from './database.ts';
import type { Membership } from '../server/raft/membership.ts';
import type { PeerExchangeDeps } from './peer-exchange.ts';

/** From so many bytes in the write buffer on, applying goes on more and more slowly. */
const PENDING_BYTES_FREE = 24 * 1024 ** 2;

export interface EntryHandlerDeps extends PeerExchangeDeps {
  /** Aborted when the member stops. */
  readonly stopping: AbortSignal;
}

export function makeEntryHandler(made: EntryHandlerDeps): EntryHandler {
  const { deps, state, consensus, services, database } = made;
  const { node, membership, rejoining } = consensus;
  const { core } = services.server;
  const { flusher } = database;
  const logger = deps.logger.child('apply');
  const observer = new ApplyObserver(deps.metrics, logger, deps.config.warningApplyMs);
  const applier = makeApplier(made);
  const pace = new ApplyThrottle(
    { freeBytes: PENDING_BYTES_FREE, bytesMax: PENDING_BYTES_MAX },
    () => state.buffer.bytes,
  );
  return {
    apply: (command, nowMs, index, origin) => applier.apply(command, nowMs, index, origin),
    applyConfChange: (entry) => applyConfChange(membership, entry),
    onTermBegun: (term) => {
      // After a restart entries of earlier terms are applied again. They must not start the leader's duties, because
      // more of the log may be committed than is known yet.
      if (node.isLeader && term === node.term) beginToLead(made);
    },
    onApplied: (index) => {
      node.applied(index);
      flusher.noteApplied();
      rejoining.look();
    },
    isBlocked: () => flusher.isFull,
    takeRestMs: () => pace.takeRestMs(),
    raiseNoSpace: () => core.raiseNoSpace(),
    applySeconds: (command, seconds, success) => observer.applied(command, seconds, success),
  };
}

function makeApplier({ deps, state, services, database, version }: EntryHandlerDeps): Applier {
  const { server, hub, authParts } = services;
  const { compactor } = database;
  const { store, lessor, alarms, cluster } = state;
  const logger = deps.logger.child('apply');
  return new Applier({
    store,
    lessor,
    alarms,
    cluster,
    auth: authParts,
    hasRoom: (costBytes) => server.core.hasRoom(costBytes),
    onEvents: (revision, events) => hub.notify(revision, events),
    onLargeRevision: (revision, first, last) => hub.notifyLarge(revision, first, last),
    isHistoryOwed: () => hub.owesHistory,
    largeWriteKeys: deps.largeWrites?.keysMax,
    onCompaction: () => compactor.kick(),
    onVersionChanged: () => version.changed(),
    onAlarmsChanged: () => logger.warn('alarms changed', { active: alarms.list(0).length }),
  });
}

function applyConfChange(membership: Membership, entry: Entry): ConfChangeOutcome {
  if (entry.type !== EntryType.EntryConfChange) throw new Error(`conf change of type ${entry.type} in the log`);
  const change = decodeConfChange(entry.data);
  return { id: change.id, error: membership.apply(change) };
}

/** This member has applied the first entry of the term it leads. */
function beginToLead({ deps, state, services, stopping }: EntryHandlerDeps): void {
  const { clock, config } = deps;
  state.lessor.promote(config.electionMs, clock.monotonicMs());
  // The version is decided once the entry is applied, and not from within that.
  clock.soon(() => {
    if (!stopping.aborted) void services.background.version.decide();
  });
}
