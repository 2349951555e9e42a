/**
 * Estimates how long requests wait, by reason. It samples the queues, which costs a request nothing.
 *
 * The log is applied in order, so all pending writes and linearizable reads wait for whatever holds up its oldest entry.
 */
import type { MetricRegistry } from '#adapters/observability/metric-registry.ts';
import {
  ALL_WAIT_REASONS,
  LONGEST_READ_METRIC,
  RECENT_WAIT_METRIC,
  WAIT_METRIC,
  type WaitReason,
} from '#core/base/request-waits.ts';
import type { KvApi } from '#server/api/kv-api.ts';
import { type MemoryPool, REQUEST_COPIES } from '#server/callers/memory-pool.ts';
import type { LocalMember } from '../local-member.ts';

/** No multiple of the usual heartbeat intervals, so that the samples do not follow Raft's ticks. */
const SAMPLE_MS = 97;
/** The time constant with which the recent figures forget. */
const RECENT_MS = 10_000;
/** With fewer recent calls, one sample would make an idle member look slow. */
const CALLS_MIN = 10;
/** With less idle time, the results of the disk and the peers wait for the main thread. */
const IDLE_SHARE_MIN = 0.1;
/** The longest read is kept for this many periods of RECENT_MS. */
const READ_PERIODS = 6;

export interface WaitSources {
  readonly member: Pick<LocalMember, 'raft' | 'server'>;
  readonly pool: MemoryPool;
  readonly frontEnd: {
    readonly calls: { readonly unaryCalls: number };
    readonly reads: Pick<KvApi, 'admission' | 'measuredReads'>;
  };
  /** The event loop's idle milliseconds so far. */
  readonly loop: { readonly idleTime: number };
}

/** Returns the function that ends the sampling. */
export function collectWaitMetrics(registry: MetricRegistry, sources: WaitSources): () => void {
  const { clock } = sources.member.server;
  const totals = registry.counters(WAIT_METRIC, 'Time that requests have waited, by what they waited for.', ['reason']);
  const means = registry.gauges(RECENT_WAIT_METRIC, 'The mean wait of a request in about the last 10 s.', ['reason']);
  const waits = ALL_WAIT_REASONS.map((reason) => ({ reason, total: totals.with(reason), recentSeconds: 0 }));
  let recentCalls = 0;
  for (const wait of waits)
    means.with(wait.reason).collect(() => wait.recentSeconds / Math.max(recentCalls, CALLS_MIN));
  const noteLongestRead = collectLongestRead(registry);

  const read = (): Record<'ms' | 'idleMs' | 'calls', number> => ({
    ms: clock.monotonicMs(),
    idleMs: sources.loop.idleTime,
    calls: sources.frontEnd.calls.unaryCalls,
  });
  let last = read();
  const sample = (): void => {
    const now = read();
    const elapsedMs = now.ms - last.ms;
    const waiting = countWaiting(sources, now.idleMs - last.idleMs < IDLE_SHARE_MIN * elapsedMs);
    // A late sample shows a blocked thread. Calls that arrived meanwhile have waited in their sockets, for half of that time.
    const blockedShare = Math.max(0, 1 - SAMPLE_MS / elapsedMs);
    waiting['main-thread'] += ((now.calls - last.calls) * blockedShare ** 2) / 2;
    const kept = Math.exp(-elapsedMs / RECENT_MS);
    recentCalls = kept * recentCalls + now.calls - last.calls;
    for (const wait of waits) {
      const seconds = (waiting[wait.reason] * elapsedMs) / 1000;
      wait.total.value += seconds;
      wait.recentSeconds = kept * wait.recentSeconds + seconds;
    }
    noteLongestRead(now.ms, sources.frontEnd.reads.measuredReads.takeLongestMs());
    last = now;
    cancel = clock.after(SAMPLE_MS, sample);
  };
  let cancel = clock.after(SAMPLE_MS, sample);
  return () => cancel();
}

function collectLongestRead(registry: MetricRegistry): (nowMs: number, longestMs: number) => void {
  const byPeriod = new Map<number, number>();
  registry
    .gauge(LONGEST_READ_METRIC, 'The duration of the longest read that ended in about the last minute.')
    .collect(() => Math.max(0, ...byPeriod.values()) / 1000);
  return (nowMs, longestMs) => {
    const period = Math.floor(nowMs / RECENT_MS);
    byPeriod.set(period, Math.max(byPeriod.get(period) ?? 0, longestMs));
    for (const each of byPeriod.keys()) if (each <= period - READ_PERIODS) byPeriod.delete(each);
  };
}

/** The uploads that one connection has queued count as one request. */
function countWaiting({ member, pool, frontEnd }: WaitSources, isBusy: boolean): Record<WaitReason, number> {
  const counts = { disk: 0, peers: 0, 'main-thread': 0, memory: 0, 'slow-client': 0, reads: 0 };
  counts[logReason(member, isBusy)] += member.server.proposals.size + member.server.node.pendingReads;
  const { admission, measuredReads } = frontEnd.reads;
  const unserved = [pool.reads, pool.chunks, pool.longReads].flatMap((lane) => lane.waitingConnections()).length;
  // While all slots are taken, the running reads hold the memory themselves.
  const isUnread = unserved > 0 && admission.waitingConnections().length === 0 && !isBusy;
  counts[isUnread ? 'slow-client' : 'reads'] += Math.max(measuredReads.pending, unserved);
  // More memory would not help uploads that wait for the pending writes.
  const isLogSlow = member.server.proposals.bytes * REQUEST_COPIES > pool.requests.usedBytes / 2;
  const uploadReason = isLogSlow ? logReason(member, isBusy) : 'memory';
  for (const lane of [pool.requests, pool.events]) {
    const reason = lane === pool.requests ? uploadReason : 'slow-client';
    counts[isBusy ? 'main-thread' : reason] += lane.waitingConnections().length;
  }
  return counts;
}

function logReason({ raft, server: { applyLoop, node } }: WaitSources['member'], isBusy: boolean): WaitReason {
  if (applyLoop.isHeldUp) return 'disk';
  if (isBusy || applyLoop.backlog > 0) return 'main-thread';
  // Once the oldest uncommitted entry is on this disk, only the peers are missing.
  const isSyncing = raft.durableIndex <= raft.committed && raft.committed < raft.lastIndex;
  return isSyncing || node.isSoleVoter ? 'disk' : 'peers';
}
