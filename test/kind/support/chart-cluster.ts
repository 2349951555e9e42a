/** A Kind cluster for the Helm chart, and the commands for one of its namespaces. */
import { QUORATE_VERSION } from '#adapters/config/version.ts';
import { addressOf, eventually, kubectl, run } from './commands.ts';
import { CONTROL_PLANE, KindCluster } from './kind-cluster.ts';

const SERVICE_AND_POD_ADDRESSES = ['10.96.0.0/16', '10.244.0.0/16'];

/** All members share one node. */
export const SMALL = { antiAffinity: false, resources: { requests: { cpu: '200m', memory: '64Mi' } } };

/** The tests connect from outside the cluster. */
export const OPEN = { networkPolicy: { clients: 'anyone' } };

/** The cluster has the chart's default image and empty volumes. This process reaches its Services and pods. */
export async function startChartCluster(): Promise<KindCluster> {
  const cluster = await KindCluster.start();
  await cluster.loadImage(cluster.image, `registry.example/quorate:${QUORATE_VERSION}`);
  await cluster.addVolumes(24);
  // The tests have a network namespace of their own.
  for (const addresses of SERVICE_AND_POD_ADDRESSES)
    await run('ip', ['route', 'replace', addresses, 'via', await addressOf(CONTROL_PLANE)]);
  return cluster;
}

export class Namespace {
  readonly name: string;

  constructor(name: string) {
    this.name = name;
  }

  kubectl(...args: readonly string[]): Promise<string> {
    return kubectl('-n', this.name, ...args);
  }

  helm(args: readonly string[], values?: object): Promise<string> {
    return run('helm', ['-n', this.name, ...args, ...(values ? ['--values=-'] : [])], JSON.stringify(values));
  }

  async endpointOf(service: string): Promise<string> {
    return `${await this.kubectl('get', 'service', service, '-o=jsonpath={.spec.clusterIP}')}:2379`;
  }

  whenReady(pod: string): Promise<string> {
    return eventually(() => this.kubectl('wait', `pod/${pod}`, '--for=condition=Ready', '--timeout=1m'), 10 * 60_000);
  }

  whenLogged(pod: string, line: RegExp): Promise<string> {
    return eventually(async () => {
      const log = await this.kubectl('logs', pod);
      const found = line.exec(log);
      if (found !== null) return found[0];
      const state = await this.kubectl('get', 'pods,pvc');
      throw new Error(`${pod} has not logged ${line}\n${state}\n${log.split('\n').slice(-40).join('\n')}`);
    });
  }

  /** Resolves when the member has rejoined. */
  async replaceVolume(pod: string): Promise<void> {
    await this.kubectl('delete', `pvc/data-${pod}`, `pod/${pod}`);
    await this.whenLogged(pod, /caught up after losing its log/);
    await this.whenReady(pod);
  }
}
