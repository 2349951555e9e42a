/** Adds the faults that make a member act on outdated information: suspensions, held messages, and ill-timed disk losses. */
import { SeededRandom } from '#core/base/random.ts';
import type { Action, Fault, LossTrigger, Plan } from './plan.ts';

/** The plans of lower seeds must not change, because tests and found-by.json name them. */
export const STALE_SEED_MIN = 910_001;

const STALE_SEED = 29_000_039;
const TRIGGERS: readonly LossTrigger[] = ['voteRequest', 'vote', 'acknowledgement', 'change', 'change', 'change'];
const CHANGES: readonly Action[] = [
  { kind: 'addMember', learner: false },
  { kind: 'addMember', learner: true },
  { kind: 'removeMember', which: 'leader' },
  { kind: 'removeMember', which: 0 },
  { kind: 'removeMember', which: 1, replace: true },
];
/** Most clusters have formed by then. */
const FORMED_MS = 2000;
/** Leaves time for an election, the loss and the member's return. */
const LOSS_MS = 5000;

/** Uses a separate random stream, so the rest of the plan is unaffected. */
export function amidStaleMessages(original: Plan): Plan {
  if (original.seed < STALE_SEED_MIN) return original;
  const random = new SeededRandom(original.seed + STALE_SEED);
  // A loss would take away the healthy copy that a repair needs.
  const mayLose = original.knobs.members > 1 && original.knobs.damage === undefined;
  const plan = mayLose && random.below(4) > 0 ? withTimedLoss(original, random) : original;
  const faults = [...plan.faults];
  const base = (): Pick<Fault, 'atMs' | 'node'> & { forMs: number } => ({
    atMs: random.below(plan.knobs.horizonMs),
    node: random.below(2) === 0 ? 'leader' : random.below(5),
    forMs: 200 + random.below(4000),
  });
  if (random.below(4) === 0) faults.push({ ...base(), kind: 'suspend' });
  if (random.below(4) === 0) faults.push({ ...base(), kind: 'holdMessages', isOvertaken: random.below(2) === 0 });
  return { ...plan, faults: faults.sort((a, b) => a.atMs - b.atMs) };
}

/** Also adds what provokes the trigger, and writes that the loss could undo. */
function withTimedLoss(plan: Plan, random: SeededRandom): Plan {
  const pick = <T>(from: readonly T[]): T => from[random.below(from.length)] as T;
  const atMs = FORMED_MS + random.below(1000);
  const trigger = pick(TRIGGERS);
  const faults: Fault[] = [
    ...plan.faults,
    {
      atMs,
      kind: 'timedLoss',
      trigger,
      peer: pick(['suspended', 'held', 'overtaken'] as const),
      forMs: 1000 + random.below(4000),
      afterMs: random.below(pick([20, 300, 2500])),
      downMs: 1 + random.below(700),
      asFounder: random.below(4) === 0,
      ...(random.below(3) === 0 && { againMs: random.below(1500) }),
    },
  ];
  const writes = [atMs, 5, 20, 100, 400, 800, 800].map((afterMs) => ({ kind: 'put' as const, key: 'load', afterMs }));
  const clients = [...plan.clients, { operations: writes }];
  if (trigger === 'change') {
    const change = { afterMs: atMs, ...pick(CHANGES) };
    clients.push({ operations: [change, { afterMs: 400, kind: 'promoteMember' }] });
  } else if (trigger !== 'acknowledgement') faults.push({ atMs, kind: 'kill', node: 'leader', downMs: pick([1, 700]) });
  const { restored, members, horizonMs } = plan.knobs;
  const knobs = {
    ...plan.knobs,
    members: restored === undefined ? pick([2, 4, members, members, members]) : members,
    horizonMs: Math.max(horizonMs, atMs + LOSS_MS),
    // The strict check refuses a change until all members have been connected for 5 s.
    ...(trigger === 'change' && { strictReconfig: false }),
  };
  return { ...plan, knobs, clients, faults };
}
