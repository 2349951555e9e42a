/** What doctor and the dashboard say about the clients that a member has refused. docs/limits.md lists the limits. */
import { total, type Metrics } from './metrics-text.ts';

export const REFUSALS_METRIC = 'quorate_client_refusals_total';
/** The window of the alert quorateClientsRefused. */
export const RECENT_REFUSAL_SECONDS = 600;

/** An ordinary client reaches these limits if the member is too small for it. */
export const CAPACITY_REMEDIES: Readonly<Record<string, string>> = {
  connections: 'raise its memory limit and its limit on open files, or open fewer connections',
  memory: 'raise its memory limit, or have clients read their responses promptly',
  'response-size': 'raise its memory limit, or read and delete large ranges in parts',
  'pending-requests': 'raise its memory limit, check its disk and CPU, or send fewer requests at once',
  watches: 'raise its memory limit, or open fewer watches',
  leases: 'revoke unused leases, or raise its memory limit',
};

/** The other limits point to a fault of the client or of its network. */
const CLIENT_REMEDIES: Readonly<Record<string, string>> = {
  'request-size': 'send smaller requests, or raise --max-request-bytes or --max-txn-ops',
  streams: 'raise --max-concurrent-streams, or use more connections',
  keepalive: "check the client's network, or raise --grpc-keepalive-timeout",
  flood: "find the client in the member's log; if it pings too often, lower --grpc-keepalive-min-time",
  'slow-snapshot': "check the disk and the network of the snapshot's client",
};
const FIND_CLIENT = "find the client in the member's log, and correct it";

export interface RefusalReport {
  readonly limit: string;
  /** Since the member's start. */
  readonly count: number;
  /** Since the last refusal. */
  readonly ageSeconds: number | undefined;
  /** The member is known to have lacked capacity recently. */
  readonly isUrgent: boolean;
  readonly remedy: string;
}

/** Omits failed handshakes: port checks and doctor's own probes cause them on every healthy member. */
export function refusalReports(metrics: Metrics): RefusalReport[] {
  return (metrics.get(REFUSALS_METRIC) ?? []).flatMap(({ labels: { limit = '' }, value: count }) => {
    if (count === 0 || limit === 'handshake') return [];
    const ageSeconds = total(metrics, 'quorate_client_refusal_age_seconds', (labels) => labels['limit'] === limit);
    const isUrgent = limit in CAPACITY_REMEDIES && (ageSeconds ?? Infinity) < RECENT_REFUSAL_SECONDS;
    return [
      { limit, count, ageSeconds, isUrgent, remedy: CAPACITY_REMEDIES[limit] ?? CLIENT_REMEDIES[limit] ?? FIND_CLIENT },
    ];
  });
}
