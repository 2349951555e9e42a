/** Adds data loss, faults on members that start empty, and clusters that start from a snapshot. */
import { SeededRandom } from '#core/base/random.ts';
import { amidIncidents } from './incident-plans.ts';
import type { Fault, Knobs, Plan } from './plan.ts';

const LOSSES_SEED = 7_000_003;
const STRAY_LEASES_SEED = 47_000_011;
const RESTORED_SEED = 9_000_011;

/** Uses a separate random stream, so the rest of the plan is unaffected. */
export function amidLosses(plan: Plan): Plan {
  const { seed, knobs } = plan;
  const restored = restoredOf(seed, knobs);
  return amidIncidents({
    ...plan,
    knobs: restored === undefined ? knobs : { ...knobs, restored, ...strayLeasesOf(seed, knobs) },
    faults: [...plan.faults, ...lossesOf(seed, knobs)].sort((a, b) => a.atMs - b.atMs),
  });
}

function lossesOf(seed: number, { horizonMs, members }: Knobs): Fault[] {
  const random = new SeededRandom(seed + LOSSES_SEED);
  const faults: Fault[] = [];
  const atMs = (): number => Math.round(horizonMs * random.fraction());
  const downMs = (): number => 1 + random.below(700);
  const node = (): number | 'leader' => (random.below(3) === 0 ? 'leader' : random.below(5));
  // The flags of a member that bootstrapped alone name no peer that it could ask.
  const asFounder = random.below(3) === 0 && members > 1;
  if (random.below(4) === 0) faults.push({ atMs: atMs(), kind: 'loseDisk', downMs: downMs(), node: node(), asFounder });
  if (random.below(8) === 0) faults.push({ atMs: atMs(), kind: 'loseDatabase', downMs: downMs(), node: node() });
  if (random.below(8) === 0) faults.push({ atMs: atMs(), kind: 'secondServer', node: node() });
  if (random.below(4) === 0) {
    faults.push({ atMs: 0, kind: 'powerLossInJoin', steps: 1 + random.below(30), downMs: downMs() });
  }
  return faults;
}

/** In half of the restored clusters, so that a minority, a majority or all members differ. */
function strayLeasesOf(seed: number, { members }: Knobs): Pick<Knobs, 'strayLeases'> {
  const random = new SeededRandom(seed + STRAY_LEASES_SEED);
  if (members === 1 || random.below(2) === 0) return {};
  return { strayLeases: Array.from({ length: members }, () => random.below(3)) };
}

/** One cluster in five is restored. With three or more initial members, one may lack the data. */
function restoredOf(seed: number, { members }: Knobs): Knobs['restored'] {
  const random = new SeededRandom(seed + RESTORED_SEED);
  if (random.below(5) !== 0) return undefined;
  const emptyFounder = members > 2 && random.below(2) === 0 ? random.below(members) : undefined;
  return { changes: 1 + random.below(30), emptyFounder };
}
