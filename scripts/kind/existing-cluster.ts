/** What kind-up finds out about a cluster that an earlier run has left. Changes nothing. */
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { run, succeeds } from './commands.ts';
import { configFile, type KindPlan, memberNames, memberPki, type Wanted } from './plan.ts';

/** This file exists while `kind create cluster` runs. */
export function creationMarker({ dir }: KindPlan): string {
  return join(dir, 'creating');
}

export function hasContext({ name }: KindPlan): boolean {
  return succeeds('kubectl', ['config', 'get-contexts', `kind-${name}`]);
}

/** kind writes the kubeconfig last, so a cluster with a context may be in use even if kind-up did not finish. */
export function wasInterrupted(plan: KindPlan): boolean {
  return existsSync(creationMarker(plan)) && !hasContext(plan);
}

/** Undefined if there is no cluster on quorate with this name. */
export function existingUsesTls(name: string): boolean | undefined {
  return endpointsOf(name)[0]?.startsWith('https:');
}

/** How the existing cluster differs from the wanted one, as a clause; undefined if kind-up can resume it. */
export function findMismatch(wanted: Wanted, config: string): string | undefined {
  const { plan, nodeImage, template } = wanted;
  const node = `${plan.name}-control-plane`;
  const endpoints = endpointsOf(plan.name);
  if (endpoints.length === 0) return 'its API server is not configured for quorate';
  const tls = endpoints.some((endpoint) => endpoint.startsWith('https:'));
  if (endpoints.length !== plan.size || tls !== plan.tls) {
    return `it was created with --members ${endpoints.length}${tls ? ' --tls' : ' --no-tls'}`;
  }
  const image = containerConfig(node)?.Image;
  if (nodeImage !== undefined && image !== nodeImage) return `it was created with --node-image ${image}`;
  const created = existsSync(configFile(plan)) ? readFileSync(configFile(plan), 'utf8') : undefined;
  if (template !== undefined && created !== config) return `it was not created from ${template} as it is now`;
  return memberNames(plan)
    .map((member) => memberMismatch(wanted, member))
    .find((mismatch) => mismatch !== undefined);
}

function memberMismatch({ plan, builds }: Wanted, member: string): string | undefined {
  // Docker would create an empty volume or directory in place of a missing one.
  if (!succeeds('docker', ['volume', 'inspect', member])) return `the volume of ${member} is gone`;
  const container = containerConfig(member);
  if (container === undefined) {
    return plan.tls && !existsSync(memberPki(plan, member)) ? `the certificates of ${member} are gone` : undefined;
  }
  if (!builds && container.Image !== plan.image) return `${member} runs the image ${container.Image}`;
  const missing = plan.flags?.find((flag) => !container.Cmd?.includes(flag));
  return missing === undefined ? undefined : `${member} runs without ${missing}`;
}

/** The members' URLs in the node's kubeadm configuration. `docker cp` also reads from a stopped container. */
function endpointsOf(name: string): string[] {
  const { stdout } = spawnSync('docker', ['cp', `${name}-control-plane:/kind/kubeadm.conf`, '-'], { encoding: 'utf8' });
  return (stdout.match(/https?:\/\/\S+-etcd-\d+:\d+/g) ?? []).filter((url) => url.includes(`//${name}-etcd-`));
}

interface ContainerConfig {
  readonly Image: string;
  readonly Cmd: readonly string[] | null;
}

function containerConfig(container: string): ContainerConfig | undefined {
  const inspect = ['container', 'inspect', '--format', '{{json .Config}}', container];
  return succeeds('docker', inspect) ? (JSON.parse(run('docker', inspect)) as ContainerConfig) : undefined;
}
