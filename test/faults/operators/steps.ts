/** The maintenance procedures of an operator round. */
import type { SeededRandom } from '#core/base/random.ts';
import { pick } from '../../support/pick.ts';
import type { ServerKind } from '../../support/server-process.ts';
import type { ClusterMember, Writer } from '../../support/test-cluster.ts';
import type { Fleet } from './fleet.ts';

export interface StepDeps {
  readonly fleet: Fleet;
  readonly traffic: Writer;
  readonly random: SeededRandom;
  /** The kinds of server that can be members. */
  readonly kinds: readonly ServerKind[];
}

type Step = (parts: StepDeps) => Promise<void>;

export const INITIAL_MEMBERS = 3;

export const STEPS = {
  /** Writes pause between the snapshot and the start of the restored cluster. */
  restore: async ({ fleet, traffic, random, kinds }) => {
    await traffic.stop();
    const file = await fleet.snapshot();
    await fleet.restore(
      file,
      Array.from({ length: INITIAL_MEMBERS }, () => pick(random, kinds)),
    );
    traffic.start();
  },
  /** Restores one member from a snapshot, and then adds the others. */
  'restore one and add': async ({ fleet, traffic, random, kinds }) => {
    await traffic.stop();
    const file = await fleet.snapshot();
    await fleet.restore(file, [pick(random, kinds)]);
    traffic.start();
    for (let i = 1; i < INITIAL_MEMBERS; i++) await fleet.add(pick(random, kinds), random.below(2) === 0);
  },
  add: async ({ fleet, random, kinds }) => {
    await fleet.add(pick(random, kinds), random.below(2) === 0);
    await fleet.remove(pick(random, fleet.members));
  },
  /** A machine is lost permanently. Its replacement may run the other kind of server. */
  replace: async ({ fleet, random, kinds }) => {
    const lost = pick(random, fleet.members);
    await fleet.hold(lost);
    await fleet.remove(lost);
    await fleet.add(pick(random, kinds), random.below(2) === 0);
  },
  /** A member loses its disk and keeps its ID. etcd members are exempt, because they would vote without data. */
  empty: async ({ fleet, random }) => {
    const own = fleet.members.filter(({ kind }) => kind === 'quorate');
    if (own.length > 0) await fleet.emptied(pick(random, own));
  },
  /** quorate migrates an etcd member's data directory. */
  'take over': async ({ fleet, random }) => {
    const etcds = fleet.members.filter(({ kind }) => kind === 'etcd');
    const member = etcds.length > 0 ? pick(random, etcds) : await replacedByEtcd(fleet, random);
    await fleet.takeOver(member);
  },
} as const satisfies Record<string, Step>;

export type StepName = keyof typeof STEPS;

/** These steps need an etcd version that can join the cluster. */
export const NEEDS_ETCD: ReadonlySet<StepName> = new Set(['take over']);

async function replacedByEtcd(fleet: Fleet, random: SeededRandom): Promise<ClusterMember> {
  await fleet.remove(pick(random, fleet.members));
  return fleet.add('etcd', false);
}
