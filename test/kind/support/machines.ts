/**
 * Containers of the node image as machines for kubeadm. They have the names and addresses of the examples, in a private network, so
 * that the files in deploy/ and the commands of docs/kubernetes.md run as written.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'vitest';
import { parse, stringify } from 'yaml';
import { docker, eventually, NODE_IMAGE, REPO, run } from './commands.ts';
import { step } from './page.ts';

export const NETWORK = 'kubeadm';
const BACKUP_VOLUME = 'kubeadm-backup';
const LOAD_BALANCER = 'api.example';
/** The tests' kernel need not match kubeadm's list, and its test Job gets only 15 s. */
const IGNORED_CHECKS = 'SystemVerification,CreateJob';

const PRELUDE = `set -eu
export KUBECONFIG=/etc/kubernetes/admin.conf
kubeadm() {
  case $1:\${2:-} in
    init:--* | join:* | upgrade:*) command kubeadm "$@" --ignore-preflight-errors=${IGNORED_CHECKS} ;;
    *) command kubeadm "$@" ;;
  esac
}`;

/** What a kubelet and kube-proxy need in a container. */
const IN_A_CONTAINER = `---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupRoot: /kubelet
failSwapOn: false
imageGCHighThresholdPercent: 100
evictionHard: { nodefs.available: 0%, nodefs.inodesFree: 0%, imagefs.available: 0% }
---
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
conntrack: { maxPerCore: 0 }
`;

export interface EtcdImage {
  readonly imageRepository: string;
  readonly imageTag: string;
}

export function imageName({ imageRepository, imageTag }: EtcdImage): string {
  return `${imageRepository}/etcd:${imageTag}`;
}

/** The image that deploy/kubeadm/stacked.yaml names. */
export async function stackedImage(): Promise<EtcdImage> {
  const config = parse(await readFile(join(REPO, 'deploy/kubeadm/stacked.yaml'), 'utf8')) as {
    etcd: { local: EtcdImage };
  };
  return config.etcd.local;
}

export async function createNetwork(): Promise<void> {
  await docker('network', 'create', '--subnet', '10.0.0.0/24', '--gateway', '10.0.0.254', NETWORK);
}

/** Removes the network with all its containers. */
export async function removeNetwork(): Promise<void> {
  const containers = await docker('ps', '--all', '--quiet', '--filter', `network=${NETWORK}`);
  if (containers !== '') await docker('rm', '--force', '--volumes', ...containers.split('\n'));
  await docker('volume', 'rm', '--force', BACKUP_VOLUME);
  await docker('network', 'rm', NETWORK);
}

export class Machine {
  readonly name: string;

  /** cp<n> at 10.0.0.<n>, with a copy of deploy/. cp1 stands in for the load balancer. */
  static async start(n: number): Promise<Machine> {
    const name = `cp${n}`;
    const alias = n === 1 ? ['--network-alias', LOAD_BALANCER] : [];
    const network = ['--hostname', name, '--network', NETWORK, '--ip', `10.0.0.${n}`, ...alias];
    const asKindDoes = '--tty --privileged --cgroupns=private --tmpfs /tmp --tmpfs /run --volume /var'.split(' ');
    const sharedFolder = ['--volume', `${BACKUP_VOLUME}:/mnt/backup`];
    await docker('run', '--detach', '--name', name, ...network, ...asKindDoes, ...sharedFolder, NODE_IMAGE);
    await docker('cp', join(REPO, 'deploy'), `${name}:/`);
    await run('docker', ['exec', '--interactive', name, 'tee', '/prelude'], `${PRELUDE}\n${step('ectl')}\n`);
    const machine = new Machine(name);
    await eventually(() => machine.sh('systemctl is-active containerd'));
    // kubeadm installs no pod network, and an upgrade needs ready nodes.
    await machine.sh('bash', await readFile(join(REPO, 'scripts/kind-test/node/pod-network'), 'utf8'));
    return machine;
  }

  private constructor(name: string) {
    this.name = name;
  }

  /** Runs shell code as root; resolves to its standard output. */
  sh(code: string, input?: string): Promise<string> {
    return run('docker', ['exec', '--interactive', this.name, 'bash', '-c', `. /prelude\n${code}`], input);
  }

  /** Adds what the test environment needs to a file in deploy/kubeadm, and replaces the given top-level fields. */
  async configure(file: string, fields: object = {}): Promise<void> {
    const path = `deploy/kubeadm/${file}`;
    // On a busy machine, these two would miss the renewal of their leases and restart with a growing backoff.
    const longLease = {
      extraArgs: [
        { name: 'leader-elect-lease-duration', value: '45s' },
        { name: 'leader-elect-renew-deadline', value: '40s' },
      ],
    };
    const config = {
      ...(parse(await this.sh(`cat ${path}`)) as object),
      // kubeadm would look the version up on the internet.
      kubernetesVersion: await this.sh('kubeadm version -o short'),
      networking: { podSubnet: '10.244.0.0/16' },
      controllerManager: longLease,
      scheduler: longLease,
      ...fields,
    };
    await this.sh(`cat >${path}`, stringify(config) + IN_A_CONTAINER);
  }

  /** Runs the command for control-plane nodes that `kubeadm init` has printed. */
  async join(initOutput: string): Promise<void> {
    const command = /kubeadm join [^\n]*\\\n[^\n]*\\\n\s*--control-plane[^\n]*/.exec(initOutput)?.[0];
    if (command === undefined)
      throw new Error(`kubeadm init printed no command for control-plane nodes:\n${initOutput}`);
    await this.sh(command);
  }

  /** The image of the etcd container that runs here. */
  runningImage(): Promise<string> {
    const running = 'ctr -n k8s.io tasks ls | awk \'$3 == "RUNNING" { print $1 }\'';
    const containers = `ctr -n k8s.io containers ls 'labels."io.kubernetes.container.name"==etcd'`;
    return this.sh(`${containers} | grep -Ff <(${running}) | awk '{ print $2 }'`);
  }
}

/** Creates the network, and starts cp1 to cp3 in it. */
export async function startThreeMachines(): Promise<[Machine, Machine, Machine]> {
  await createNetwork();
  return Promise.all([Machine.start(1), Machine.start(2), Machine.start(3)]);
}

/** Waits until the page's check finds a healthy member per machine, all with one hash, and each machine's API server is ready. */
export async function expectHealthy(machines: readonly Machine[]): Promise<void> {
  for (const machine of machines) await eventually(() => machine.sh('curl -sfk https://127.0.0.1:6443/readyz'));
  // etcdctl 3.5 prints the health on standard error.
  const output = await eventually(() => machines[0]!.sh(`exec 2>&1\n${step('check')}`));
  expect(output.match(/ is healthy/g), output).toHaveLength(machines.length);
  const hashes = [...output.matchAll(/^https:\S+, (\d+)/gm)].map(([, hash]) => hash);
  expect(hashes, output).toEqual(machines.map(() => hashes[0]));
}

/** Runs `kubeadm init` with stacked.yaml on the first machine, and joins the others. */
export async function createStackedCluster(machines: readonly Machine[], fields: object = {}): Promise<void> {
  const [first, ...others] = machines as [Machine, ...Machine[]];
  await first.configure('stacked.yaml', fields);
  const output = await first.sh(step('init-stacked'));
  for (const machine of others) await machine.join(output);
  await expectHealthy(machines);
}
