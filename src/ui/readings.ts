/** Computes the displayed figures from two consecutive polls. */
import type { ClusterView, MemberView } from './cluster-view.ts';
import type { Row } from './history.ts';
import type { MetricName } from '#core/base/metric-names.ts';
import { buckets, total, type Metrics, type Buckets } from '#core/base/metrics-text.ts';
import { ALL_WAIT_REASONS, WAIT_METRIC } from '#core/base/request-waits.ts';

export interface Reading {
  /** Unix time. */
  readonly seconds: number;
  /** undefined if the request failed. */
  readonly metrics: Metrics | undefined;
  readonly cluster: ClusterView | undefined;
}

/** Requests by what they do; whatever is not named here is Other. */
export const REQUEST_KINDS = ['Range', 'Put', 'Txn', 'Other'] as const;
const KIND_OF_METHOD: ReadonlyMap<string, string> = new Map([
  ['Range', 'Range'],
  ['RangeStream', 'Range'],
  ['Put', 'Put'],
  ['Txn', 'Txn'],
]);
/** Status codes that indicate a server fault, not a bad request. */
const FAILURES = new Set(['Unknown', 'DeadlineExceeded', 'ResourceExhausted', 'Internal', 'Unavailable', 'DataLoss']);

/** Latency histograms in order of preference. The first with new observations is used. */
const LATENCIES = [
  ['etcd_server_request_duration_seconds', 'requests'],
  ['grpc_server_handling_seconds', 'gRPC calls'],
  ['etcd_server_apply_duration_seconds', 'applying requests'],
] as const;

export interface Figures {
  readonly row: Row;
  /** Describes what the latencies measure. */
  readonly latencyOf: string | undefined;
}

/** Names of the figures per member and per reason. */
export const lagOf = (id: string): string => `lag.${id}`;
export const sizeOf = (id: string): string => `size.${id}`;
export const roundTripOf = (id: string): string => `rtt.${id}`;
export const waitOf = (reason: string): string => `wait.${reason}`;

export function figures(before: Reading | undefined, now: Reading): Figures {
  const seconds = before === undefined ? 0 : now.seconds - before.seconds;
  const perSecond = (name: MetricName, only?: (labels: Readonly<Record<string, string>>) => boolean) =>
    rate(read(before, name, only), read(now, name, only), seconds);
  const latency = latencies(before, now);
  return {
    row: {
      ...requests(before, now, seconds),
      ...latency.row,
      failed: perSecond('grpc_server_handled_total', ({ grpc_code: code = '' }) => FAILURES.has(code)),
      sent: perSecond('etcd_network_client_grpc_sent_bytes_total'),
      received: perSecond('etcd_network_client_grpc_received_bytes_total'),
      events: perSecond('etcd_debugging_mvcc_events_total'),
      applied: perSecond('etcd_server_proposals_applied_total'),
      cpu: percent(perSecond('process_cpu_seconds_total')),
      memory: read(now, 'quorate_memory_anonymous_bytes'),
      watchers: read(now, 'etcd_debugging_mvcc_watcher_total'),
      fsync: quantileOf(0.99, 'etcd_disk_wal_fsync_duration_seconds', before, now),
      commit: quantileOf(0.99, 'etcd_disk_backend_commit_duration_seconds', before, now),
      ...Object.fromEntries(
        ALL_WAIT_REASONS.map((each) => [waitOf(each), perSecond(WAIT_METRIC, ({ reason }) => reason === each)]),
      ),
      ...memberFigures(now.cluster),
    },
    latencyOf: latency.of,
  };
}

export function nameOf({ id, name }: MemberView): string {
  return name === '' ? `${id} (not started)` : name;
}

export function membersByName({ members }: ClusterView): MemberView[] {
  return members.toSorted((a, b) => nameOf(a).localeCompare(nameOf(b), 'en', { numeric: true }));
}

/** The number of log entries that the member has not applied yet. Undefined if it does not respond. */
export function lag({ members }: ClusterView, { status }: MemberView): number | undefined {
  if (status === undefined) return undefined;
  const committed = Math.max(...members.map((member) => member.status?.raftIndex ?? 0));
  return Math.max(0, committed - status.appliedIndex);
}

