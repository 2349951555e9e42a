/** Runs in which disks damage the members' files, amid the other faults. */
import { SeededRandom } from '../../src/base/random.ts';
import type { DamageTarget, Fault, FaultKind, Plan } from './plan.ts';

const DAMAGE_SEED = 17_000_023;
/** One run in so many has damage. */
const DAMAGE_EVERY = 4;
const HORIZON_MS_MIN = 4000;
/** These take away the healthy copies that a repair needs, and world/damage.ts cannot foresee them. */
const LOSSES: ReadonlySet<FaultKind> = new Set([
  'loseDisk',
  'loseDatabase',
  'rollBackDisk',
  'bootstrapAgain',
  'emptyJoiner',
]);
const TARGETS: readonly DamageTarget[] = ['source', 'source', 'source', 'index', 'wal', 'wal'];

/** Uses random numbers of its own, so the rest of a plan does not depend on it. */
export function amidDamage(plan: Plan): Plan {
  const random = new SeededRandom(plan.seed + DAMAGE_SEED);
  if (random.below(DAMAGE_EVERY) !== 0 || plan.knobs.restored?.emptyFounder !== undefined) return plan;
  const horizonMs = Math.max(plan.knobs.horizonMs, HORIZON_MS_MIN);
  const faults: Fault[] = plan.faults.filter(({ kind }) => !LOSSES.has(kind));
  let atMs = Math.round(horizonMs * (0.4 + 0.4 * random.fraction()));
  for (let count = 1 + random.below(4); count > 0; count--) {
    const node = random.below(3) === 0 ? 'leader' : random.below(5);
    const target = TARGETS[random.below(TARGETS.length)] as DamageTarget;
    faults.push({
      atMs,
      kind: 'damage',
      node,
      target,
      ...(random.below(2) === 0 && { downMs: 1 + random.below(700) }),
    });
    // A power loss during the repair.
    if (random.below(4) === 0)
      faults.push({ atMs: atMs + 1, kind: 'powerLossInWrite', node, steps: 1 + random.below(60), downMs: 100 });
    // The next damage comes at once, or during the repair.
    atMs += random.below(2) * random.below(1200);
  }
  const damage = { scrubMs: 500 + random.below(2500), ignoresNotes: random.below(4) === 0 };
  return {
    ...plan,
    knobs: { ...plan.knobs, horizonMs, damage },
    clients: plan.clients.map(({ operations }) => ({
      operations: operations.filter(({ kind }) => kind !== 'removeMember'),
    })),
    faults: faults.sort((a, b) => a.atMs - b.atMs),
  };
}
