/** The latency of a real kube-apiserver's creates and updates, on three members with slow disks. */
import { must } from '#core/base/assert.ts';
import { findBinaries } from '../../test/k8s/compliance/control-plane/binaries.ts';
import type { KubeClient } from '../../test/k8s/compliance/kube-client.ts';
import { at } from '../../test/k8s/compliance/kube-object.ts';
import { PlaneLauncher } from '../../test/support/plane-launcher.ts';
import { type BenchCase, type CaseContext, cost, type Measurement } from '../case.ts';
import { PROFILES } from '../disks/profiles.ts';
import { type Rig, until, withRig } from '../disks/rig.ts';
import { atRandomTimes } from '../disks/traffic.ts';
import { clientUrl } from '../load/client-tls.ts';
import { Latencies } from '../load/latencies.ts';

const NAMESPACE = '/api/v1/namespaces/default';
const OBJECTS_PER_SECOND = 30;
const VALUE_BYTES = 4000;
const WARMUP_OBJECTS = 50;

export const apiServerCase: BenchCase = {
  name: 'api-server',
  title: `a real kube-apiserver on slow disks creates and updates ${OBJECTS_PER_SECOND} ConfigMaps per second`,
  isOptIn: true,
  needsMutualTls: true,
  needsDevices: true,
  run: async (context) => {
    const program = findBinaries()?.apiServer;
    if (program === undefined) throw new Error('set KUBEBUILDER_ASSETS to a folder with kube-apiserver');
    const { spec, dir, sizes } = context;
    const settings = { ...sizes.disks, megabytes: 1, writesPerSecond: 0 };
    return withRig(spec, dir, settings, async (rig) => {
      await rig.write(sizes.disks.warmupWrites);
      return withApiServer(program, rig, context, (client) => measure(client, rig));
    });
  },
};

async function withApiServer<T>(
  program: string,
  rig: Rig,
  { spec }: CaseContext,
  use: (client: KubeClient) => Promise<T>,
): Promise<T> {
  const { caFile, certFile, keyFile } = must(spec.clientFiles, "the store's client certificate");
  const flags = [
    `--etcd-servers=${rig.running.map(({ place }) => clientUrl(place.port)).join(',')}`,
    // The rig's pods below /registry are random bytes.
    '--etcd-prefix=/api-server',
    `--etcd-cafile=${caFile}`,
    `--etcd-certfile=${certFile}`,
    `--etcd-keyfile=${keyFile}`,
    '--authorization-mode=RBAC',
  ];
  const launcher = await PlaneLauncher.create();
  const { client } = launcher;
  try {
    await launcher.startApiServer(program, flags);
    await until('the default namespace', () =>
      client.get(NAMESPACE).then(
        () => true,
        () => false,
      ),
    );
    return await use(client);
  } finally {
    await launcher.stop();
  }
}

/** An open loop, in which each object is updated as soon as it exists. A failed request fails the case. */
async function measure(client: KubeClient, rig: Rig): Promise<Measurement[]> {
  let objects = 0;
  const write = async (creates: Latencies, updates: Latencies): Promise<void> => {
    const name = `bench-${objects++}`;
    const configMap = { metadata: { name }, data: { value: 'a'.repeat(VALUE_BYTES) } };
    const created = await timed(creates, () => client.create(`${NAMESPACE}/configmaps`, configMap));
    const changed = { ...created, data: { value: 'b'.repeat(VALUE_BYTES) } };
    const updated = await timed(updates, () => client.replace(`${NAMESPACE}/configmaps/${name}`, changed));
    if (at(updated, 'metadata.resourceVersion') === at(created, 'metadata.resourceVersion'))
      throw new Error(`the update of ${name} was not stored`);
  };
  const unmeasured = new Latencies();
  // They run at once, so that the client has its connections before the measurement.
  await Promise.all(Array.from({ length: WARMUP_OBJECTS }, () => write(unmeasured, unmeasured)));

  const [creates, updates] = [new Latencies(), new Latencies()];
  await rig.onProfile(PROFILES.slow, async () => {
    const [pending, errors]: [Promise<unknown>[], unknown[]] = [[], []];
    const send = (): void => void pending.push(write(creates, updates).catch((error: unknown) => errors.push(error)));
    await atRandomTimes(
      OBJECTS_PER_SECOND,
      rig.workload.random,
      AbortSignal.timeout(2000 * rig.settings.seconds),
      send,
    );
    await Promise.all(pending);
    if (errors.length > 0) throw errors[0];
  });
  return Object.entries({ create: creates, update: updates }).flatMap(([verb, latencies]) => [
    { ...cost(`${verb} p50`, latencies.percentileMs(50), 'ms'), headline: true },
    cost(`${verb} p99`, latencies.percentileMs(99), 'ms'),
  ]);
}

async function timed<T>(latencies: Latencies, call: () => Promise<T>): Promise<T> {
  const startMs = performance.now();
  const result = await call();
  latencies.recordMs(performance.now() - startMs);
  return result;
}
