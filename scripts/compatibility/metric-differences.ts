/** Where the metrics here differ from those of etcd 3.7, and why. Tests compare both; docs/compatibility.md shows it. */

export interface MetricDifference {
  /** Names; a `*` stands for any characters. */
  readonly names: readonly string[];
  /**
   * `not offered`: etcd has it. `additional`: etcd does not. `constant`: there, and always at 0 (counts of histograms may
   * rise). `otherwise`: in both, and counted by another rule. `on occasion`: in both, once what it counts has happened; the list of etcd's metrics does not have it.
   */
  readonly kind: 'not offered' | 'additional' | 'constant' | 'otherwise' | 'on occasion';
  readonly reason: string;
  /** The first, or the last, series of etcd that has them, where not all do. */
  readonly since?: string;
  readonly until?: string;
}

export const METRIC_DIFFERENCES: readonly MetricDifference[] = [
  {
    names: ['go_*'],
    kind: 'not offered',
    reason: 'They describe the Go runtime. Those of this one are nodejs_*.',
  },
  {
    names: ['etcd_debugging_store_*'],
    kind: 'not offered',
    reason: "They are of the store of etcd's v2 API, which is not offered.",
  },
  {
    names: ['etcd_grpc_proxy_*'],
    kind: 'not offered',
    reason: 'They belong to the gRPC proxy, which is not part of quorate; an etcd server shows them as 0.',
  },
  {
    names: ['grpc_server_msg_sent_total', 'grpc_server_msg_received_total'],
    kind: 'otherwise',
    reason:
      'What is sent and received. Since 3.6 etcd also counts an answer to a call that failed, and the end of a stream.',
  },
  {
    names: ['nodejs_*'],
    kind: 'additional',
    reason: 'The JavaScript runtime: heap, memory outside of it, and how long the event loop was held up.',
  },
  {
    names: ['quorate_disk_stalled', 'quorate_disk_stalls_total'],
    kind: 'additional',
    reason: 'Writes of the WAL or the database that do not complete. etcd does not detect them.',
  },
  {
    names: ['etcd_debugging_mvcc_range_total'],
    kind: 'additional',
    until: '3.5',
    reason: 'etcd had it up to 3.5; it is the same as etcd_mvcc_range_total.',
  },
  {
    names: ['etcd_debugging_server_watch_send_loop_*'],
    kind: 'constant',
    since: '3.7',
    reason: 'At 0: a response is handed to the connection at once, no loop waits for it.',
  },
  {
    names: [
      'etcd_debugging_disk_backend_commit_rebalance_duration_seconds',
      'etcd_debugging_disk_backend_commit_spill_duration_seconds',
    ],
    kind: 'constant',
    reason: 'A commit has no such phases in LMDB: every commit is observed as 0 s.',
  },
  {
    names: ['etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds'],
    kind: 'constant',
    reason: 'There is no index in memory that a compaction would have to go through: observed as 0 ms.',
  },
  {
    names: [
      'etcd_snap_fsync_duration_seconds',
      'etcd_debugging_snap_save_marshalling_duration_seconds',
      'etcd_debugging_snap_save_total_duration_seconds',
    ],
    kind: 'constant',
    reason: 'No .snap files are written: the database itself says up to where it holds the log.',
  },
  {
    names: [
      'etcd_network_peer_sent_failures_total',
      'etcd_network_peer_received_failures_total',
      'etcd_network_disconnected_peers_total',
      'etcd_network_snapshot_*',
      'etcd_network_server_stream_failures_total',
      'etcd_server_learner_promote_failures',
      'etcd_debugging_server_alarms',
    ],
    kind: 'on occasion',
    reason: 'Shown once it has happened, as in etcd.',
  },
];

/** The difference that covers a metric, if any does. */
export function metricDifference(
  name: string,
  kinds: readonly MetricDifference['kind'][] = ['not offered', 'additional', 'constant', 'otherwise'],
): MetricDifference | undefined {
  return METRIC_DIFFERENCES.find(({ kind, names }) => kinds.includes(kind) && names.some((p) => matches(p, name)));
}

export function matches(pattern: string, name: string): boolean {
  const [start = '', end] = pattern.split('*');
  return end === undefined ? name === pattern : name.startsWith(start) && name.endsWith(end);
}
