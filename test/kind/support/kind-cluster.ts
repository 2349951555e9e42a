/** A real Kind cluster on quorate, created by scripts/kind-up. `kubectl` addresses it. One exists at a time. */
import { randomUUID } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parse, stringify } from 'yaml';
import { memberNames, templateFile } from '../../../scripts/kind/plan.ts';
import { apply, docker, eventually, kubectl, NODE_IMAGE, REPO, run } from './commands.ts';
import { buildImage, loadImage } from './images.ts';
import { step, stepWith } from './page.ts';

export interface KindOptions {
  readonly members?: 1 | 3;
  /** Default: false, so that a test's client needs no certificate. */
  readonly tls?: boolean;
  /** The members' image. Default: that of buildImage(). */
  readonly image?: string;
  /** Whether kube-controller-manager and kube-scheduler hold leases. Off by default: a busy machine makes them exit. */
  readonly leaderElection?: boolean;
  /** More flags for every member. Its volume is /var/lib/quorate. */
  readonly flags?: readonly string[];
  /** Nodes besides the control plane. kind taints the control plane if there are any. */
  readonly workers?: number;
  /** More flags for the API server, without the dashes. */
  readonly apiServerFlags?: Readonly<Record<string, string>>;
  /** Contents by file name. The API server finds them in API_SERVER_FILES. */
  readonly apiServerFiles?: Readonly<Record<string, string>>;
}

/** kubeadm mounts /etc/kubernetes/pki into the API server's pod. */
export const API_SERVER_FILES = '/etc/kubernetes/pki/test';
export const CONTROL_PLANE = 'quorate-control-plane';

/** Private to this run (scripts/kind-test/engine.sh). */
const SCRATCH = '/run';

export class KindCluster {
  /** The names of the nodes and of their containers, the control plane first. */
  readonly nodes: readonly string[];
  /** The containers of the quorate members that hold the cluster's objects. */
  readonly members: readonly string[];
  /** quorate's image, built from this working tree. */
  readonly image: string;

  /** Resolves when the nodes are ready and pods can be created. */
  static async start(options: KindOptions = {}): Promise<KindCluster> {
    const image = options.image ?? (await buildImage());
    await kindUp(await kindUpArguments(image, options));
    await eventually(() => kubectl('get', 'serviceaccount', 'default'));
    const nodes = (await run('kind', ['get', 'nodes', '--name', 'quorate'])).split('\n').sort();
    return new KindCluster(nodes, memberNames({ name: 'quorate', size: options.members ?? 1 }), image);
  }

  /** Also removes what a failed start has left. */
  static async stop(): Promise<void> {
    await run('bash', ['-ec', step('kind-down')]);
  }

  private constructor(nodes: readonly string[], members: readonly string[], image: string) {
    this.nodes = nodes;
    this.members = members;
    this.image = image;
  }

  /** Makes an image of the engine available to pods, under the name `as`. */
  loadImage(image: string, as = image): Promise<void> {
    return loadImage(this.nodes, image, as);
  }

  /** Adds empty local volumes of the default StorageClass to each node. A volume serves one claim and is not reused. */
  async addVolumes(countPerNode: number): Promise<void> {
    for (const node of this.nodes) {
      const names = Array.from({ length: countPerNode }, () => `local-${randomUUID()}`);
      await docker('exec', node, 'mkdir', '-p', ...names.map(volumePath));
      await apply(names.map((name) => localVolume(name, node)));
    }
  }
}

/** Runs the page's step, with arguments for scripts/kind-up. */
export function kindUp(args: readonly string[]): Promise<string> {
  return run('bash', ['-ec', stepWith('kind-up', 'scripts/kind-up', 'scripts/kind-up "$@"'), 'bash', ...args]);
}

export async function kindUpArguments(image: string, options: KindOptions): Promise<string[]> {
  const { members = 1, tls = false, flags = [] } = options;
  const files = ['--image', image, '--node-image', NODE_IMAGE, '--config', await writeConfig(options)];
  return [...files, '--members', String(members), ...(tls ? [] : ['--no-tls']), '--', ...flags];
}

function volumePath(name: string): string {
  return `/var/volumes/${name}`;
}

function localVolume(name: string, node: string): object {
  const onNode = { key: 'kubernetes.io/hostname', operator: 'In', values: [node] };
  return {
    apiVersion: 'v1',
    kind: 'PersistentVolume',
    metadata: { name },
    spec: {
      storageClassName: 'standard',
      capacity: { storage: '100Gi' },
      accessModes: ['ReadWriteOnce'],
      local: { path: volumePath(name) },
      nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [onNode] }] } },
    },
  };
}

interface KindConfig {
  nodes: [{ role: string; extraMounts?: object[] }, ...{ role: string }[]];
  kubeadmConfigPatches: string[];
}

/** The repository's Kind configuration with the options; resolves to its path. */
async function writeConfig(options: KindOptions): Promise<string> {
  const { tls = false, workers = 0, leaderElection = false, apiServerFlags, apiServerFiles } = options;
  const config = parse(await readFile(join(REPO, templateFile({ tls })), 'utf8')) as KindConfig;
  for (const [name, content] of Object.entries(apiServerFiles ?? {})) {
    const hostPath = join(SCRATCH, `api-server-${name}`);
    await writeFile(hostPath, content);
    (config.nodes[0].extraMounts ??= []).push({ hostPath, containerPath: `${API_SERVER_FILES}/${name}` });
  }
  for (let i = 0; i < workers; i++) config.nodes.push({ role: 'worker' });
  const election = { extraArgs: { 'leader-elect': String(leaderElection) } };
  const components = {
    apiServer: { extraArgs: apiServerFlags ?? {} },
    controllerManager: election,
    scheduler: election,
  };
  config.kubeadmConfigPatches.push(stringify({ kind: 'ClusterConfiguration', ...components }));
  const path = join(SCRATCH, 'kind-config.yaml');
  await writeFile(path, stringify(config));
  return path;
}