/** In seconds. Undefined while the member is disconnected, because the server then reports the last value. */
export function roundTrip({ connectedMs, roundTripMs }: MemberView): number | undefined {
  return connectedMs === undefined || roundTripMs === undefined ? undefined : roundTripMs / 1000;
}

function requests(before: Reading | undefined, now: Reading, seconds: number): Record<string, number | undefined> {
  const kindOf = ({ grpc_method: method = '' }: Readonly<Record<string, string>>): string =>
    KIND_OF_METHOD.get(method) ?? 'Other';
  const rows: Record<string, number | undefined> = {};
  let all: number | undefined;
  for (const kind of REQUEST_KINDS) {
    const only = (labels: Readonly<Record<string, string>>): boolean => kindOf(labels) === kind;
    const name = 'grpc_server_msg_received_total';
    // A series may not exist before the first request, so a missing one counts as 0.
    const past = before?.metrics === undefined ? undefined : (read(before, name, only) ?? 0);
    const perSecond = rate(past, now.metrics === undefined ? undefined : (read(now, name, only) ?? 0), seconds);
    rows[kind] = perSecond;
    if (perSecond !== undefined) all = (all ?? 0) + perSecond;
  }
  return { ...rows, requests: all };
}

function latencies(before: Reading | undefined, now: Reading): { row: Row; of: string | undefined } {
  for (const [name, of] of LATENCIES) {
    const p50 = quantileOf(0.5, name, before, now);
    if (p50 !== undefined) return { row: { p50, p99: quantileOf(0.99, name, before, now) }, of };
  }
  return { row: {}, of: undefined };
}

function quantileOf(q: number, name: MetricName, before: Reading | undefined, now: Reading): number | undefined {
  if (before?.metrics === undefined || now.metrics === undefined) return undefined;
  // Exclude streams: their duration depends on the client.
  const only = ({ grpc_type: type }: Readonly<Record<string, string>>): boolean =>
    type === undefined || type === 'unary';
  return quantile(q, increase(buckets(before.metrics, name, only), buckets(now.metrics, name, only)));
}

function memberFigures(cluster: ClusterView | undefined): Row {
  const row: Record<string, number | undefined> = {};
  if (cluster === undefined) return row;
  for (const member of cluster.members) {
    const { id, status } = member;
    row[lagOf(id)] = lag(cluster, member);
    row[sizeOf(id)] = status?.dbSizeBytes;
    row[roundTripOf(id)] = roundTrip(member);
  }
  return row;
}

function read(
  reading: Reading | undefined,
  name: MetricName,
  only?: (labels: Readonly<Record<string, string>>) => boolean,
): number | undefined {
  return reading?.metrics === undefined ? undefined : total(reading.metrics, name, only);
}

function percent(fraction: number | undefined): number | undefined {
  return fraction === undefined ? undefined : fraction * 100;
}

// Derives rates and quantiles from periodically sampled counters.

/** Rate per second, or undefined if a sample is missing. A counter that decreased was reset to zero. */
export function rate(before: number | undefined, now: number | undefined, seconds: number): number | undefined {
  if (before === undefined || now === undefined || seconds <= 0) return undefined;
  return (now >= before ? now - before : now) / seconds;
}

/** What was counted between two readings of a histogram. */
export function increase(before: Buckets, now: Buckets): Buckets {
  const isNew = Array.from(now).some(([bound, count]) => count < (before.get(bound) ?? 0));
  if (isNew) return now;
  return new Map(Array.from(now, ([bound, count]) => [bound, count - (before.get(bound) ?? 0)]));
}

/**
 * The quantile `q` (0 to 1) as Prometheus estimates it: values are taken to be spread evenly within their bucket, from 0 in the
 * first. In the last, which has no upper bound, it is the highest bound below. Undefined when nothing was counted.
 */
export function quantile(q: number, counted: Buckets): number | undefined {
  const rows = Array.from(counted).sort(([a], [b]) => a - b);
  const all = rows.at(-1)?.[1] ?? 0;
  if (all <= 0) return undefined;
  const rank = q * all;
  let lower = 0;
  let below = 0;
  for (const [bound, count] of rows) {
    if (count >= rank && count > below) {
      if (bound === Infinity) return lower;
      return lower + (bound - lower) * ((rank - below) / (count - below));
    }
    if (bound !== Infinity) lower = bound;
    below = Math.max(below, count);
  }
  return lower;
}
