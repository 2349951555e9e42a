/** Step 5 of building a member: applying log entries. */
import { Applier } from '#core/apply/applier.ts';
import { EntryType, decodeConfChange, type Entry } from '#core/gen/raftpb.ts';
import type { ConfChangeOutcome, EntryHandler } from '#server/state/apply-loop.ts';
import { ApplyThrottle } from '#server/state/apply-throttle.ts';
import { Prefetcher } from '#server/state/prefetcher.ts';
import { logAuthChange } from './auth-log.ts';
import { ApplyObserver } from './metrics/apply-observer.ts';
import { memoryOf } from '../bootstrap/member-state.ts';
import type { Membership } from '#server/raft/membership.ts';
import type { PeerExchangeDeps } from './peer-exchange.ts';

/** Above this share of the write buffer, applying is throttled increasingly. */
const UNTHROTTLED_SHARE = 1 / 4;

/** `stopping` is aborted when the member stops. */
export function makeEntryHandler(made: PeerExchangeDeps, stopping: AbortSignal): EntryHandler {
  const { deps, state, consensus, services, database } = made;
  const { node, membership, rejoining } = consensus;
  const { core, storage } = services.server;
  const { flusher } = database;
  const logger = deps.logger.child('apply');
  const observer = new ApplyObserver(deps.metrics, logger, deps.config.warningApplyMs);
  const applier = makeApplier(made);
  const memory = memoryOf(deps.platform);
  const limits = {
    get freeBytes() {
      return memory.writeBufferBytes * UNTHROTTLED_SHARE;
    },
    get bytesMax() {
      return memory.writeBufferBytes;
    },
  };
  const throttle = new ApplyThrottle(limits, () => state.buffer.bytes);
  return {
    apply: (command, nowMs, index, origin, response) => applier.apply(command, nowMs, index, origin, response),
    applyConfChange: (entry) => applyConfChange(membership, entry),
    onTermBegun: (term) => {
      // A restart replays entries of earlier terms. Those must not start the leader's tasks, because more of the log
      // may be committed than this member knows yet.
      if (node.isLeader && term === node.term) beginToLead(made, stopping);
    },
    onApplied: (index) => {
      node.applied(index);
      flusher.noteApplied();
      rejoining.look();
    },
    isBlocked: () => flusher.isFull,
    takePauseMs: () => throttle.takePauseMs(),
    prefetcher: storage && new Prefetcher(storage, deps.clock, () => consensus.applyLoop.wake()),
    raiseNoSpace: () => core.raiseNoSpace(),
    applySeconds: (command, seconds, success, origin) => observer.applied(command, seconds, success, origin),
    onFailure: () => flusher.abandonBuffer(),
  };
}

function makeApplier({ deps, state, services, database, version }: PeerExchangeDeps): Applier {
  const { server, hub, authParts } = services;
  const { compactor } = database;
  const { store, lessor, alarms, cluster } = state;
  const logger = deps.logger.child('apply');
  const authLogger = deps.logger.child('auth');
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
    onAuthChanged: (change, by, index) => logAuthChange(authLogger, change, by, index),
    onAlarmsChanged: () => logger.warn('alarms changed', { active: alarms.list(0).length }),
  });
}

function applyConfChange(membership: Membership, entry: Entry): ConfChangeOutcome {
  if (entry.type !== EntryType.EntryConfChange) throw new Error(`conf change of type ${entry.type} in the log`);
  const change = decodeConfChange(entry.data);
  return { id: change.id, error: membership.apply(change) };
}

/** Called when this member has applied the first entry of the term it leads. */
function beginToLead({ deps, state, services }: PeerExchangeDeps, stopping: AbortSignal): void {
  const { clock, config } = deps;
  state.lessor.promote(config.electionMs, clock.monotonicMs());
  // Deferred, so that the version is decided after this entry is applied and not while it is.
  clock.soon(() => {
    if (!stopping.aborted) void services.background.version.decide();
  });
}
