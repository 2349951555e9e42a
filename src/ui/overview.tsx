/** The overview page: the cluster's current state and charts of the last minutes. */
import type { VNode } from 'preact';
import { total } from '#core/base/metrics-text.ts';
import { ALL_WAIT_REASONS, WAIT_REASONS, whySlow } from '#core/base/request-waits.ts';
import { BackupsCard } from './backups.tsx';
import { Chart, type ChartOptions, type Line } from './chart.tsx';
import type { ClusterState, Polled } from './cluster-poll.ts';
import type { ClusterView } from './cluster-view.ts';
import { bytes, count, counted, duration, NONE, percent, seconds, short } from './format.ts';
import { integrityTile } from './integrity.ts';
import { freeSpace, MembersTable } from './members-table.tsx';
import { lagOf, membersByName, nameOf, REQUEST_KINDS, roundTripOf, sizeOf, waitOf } from './readings.ts';

const COLOURS = 6;
/** With more lines, a chart becomes unreadable. */
const LINES_MAX = 9;

export function Overview({ latest, history, isStale }: ClusterState): VNode | null {
  if (latest === undefined) return null;
  return (
    <main class={isStale ? 'overview stale' : 'overview'}>
      <div class="tiles card">
        {tilesOf(latest).map(([name, value, note]) => (
          <div class="tile" data-tile={name}>
            <span>{name}</span>
            <strong>{value}</strong>
            <small>{note}</small>
          </div>
        ))}
      </div>
      <MembersTable cluster={latest.cluster} isStale={isStale} />
      <div class="charts">
        {chartsOf(latest.cluster, latest.latencyOf).map((options) => (
          <Chart key={options.title} history={history} {...options} />
        ))}
      </div>
      <BackupsCard cluster={latest.cluster} now={latest.seconds} />
    </main>
  );
}

function tilesOf({ cluster, metrics, row, seconds: now }: Polled): [name: string, value: string, note: string][] {
  const { requests, p99, watchers, memory, cpu, failed, events } = row;
  const leader = cluster.members.find(({ id }) => id === cluster.leader);
  const self = cluster.members.find(({ id }) => id === cluster.memberId);
  const started = metrics && total(metrics, 'process_start_time_seconds');
  const leaders = metrics && total(metrics, 'etcd_server_leader_changes_seen_total');
  // The metric also counts the first leader that the member sees.
  const changes = leaders === undefined ? '' : leaders > 1 ? counted(leaders - 1, 'change') : 'no change';
  const slow = metrics && whySlow(metrics);
  const damage = integrityTile(metrics, now);
  const limit = metrics && total(metrics, 'quorate_memory_limit_bytes');
  return [
    ['Leader', leader === undefined ? 'none' : nameOf(leader), changes],
    ['Revision', count(cluster.revision), `cluster ${cluster.clusterVersion ?? 'version not decided'}`],
    ['Requests', `${short(requests)}/s`, `${short(failed ?? 0)}/s failed`],
    ['Latency p99', seconds(p99), slow ? `waits for ${WAIT_REASONS[slow.reason]}` : 'server side'],
    ['Watchers', count(watchers), `${short(events)} events/s`],
    ['Space', bytes(self?.status?.quotaUsedBytes), self?.status === undefined ? '' : freeSpace(self.status)],
    ['Damage', damage.value, damage.note],
    ['Memory', bytes(memory), `of ${bytes(limit)}; ${percent(cpu)} CPU`],
    ['Uptime', started === undefined ? NONE : duration(now - started), self === undefined ? '' : nameOf(self)],
  ];
}

function chartsOf(cluster: ClusterView, latencyOf: string | undefined): ChartOptions[] {
  const self = cluster.members.find(({ id }) => id === cluster.memberId);
  const here = self === undefined ? 'this member' : `on ${nameOf(self)}`;
  const bytesPerSecond = (value: number | undefined): string => (value === undefined ? NONE : `${bytes(value)}/s`);
  const line = (figure: string, label: string, colour: number): Line => ({ figure, label, colour });
  const kinds = REQUEST_KINDS.map((kind, i) => line(kind, kind, i + 1));
  return [
    { title: 'Requests', subtitle: `${here}, per second`, lines: kinds, format: short, topMin: 1 },
    {
      title: 'Latency',
      subtitle: latencyOf,
      lines: [line('p50', 'p50', 1), line('p99', 'p99', 2)],
      format: seconds,
      topMin: 0.001,
    },
    {
      title: 'Waiting requests',
      subtitle: `${here}, by reason`,
      lines: ALL_WAIT_REASONS.map((reason, i) => line(waitOf(reason), reason, i + 1)),
      format: short,
      topMin: 1,
    },
    {
      title: 'Disk latency',
      subtitle: 'p99',
      lines: [line('fsync', 'WAL fsync', 1), line('commit', 'backend commit', 2)],
      format: seconds,
      topMin: 0.001,
    },
    { title: 'Lag', subtitle: 'entries to apply', lines: memberLines(cluster, lagOf), format: short, topMin: 10 },
    {
      title: 'Peer round trip',
      subtitle: here.replace('on', 'from'),
      lines: memberLines(cluster, roundTripOf).filter(({ figure }) => figure !== roundTripOf(cluster.memberId)),
      format: seconds,
      topMin: 0.001,
    },
    { title: 'Database size', lines: memberLines(cluster, sizeOf), format: bytes, topMin: 1e6 },
    {
      title: 'Client traffic',
      subtitle: here,
      lines: [line('received', 'in', 1), line('sent', 'out', 2)],
      format: bytesPerSecond,
      topMin: 1000,
    },
    {
      title: 'Watch events',
      subtitle: `${here}, per second`,
      lines: [line('events', 'sent', 3)],
      format: short,
      topMin: 1,
    },
    {
      title: 'CPU',
      subtitle: `${here}, 100 % is one core`,
      lines: [line('cpu', 'process', 4)],
      format: percent,
      topMin: 10,
    },
  ].filter(({ lines }) => lines.length > 0);
}

function memberLines(cluster: ClusterView, figureOf: (id: string) => string): Line[] {
  return membersByName(cluster)
    .slice(0, LINES_MAX)
    .map((member, i) => ({ figure: figureOf(member.id), label: nameOf(member), colour: (i % COLOURS) + 1 }));
}
