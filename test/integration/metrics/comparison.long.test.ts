/**
 * Compares the metrics of quorate and etcd in the same state. Names, types, label names and buckets must be equal,
 * except as listed in scripts/compatibility/metric-differences.ts.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import {
  METRIC_DIFFERENCES,
  metricDifference,
  matches,
  type MetricDifference,
} from '../../../scripts/compatibility/metric-differences.ts';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { mergeFamilies, type MetricFamily } from '../../support/exposition.ts';
import { sampleSum, scrape } from '../../support/metrics.ts';
import { ETCD, lacks } from '../../support/needs.ts';
import { etcdIsAtLeast, etcdSeries } from '../../support/real-etcd.ts';
import type { ServerKind } from '../../support/server-process.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';
import { runWorkload } from './workload.ts';

type Families = ReadonlyMap<string, MetricFamily>;

const LIST = fileURLToPath(new URL('../../../scripts/compatibility/etcd-metrics.json', import.meta.url));
/** Long timeouts prevent unplanned elections on a busy machine. */
const FLAGS = ['--heartbeat-interval=150', '--election-timeout=3000', '--metrics=extensive'];

describe.skipIf(lacks(ETCD))("metrics compared with etcd's", () => {
  const families: Record<ServerKind, { one: Families; three: Families }> = {
    etcd: { one: new Map(), three: new Map() },
    quorate: { one: new Map(), three: new Map() },
  };
  const clusters: TestCluster[] = [];

  withBundleForFile();

  beforeAll(async () => {
    await Promise.all(
      (['etcd', 'quorate'] as const).map(async (kind) => {
        families[kind].one = await measured(clusters, [kind]);
        families[kind].three = await measured(clusters, [kind, kind, kind]);
      }),
    );
  }, 120_000);

  afterAll(() => Promise.all(clusters.map((cluster) => cluster.stop())));

  for (const size of ['one', 'three'] as const) {
    const name = size === 'one' ? '1 member' : '3 members';

    it(`${name}: every etcd metric that is not a listed difference exists, with the same type, labels and buckets`, () => {
      const { etcd, quorate } = { etcd: families.etcd[size], quorate: families.quorate[size] };
      expect(etcd.size).toBeGreaterThan(80);
      const expected = [...etcd.values()].filter((family) => isExpected(family.name, quorate));
      expect(expected.map(({ name }) => shapeOf(quorate.get(name)))).toEqual(expected.map(shapeOf));
    });

    it(`${name}: every metric that etcd lacks is listed as a difference`, () => {
      // Older builds of etcd have fewer metrics, so include the recorded list.
      const known = new Set([...families.etcd[size].keys(), ...etcdMetrics().metrics.map((metric) => metric.name)]);
      const additional = [...families.quorate[size].keys()].filter((metric) => !known.has(metric));
      expect(
        additional.filter((metric) => metricDifference(metric, ['additional', 'on occasion']) === undefined),
      ).toEqual([]);
    });

    it(`${name}: metrics that are documented as always 0 are 0`, () => {
      const constant = [...families.quorate[size].values()].filter(({ name }) => metricDifference(name, ['constant']));
      const sums = constant.flatMap(({ samples }) => [...samples].filter(([key]) => /_sum\b/.test(key)));
      expect(sums.length).toBeGreaterThan(3);
      expect(sums.filter(([, value]) => value !== 0)).toEqual([]);
    });
  }

  it('every gRPC series that etcd exports at startup exists', () => {
    const keys = (kind: ServerKind): string[] =>
      [...families[kind].one.values()]
        .filter(({ name }) => name.startsWith('grpc_server_'))
        .flatMap(({ samples }) => [...samples.keys()]);
    const own = new Set(keys('quorate'));
    expect(keys('etcd').length).toBeGreaterThan(17 * 40);
    expect(keys('etcd').filter((key) => !own.has(key))).toEqual([]);
  });

  it('each metric that is listed as a difference is present or absent on etcd and quorate as the list says', () => {
    const { one, three } = families.quorate;
    const etcd = [...families.etcd.one.keys(), ...families.etcd.three.keys()];
    const own = [...one.keys(), ...three.keys()];
    for (const difference of METRIC_DIFFERENCES) {
      const { names, kind } = difference;
      if (kind === 'on occasion') continue;
      for (const pattern of names) {
        const there = { etcd: etcd.some((n) => matches(pattern, n)), quorate: own.some((n) => matches(pattern, n)) };
        expect([pattern, there]).toEqual([
          pattern,
          { etcd: isInThisEtcd(difference), quorate: kind !== 'not offered' },
        ]);
      }
    }
  });

  it("the recorded list of etcd's metrics, from which the docs are generated, matches etcd", (context) => {
    const all = mergeFamilies([families.etcd.one, families.etcd.three]);
    const [version = ''] = [...(all.get('etcd_server_version')?.samples.keys() ?? [])].map(
      (key) => key.split('"')[1] ?? '',
    );
    const metrics = [...all.values()]
      .filter(({ name }) => !name.startsWith('go_') && metricDifference(name, ['on occasion']) === undefined)
      .map(({ name, type, labelNames }) => ({ name, type, labels: [...labelNames].sort().at(-1) ?? '' }))
      .sort((a, b) => (a.name < b.name ? -1 : 1));
    const found = { version, metrics };
    if (process.env['UPDATE_ETCD_METRICS'] !== undefined) writeFileSync(LIST, `${JSON.stringify(found, null, 2)}\n`);
    if (!etcdMetrics().version.startsWith(`${etcdSeries()}.`)) {
      const reason = `the list is of etcd ${etcdMetrics().version}, and this is ${version}`;
      context.skip(reason);
    }
    expect(etcdMetrics().metrics).toEqual(metrics);
  });
});

function isInThisEtcd({ kind, since, until }: MetricDifference): boolean {
  if (kind === 'additional' && until === undefined) return false;
  return (since === undefined || etcdIsAtLeast(since)) && (until === undefined || etcdSeries() <= until);
}

/** The recorded list. UPDATE_ETCD_METRICS=1 records it again. */
function etcdMetrics(): { version: string; metrics: { name: string; type: string; labels: string }[] } {
  return JSON.parse(readFileSync(LIST, 'utf8')) as ReturnType<typeof etcdMetrics>;
}

/** An event that creates a series may have occurred on only one of the clusters. */
function isExpected(name: string, own: Families): boolean {
  if (metricDifference(name, ['not offered']) !== undefined) return false;
  return metricDifference(name, ['on occasion']) === undefined || own.has(name);
}

function shapeOf(family: MetricFamily | undefined): unknown {
  if (family === undefined) return undefined;
  const { name, type, labelNames, buckets } = family;
  return { name, type, labels: [...labelNames].sort(), buckets };
}

/** The merged metrics of a new cluster of these members after the workload. */
async function measured(clusters: TestCluster[], kinds: readonly ServerKind[]): Promise<Families> {
  const cluster = await TestCluster.start(kinds, FLAGS);
  clusters.push(cluster);
  const { server, client } = await cluster.leader();
  await runWorkload(client, server.endpoint);
  for (const member of cluster.members) {
    if (kinds.length === 1) continue;
    const peersAreProbed = async (): Promise<boolean> =>
      (await sampleSum(member.server.endpoint, 'etcd_network_peer_round_trip_time_seconds_count')) > 0;
    await until('round trips to peers are measured', peersAreProbed, 60_000);
  }
  return mergeFamilies(await Promise.all(cluster.members.map((member) => scrape(member.server.endpoint))));
}
