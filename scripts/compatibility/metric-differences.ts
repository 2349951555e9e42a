/** Where quorate's metrics differ from those of etcd 3.7, and why. Tests compare both; docs/compatibility.md shows it. */

export interface MetricDifference {
  /** Names; a `*` stands for any characters. */
  readonly names: readonly string[];
  /**
   * `not offered`: only in etcd. `additional`: only in quorate. `constant`: exported, but always 0 (histogram counts may rise).
   * `otherwise`: in both, but counted differently. `on occasion`: in both after the first event, so absent from etcd-metrics.json.
   */
  readonly kind: 'not offered' | 'additional' | 'constant' | 'otherwise' | 'on occasion';
  readonly reason: string;
  /** The first or last etcd release series that has these metrics, if not all do. */
  readonly since?: string;
  readonly until?: string;
}

export const METRIC_DIFFERENCES: readonly MetricDifference[] = [
  {
    names: ['go_*'],
    kind: 'not offered',
    reason: 'Describes the Go runtime. See nodejs_* instead.',
  },
  {
    names: ['etcd_debugging_store_*'],
    kind: 'not offered',
    reason: "Describes etcd's v2 store. quorate has no v2 API.",
  },
  {
    names: ['etcd_grpc_proxy_*'],
    kind: 'not offered',
    reason: 'Belongs to the gRPC proxy, which is not part of quorate. An etcd server reports 0.',
  },
  {
    names: ['grpc_server_msg_sent_total', 'grpc_server_msg_received_total'],
    kind: 'otherwise',
    reason:
      'Counts only actual messages. Since 3.6, etcd also counts a response for a failed call, and the end of a stream.',
  },
  {
    names: ['nodejs_*'],
    kind: 'additional',
    reason: 'Only in quorate. Describes the Node.js runtime: heap, external memory and event-loop lag.',
  },
  {
    names: ['quorate_writes_queued', 'quorate_writes_refused_total'],
    kind: 'additional',
    reason: 'Only in quorate, which queues the writes of each connection under overload.',
  },
  {
    names: ['quorate_client_refusals_total', 'quorate_client_refusal_age_seconds', 'quorate_client_memory_bytes'],
    kind: 'additional',
    reason: 'Only in quorate, which limits the memory and connections of clients.',
  },
  {
    names: ['quorate_memory_*'],
    kind: 'additional',
    reason: 'Only in quorate, which divides its memory among its consumers.',
  },
  {
    names: [
      'quorate_request_wait_seconds_total',
      'quorate_request_recent_wait_seconds',
      'quorate_request_longest_read_seconds',
    ],
    kind: 'additional',
    reason: 'Only in quorate, which reports what requests wait for.',
  },
  {
    names: ['quorate_follower_commits_*'],
    kind: 'additional',
    reason: 'Only in quorate, whose distant followers commit by themselves.',
  },
  {
    names: ['quorate_wal_deleted'],
    kind: 'additional',
    reason: 'Only in quorate, which detects a deleted WAL.',
  },
  {
    names: ['quorate_disk_stalled', 'quorate_disk_stalls_total', 'quorate_disk_slower_than_peers'],
    kind: 'additional',
    reason:
      'Only in quorate. Reports a stalled disk, and one that is much slower than its peers, which etcd does not detect.',
  },
  {
    names: [
      'quorate_agreed_peers',
      'quorate_damage_detected_total',
      'quorate_data_unreadable',
      'quorate_digest_mismatches_total',
      'quorate_inherited_differences',
      'quorate_rejoining',
      'quorate_repair*',
      'quorate_scrub_*',
    ],
    kind: 'additional',
    reason: 'Only in quorate. Reports the detection and the repair of damaged data.',
  },
  {
    names: [
      'quorate_build_info',
      'quorate_disk_recent_syncs',
      'quorate_self_check_*',
      'quorate_setting_info',
      'quorate_volume_*',
    ],
    kind: 'additional',
    reason: "Only in quorate. Reports its release, its settings and the member's checks of itself.",
  },
  {
    names: ['quorate_quota_used_bytes'],
    kind: 'additional',
    reason: 'Only in quorate, which counts neither its index nor free space against the quota.',
  },
  {
    names: ['quorate_early_compactions_total'],
    kind: 'additional',
    reason: 'Only in quorate. Counts the compactions of --early-compaction.',
  },
  {
    names: ['quorate_prefix_*'],
    kind: 'additional',
    reason: 'Only in quorate. Reports keys, bytes and quotas per key prefix.',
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
    reason: 'Always 0: responses go directly to the connection, without a send loop.',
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
    reason: 'There is no in-memory index to compact: every compaction is observed as 0 ms.',
  },
  {
    names: [
      'etcd_snap_fsync_duration_seconds',
      'etcd_debugging_snap_save_marshalling_duration_seconds',
      'etcd_debugging_snap_save_total_duration_seconds',
    ],
    kind: 'constant',
    reason: 'No .snap files are written: the database records its own applied index.',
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
    reason: 'Appears after the first such event, as in etcd.',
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
