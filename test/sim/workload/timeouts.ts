/** How long the client of a write waits for the response. */
import { SeededRandom } from '#core/base/random.ts';
import type { Plan } from '../plan.ts';
import type { ClientTimeouts } from '../world/sim-network.ts';

const PLAN_SEED = 19_000_013;
/** Beyond the end of any run, also on a wall clock, which a planted bug uses in place of the monotonic one. */
const FAR_FUTURE_MS = 1e15;

/** Clients give up in one plan of four. The rest of the plan does not depend on it. */
export function withImpatientClients(plan: Plan): Plan {
  if (new SeededRandom(plan.seed + PLAN_SEED).below(4) !== 0) return plan;
  return { ...plan, knobs: { ...plan.knobs, clientsGiveUp: true } };
}

/** Depends only on the plan and the request's tag. */
export function timeoutsOf({ seed, knobs }: Plan, tag: number): ClientTimeouts {
  const random = new SeededRandom(seed * 1009 + tag);
  const hasDeadline = random.below(2) === 0;
  if (knobs.clientsGiveUp !== true || random.below(2) === 0) return hasDeadline ? { deadlineMs: FAR_FUTURE_MS } : {};
  const afterMs = 1 + random.below(2 * knobs.electionMs);
  return { giveUpMs: afterMs, ...(hasDeadline && { deadlineMs: afterMs }) };
}
