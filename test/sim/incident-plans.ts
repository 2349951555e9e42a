/** Adds clusters that grow from one member, and the faults of world/incidents.ts, to a plan. */
import { SeededRandom } from '#core/base/random.ts';
import type { Fault, Operation, Plan } from './plan.ts';

const INCIDENTS_SEED = 11_000_027;
const GROWN_HORIZON_MS = 6000;

/** Uses a separate random stream, so the rest of the plan is unaffected. */
export function amidIncidents(plan: Plan): Plan {
  const random = new SeededRandom(plan.seed + INCIDENTS_SEED);
  const grows = plan.knobs.members === 1 && random.below(5) < 2;
  if (grows) return withRollback(grown(plan, random), random);
  if (plan.knobs.members === 1) return plan;
  return withRollback(random.below(4) === 0 ? withFault(plan, emptyJoiner(random)) : plan, random);
}

/** Grows the cluster to two, three or five members, through learners (as kubeadm does) or voters. */
function grown(plan: Plan, random: SeededRandom): Plan {
  const learner = random.below(2) === 0;
  const operations: Operation[] = [];
  for (let count = [1, 2, 2, 2, 4][random.below(5)] ?? 2; count > 0; count--) {
    operations.push({ afterMs: 300 + random.below(300), kind: 'addMember', learner });
    if (learner) operations.push({ afterMs: 400, kind: 'promoteMember' });
  }
  // The strict check refuses to add a member until all others have been connected for 5 s.
  const knobs = { ...plan.knobs, horizonMs: GROWN_HORIZON_MS, strictReconfig: false };
  const growing = { ...plan, knobs, clients: [...plan.clients, { operations }] };
  if (random.below(2) === 0) return withFault(growing, emptyJoiner(random));
  const othersDownMs = random.below(2) === 0 ? 0 : 500 + random.below(2000);
  const atMs = 500 + random.below(GROWN_HORIZON_MS - 1000);
  return withFault(growing, { atMs, kind: 'bootstrapAgain', downMs: 1 + random.below(700), othersDownMs });
}

function emptyJoiner(random: SeededRandom): Fault {
  return { atMs: 0, kind: 'emptyJoiner', afterMs: random.below(500), downMs: 1 + random.below(700) };
}

function withRollback(plan: Plan, random: SeededRandom): Plan {
  if (random.below(3) !== 0) return plan;
  const atMs = Math.round(plan.knobs.horizonMs * (0.2 + 0.5 * random.fraction()));
  const node = random.below(3) === 0 ? 'leader' : random.below(5);
  const rollback = { atMs, kind: 'rollBackDisk', afterMs: random.below(1000), downMs: 1 + random.below(700) } as const;
  if (node !== 'leader') return withFault(plan, { ...rollback, node });
  // The copy of a leader that is cut off ends in entries that its successor replaces.
  const cutOff = withFault(plan, { atMs: atMs - 400, kind: 'partition', side: 0, forMs: 2500, oneWay: false, node });
  const horizonMs = Math.max(plan.knobs.horizonMs, atMs + 4000);
  return withFault({ ...cutOff, knobs: { ...plan.knobs, horizonMs } }, { ...rollback, node });
}

function withFault(plan: Plan, fault: Fault): Plan {
  return { ...plan, faults: [...plan.faults, fault].sort((a, b) => a.atMs - b.atMs) };
}
