/** The shape of production: its settings, and the load on a deployment that has them. bench/README.md describes it. */
import type { Sizes } from '../sizes.ts';
import type { Deployment } from './deployment.ts';
import { CLOUD_DISK } from './limits.ts';
import { Lister } from './lister.ts';
import { OpenLoop } from './open-loop.ts';
import { settle } from './prepare.ts';
import type { Share } from './schedule.ts';
import { conditionsOf, type KubernetesOptions, PROFILES, type Settings, settingsOf } from './settings.ts';

const POD_BYTES = 15_000;
const NODE_BYTES = 40_000;
/** The store holds fewer large objects than the profile, because each round writes them anew. The rates are the profile's. */
const PODS = 5000;
const NODE_OBJECTS = 1000;
const SHAPE = {
  apiServers: 3,
  roundTripMs: 2,
  /** That of a kubelet's heartbeat. kube-apiserver passes its clients' deadlines on. */
  deadlineMs: 10_000,
  watchLagMsMax: 1000,
} as const;
const LIST_INTERVAL_MS = 1000;
/** LISTs read as much as one full LIST of the default profile in this time. */
const FULL_LIST_INTERVAL_MS = 300_000;
const QUIET_MS_MAX = 300;

export function productionSettings(sizes: Sizes, options: KubernetesOptions, nodes = PROFILES[0].nodes): Settings {
  const defaults = { ...sizes.kubernetes, ...sizes.production };
  const settings = settingsOf(defaults, { ...options, nodes, pods: options.pods ?? Math.round(PODS * defaults.scale) });
  return {
    ...settings,
    profile: { ...settings.profile, nodeObjects: Math.round(NODE_OBJECTS * defaults.scale) },
    objectBytes: options.objectBytes ?? POD_BYTES,
    nodeBytes: options.objectBytes ?? NODE_BYTES,
    loopDelay: options.loopDelay ?? false,
    defaultObjectBytes: POD_BYTES,
    shape: SHAPE,
  };
}

export function productionConditions(options: KubernetesOptions): string[] {
  return [
    ...conditionsOf(options, ['pods', 'stepSeconds', 'steps', 'durationSeconds', 'warmupSeconds', 'compactionSeconds']),
    ...(options.capacity === undefined ? [] : ['given capacity']),
    ...(options.diskLimit === 'on' ? ['3,000 IOPS'] : []),
    ...(options.lists === false ? ['no LISTs'] : []),
  ];
}

/** The capacity that `--capacity` or the size gives to this round's server; undefined if it must be searched for. */
export function givenCapacity({ context }: Deployment, options: KubernetesOptions): number | undefined {
  return options.capacity?.[context.contender] ?? context.sizes.production.capacity;
}

/** Starts and fills the deployment. */
export async function productionLoad(deployment: Deployment, share?: Share): Promise<OpenLoop> {
  const { compactionMs, quietMs, lists, diskLimit, scale, shape } = deployment.settings;
  const { limits } = deployment;
  if (diskLimit === 'on' && limits.noDiskLimit !== undefined)
    throw new Error(`--disk-limit cannot be applied: ${limits.noDiskLimit}`);
  const { schedule, watched, pods } = await deployment.preload(await deployment.start(), share);
  await Promise.all(deployment.servers.map((server) => settle(server, Math.min(quietMs, QUIET_MS_MAX))));
  if (diskLimit === 'on') limits.limitDisk(CLOUD_DISK);
  const listers = (lists ? watched : []).map((resource) => {
    const inCluster = scale * (resource === pods ? PROFILES[0].pods : PROFILES[0].nodes);
    const objects = Math.ceil((inCluster * LIST_INTERVAL_MS) / FULL_LIST_INTERVAL_MS);
    return new Lister(resource, { objects, intervalMs: LIST_INTERVAL_MS });
  });
  return new OpenLoop({ schedule, watched, compactionMs, listers, deadlineMs: shape?.deadlineMs });
}
