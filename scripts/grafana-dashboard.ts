/** The Grafana dashboard for quorate's own metrics. scripts/gen-manifests.ts writes it to deploy/. */

/** `queries` maps a legend to its PromQL. Every metric is restricted to the selected members. */
type Panel = readonly [title: string, unit: string, description: string, queries: Readonly<Record<string, string>>];

const MEMBER = '{{instance}}';
const PREFIX = '{{prefix}}';
const rate = (metric: string): string => `rate(${metric}[$__rate_interval])`;
/** Every member holds all keys, so the members' figures are not added. */
const topPrefixes = (expression: string): string => `topk(10, max by (prefix) (${expression}))`;

const ROWS: Readonly<Record<string, readonly Panel[]>> = {
  Members: [
    ['Releases', 'short', 'Members per release.', { '{{version}}': 'count by (version) (quorate_build_info)' }],
    [
      'Quota used',
      'percentunit',
      'At 100%, the store refuses puts.',
      { [MEMBER]: 'quorate_quota_used_bytes / (etcd_server_quota_backend_bytes > 0)' },
    ],
    [
      'Free space',
      'bytes',
      "On the database's volume, without the reserve.",
      { [MEMBER]: 'quorate_volume_free_bytes - quorate_volume_reserved_bytes' },
    ],
  ],
  Requests: [
    [
      'Waiting requests',
      'short',
      'The mean number of waiting requests, by what they wait for.',
      { '{{reason}}': `sum by (reason) (${rate('quorate_request_wait_seconds_total')})` },
    ],
    [
      'Longest read and event-loop lag',
      's',
      'A lag above 50 ms means too little CPU time.',
      {
        [`${MEMBER} read`]: 'quorate_request_longest_read_seconds',
        [`${MEMBER} lag p99`]: 'nodejs_eventloop_lag_p99_seconds',
      },
    ],
    [
      'Refusals',
      'reqps',
      'Requests and connections that reached a limit.',
      { '{{limit}}': `sum by (limit) (${rate('quorate_client_refusals_total')})` },
    ],
  ],
  'Prefixes and tenants': [
    [
      'Live data',
      'bytes',
      'The ten largest prefixes. A prefix includes those below it.',
      { [PREFIX]: topPrefixes('quorate_prefix_live_bytes') },
    ],
    [
      'History',
      'bytes',
      'Replaced versions, which a compaction frees.',
      { [PREFIX]: topPrefixes('quorate_prefix_history_bytes') },
    ],
    ['Keys', 'short', 'Live keys.', { [PREFIX]: topPrefixes('quorate_prefix_keys') }],
    [
      'Written bytes',
      'Bps',
      'The ten busiest prefixes.',
      { [PREFIX]: topPrefixes(rate('quorate_prefix_written_bytes_total')) },
    ],
    [
      'Prefix quotas used',
      'percentunit',
      'Empty without a prefix or tenant quota.',
      { [PREFIX]: topPrefixes('quorate_prefix_quota_used_ratio') },
    ],
    [
      'Rejected by prefix quotas',
      'reqps',
      'The log names the prefix. Empty without a prefix or tenant quota.',
      {
        quota: `sum(${rate('quorate_prefix_quota_rejections_total')})`,
        shortage: `sum(${rate('quorate_prefix_shortage_rejections_total')})`,
      },
    ],
  ],
  'Memory and disk': [
    [
      'Memory',
      'percentunit',
      'The share of the limit that the kernel cannot evict.',
      { [MEMBER]: 'quorate_memory_anonymous_bytes / quorate_memory_limit_bytes' },
    ],
    [
      'Memory by consumer',
      'bytes',
      'The highest use among the members.',
      { '{{consumer}}': 'max by (consumer) (quorate_memory_used_bytes)' },
    ],
    [
      'Disk',
      'short',
      'Slow syncs of the last minute. The other series are 1 during the problem.',
      {
        [`${MEMBER} slow syncs`]: 'quorate_disk_recent_syncs{speed="slow"}',
        [`${MEMBER} {{writes}} stalled`]: 'quorate_disk_stalled',
        [`${MEMBER} slower than peers`]: 'quorate_disk_slower_than_peers',
      },
    ],
  ],
  'Backup and integrity': [
    [
      'Backup lag',
      's',
      'For how long a restore would have missed committed entries. Empty without a backup.',
      { behind: 'max(quorate_backup_behind_seconds)' },
    ],
    [
      'Backup traffic',
      'Bps',
      'Compressed bytes. Empty without a backup.',
      { written: `sum(${rate('quorate_backup_written_bytes_total')})` },
    ],
    [
      'Problems',
      'short',
      'All of these should be 0.',
      {
        'self-check: {{check}}': 'sum by (check) (quorate_self_check_problem)',
        'backup failures': 'sum(increase(quorate_backup_failures_total[$__rate_interval]))',
        'damage found': 'sum(increase(quorate_damage_detected_total[$__rate_interval]))',
        'repairs pending': 'sum(quorate_repair_pending)',
        'WAL deleted': 'sum(quorate_wal_deleted)',
      },
    ],
  ],
};

const COLUMNS = 3;
const PANEL = { w: 24 / COLUMNS, h: 8 };
const datasource = { type: 'prometheus', uid: '${datasource}' };

function selected(expression: string): string {
  const scope = '$&{job=~"$$job",instance=~"$$instance"}';
  return expression.replaceAll(/\b(?:quorate|etcd|nodejs)_\w+/g, scope).replaceAll('}{', ',');
}

function variable(name: string, selector: string): object {
  const query = `label_values(${selector}, ${name})`;
  return { name, type: 'query', datasource, query, refresh: 2, sort: 1 };
}

function panels(): object[] {
  let top = 0;
  const all = Object.entries(ROWS).flatMap(([row, members]) => {
    const y = top;
    top += 1 + PANEL.h * Math.ceil(members.length / COLUMNS);
    const graphs = members.map(([title, unit, description, queries], at) => ({
      type: 'timeseries',
      title,
      description,
      datasource,
      gridPos: { ...PANEL, x: PANEL.w * (at % COLUMNS), y: y + 1 + PANEL.h * Math.floor(at / COLUMNS) },
      fieldConfig: { defaults: { unit, min: 0 }, overrides: [] },
      targets: Object.entries(queries).map(([legendFormat, expression], index) => ({
        refId: String.fromCharCode(65 + index),
        expr: selected(expression),
        legendFormat,
      })),
    }));
    return [{ type: 'row', title: row, collapsed: false, gridPos: { w: 24, h: 1, x: 0, y }, panels: [] }, ...graphs];
  });
  return all.map((panel, at) => ({ id: at + 1, ...panel }));
}

export function grafanaDashboard(): object {
  const members = { ...variable('instance', 'quorate_build_info{job=~"$job"}'), multi: true, includeAll: true };
  return {
    uid: 'quorate',
    title: 'quorate',
    description: "quorate's own metrics, beside etcd's dashboard. Generated from scripts/grafana-dashboard.ts.",
    tags: ['quorate', 'etcd'],
    schemaVersion: 39,
    graphTooltip: 1,
    refresh: '30s',
    time: { from: 'now-3h', to: 'now' },
    templating: {
      list: [
        { name: 'datasource', type: 'datasource', query: 'prometheus' },
        variable('job', 'quorate_build_info'),
        { ...members, current: { text: 'All', value: '$__all' } },
      ],
    },
    panels: panels(),
  };
}
