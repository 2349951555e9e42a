import type { SeededRandom } from '#core/base/random.ts';
import type { ServerKind } from '../../support/server-process.ts';
import type { FaultCluster, Member } from '../cluster.ts';
import type { Network } from '../../support/network/network.ts';

/** The context in which a fault is injected. */
export interface FaultContext {
  readonly cluster: FaultCluster;
  /** Derived from the round's seed. */
  readonly random: SeededRandom;
  /** How long the fault lasts. */
  readonly forMs: number;
  /** Adds a line to the round's timeline. */
  readonly note: (what: string) => void;
}

export interface Environment {
  readonly kind: ServerKind;
  readonly network: Pick<Network, 'kind' | 'conditions'>;
}

export interface Fault {
  readonly name: string;
  /** Multiplies the duration. Default: 1. */
  readonly lasts?: number;
  /** It stops or replaces processes. Two such faults never overlap. */
  readonly takesMembers: boolean;
  /** Why this machine cannot inject it; undefined if it can. */
  readonly missing?: (environment: Environment) => string | undefined;
  /** Injects the fault, waits, and ends it. Members may still be recovering when it resolves. */
  readonly make: (scene: FaultContext) => Promise<void>;
}

/** Picks the leader half of the time, and otherwise a random member. */
export async function victim({ cluster, random }: FaultContext): Promise<Member> {
  const wantsLeader = random.below(2) === 0;
  const index = random.below(cluster.members.length);
  const leader = wantsLeader ? await cluster.probablyLeader() : undefined;
  return leader ?? (cluster.members[index] as Member);
}

export function others(cluster: FaultCluster, ...without: readonly Member[]): Member[] {
  return cluster.members.filter((member) => !without.includes(member));
}

/** A random minority of the largest size that leaves a quorum. */
export function minority({ cluster, random }: FaultContext): Member[] {
  const members = [...cluster.members];
  const chosen: Member[] = [];
  const count = (members.length - 1) >> 1;
  while (chosen.length < count) chosen.push(...members.splice(random.below(members.length), 1));
  return chosen;
}

export function named(members: readonly Member[]): string {
  return members.map(({ name }) => name).join('+');
}
