/** The objects of a Kubernetes cluster: their keys, their sizes, and the mod revision that the load last saw for each. */
import { KeySpace } from '../load/workload.ts';
import type { Profile } from './settings.ts';

export const NAMESPACES = 1500;
export const LEASE_BYTES = 500;
const EVENT_BYTES = 600;

/** A kind of object. Its objects are numbered from 0, and consecutive numbers have unrelated keys. */
export interface Resource {
  readonly keys: KeySpace;
  readonly valueBytes: number;
  /** How many objects exist before the load starts. */
  readonly preloaded: number;
  /** Mod revision by object number. An object without an entry does not exist. */
  readonly revisions: Map<number, number>;
  /** The etcd lease that its objects are attached to; 0n for none. */
  lease: bigint;
}

export type Resources = Readonly<Record<'pods' | 'nodes' | 'leases' | 'events', Resource>>;

export function resourcesOf(
  { nodes, nodeObjects = nodes, pods }: Profile,
  podBytes: number,
  nodeBytes = podBytes,
): Resources {
  return {
    pods: resource(namespacedKeys('pods'), podBytes, pods),
    nodes: resource(new KeySpace('/registry/minions/', nodeName), nodeBytes, nodeObjects),
    leases: resource(new KeySpace('/registry/leases/kube-node-lease/', nodeName), LEASE_BYTES, nodes),
    events: resource(namespacedKeys('events'), EVENT_BYTES, 0),
  };
}

export function resource(keys: KeySpace, valueBytes: number, preloaded: number): Resource {
  return { keys, valueBytes, preloaded, revisions: new Map(), lease: 0n };
}

/** `/registry/<kind>/<namespace>/<random name>` */
export function namespacedKeys(kind: string): KeySpace {
  return new KeySpace(`/registry/${kind}/`, (number) => {
    const hash = scramble(number);
    const namespace = String(scramble(hash) % NAMESPACES).padStart(4, '0');
    return `namespace-${namespace}/workload-${hex(hash)}-${hex(scramble(~hash))}`;
  });
}

function nodeName(number: number): string {
  return `node-${hex(scramble(number))}`;
}

/** A bijection on 32-bit integers (MurmurHash3's finalizer), so that names look random and never collide. */
function scramble(number: number): number {
  let hash = Math.imul(number ^ (number >>> 16), 0x85eb_ca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2_ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}

function hex(number: number): string {
  return number.toString(16).padStart(8, '0');
}
