/** Runs in which disks damage the members' files or fail to read them, amid the other faults. */
import { SeededRandom } from '#core/base/random.ts';
import type { DamageTarget, Fault, FaultKind, Plan, ReadFault } from './plan.ts';

const DAMAGE_SEED = 17_000_023;
/** One run in this many has damage. */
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

/** Uses a separate random stream, so the rest of the plan is unaffected. */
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
  return withRepairs(plan, random, faults, horizonMs);
}

const READ_ERROR_SEED = 23_000_009;
/** One run in this many has read errors. */
const READ_ERROR_EVERY = 8;
/** Outlasts the next scrub, the retries, a restart, and the wait for a peer's state. */
const READ_ERROR_MS_MAX = 9000;
const FAILING: readonly ReadFault['files'][] = ['database', 'database', 'database', 'wal', 'wal', 'markers', 'all'];

/** Read errors hit any members at any time, because a cluster must survive them all. They also hit repairs. */
export function amidReadErrors(plan: Plan): Plan {
  const random = new SeededRandom(plan.seed + READ_ERROR_SEED);
  if (random.below(READ_ERROR_EVERY) !== 0 || plan.knobs.restored?.emptyFounder !== undefined) return plan;
  const faults: Fault[] = plan.faults.filter(({ kind }) => !LOSSES.has(kind));
  const damageMs = faults.find(({ kind }) => kind === 'damage')?.atMs;
  let horizonMs = Math.max(plan.knobs.horizonMs, HORIZON_MS_MIN);
  let atMs = damageMs ?? Math.round(horizonMs * (0.3 + 0.6 * random.fraction()));
  for (let count = 1 + random.below(3); count > 0; count--) {
    atMs += random.below(2500);
    const forMs = 1 + random.below(READ_ERROR_MS_MAX);
    const files = FAILING[random.below(FAILING.length)] as ReadFault['files'];
    faults.push({
      atMs,
      kind: 'readError',
      node: random.below(3) === 0 ? 'leader' : random.below(5),
      everywhere: random.below(2) === 0,
      files,
      syscall: random.below(4) === 0 ? 'open' : 'read',
      isOfStorage: random.below(4) === 0,
      forMs,
      ...(random.below(2) === 0 && { downMs: 1 + random.below(700) }),
    });
    horizonMs = Math.max(horizonMs, atMs + forMs);
  }
  return withRepairs(plan, random, faults, horizonMs);
}

function withRepairs(plan: Plan, random: SeededRandom, faults: Fault[], horizonMs: number): Plan {
  const damage = plan.knobs.damage ?? { scrubMs: 500 + random.below(2500), ignoresNotes: random.below(4) === 0 };
  return {
    ...plan,
    knobs: { ...plan.knobs, horizonMs, damage },
    clients: plan.clients.map(({ operations }) => ({
      operations: operations.filter(({ kind }) => kind !== 'removeMember'),
    })),
    faults: faults.sort((a, b) => a.atMs - b.atMs),
  };
}
