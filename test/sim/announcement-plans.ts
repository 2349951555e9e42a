/** Plans in which leaders announce their syncs, so that followers commit. checks/announcements.ts judges them. */
import { SeededRandom } from '#core/base/random.ts';
import type { ClientPlan, Fault, Knobs, Operation, Plan } from './plan.ts';

/** The plans of earlier seeds have no announcements, because found-by.json refers to them. */
export const ANNOUNCING_SEED_MIN = 1_102_301;
const ANNOUNCING_SEED = 37_000_039;
/** One run in this many is of each of the three dedicated kinds. */
const DEDICATED_EVERY = 16;
const MEMBERS = 3;
/** The cluster has formed by then. */
const FORMED_MS = 4000;
/** More entries than the next leader appends by itself. */
const LOST_WRITES = 12;

export function withAnnouncements(plan: Plan): Plan {
  if (plan.seed < ANNOUNCING_SEED_MIN) return plan;
  const random = new SeededRandom(plan.seed + ANNOUNCING_SEED);
  const kind = random.below(DEDICATED_EVERY);
  if (kind === 0) return withLostAnnouncements(plan, random);
  if (kind === 1) return withMeasuredGain(plan, random);
  if (kind === 2) return withLeasesAtFollowers(plan, random);
  // Most runs end before a leader has measured its round trip.
  const announcerMode = random.below(10) === 0 ? 'measured' : 'always';
  const earlier = random.below(10) === 0 && { earlierRelease: random.below(plan.knobs.members + 1) };
  return { ...plan, knobs: { ...plan.knobs, announcerMode, ...earlier } };
}

function calmKnobs({ knobs }: Plan, horizonMs: number): Knobs {
  const { restored: _restored, strayLeases: _strayLeases, damage: _damage, ...rest } = knobs;
  return { ...rest, members: MEMBERS, horizonMs, quotaBytes: 0, lookCostMs: 0.002, syncMs: 0.1, commitMs: 0.5 };
}

/** The leader announces entries, and reads wait for them. Both followers then lose them, and elect another leader. */
function withLostAnnouncements(plan: Plan, random: SeededRandom): Plan {
  const lostMs = FORMED_MS + 600;
  const faults: Fault[] = [
    { atMs: FORMED_MS, node: 'followers', kind: 'stuckDisk', forMs: 700 },
    { atMs: lostMs, node: 'leader', kind: 'partition', side: 0, forMs: 500 + random.below(2500), oneWay: false },
    { atMs: lostMs + 50, node: 'followers', kind: 'powerLoss', downMs: 100 },
  ];
  const writer = (): ClientPlan => ({
    operations: [{ afterMs: FORMED_MS + random.below(200), kind: 'put', key: 'a' }],
  });
  const read: Operation = { afterMs: FORMED_MS + 300, kind: 'range', key: 'a', mustNotTimeOut: true };
  // Consecutive clients use different members.
  const readers = Array.from({ length: MEMBERS }, () => ({ operations: [read] }));
  // No write follows before the reads would time out.
  const knobs: Knobs = { ...calmKnobs(plan, FORMED_MS + 8000), announcerMode: 'always' };
  return { seed: plan.seed, knobs, faults, clients: [...readers, ...Array.from({ length: LOST_WRITES }, writer)] };
}

/** Clients use a lease as soon as they have granted or revoked it, while the followers' acknowledgements are late. */
function withLeasesAtFollowers(plan: Plan, random: SeededRandom): Plan {
  const horizonMs = FORMED_MS + 4000;
  const knobs: Knobs = { ...calmKnobs(plan, horizonMs), networkMs: 10, announcerMode: 'always' };
  const cycle = (slot: number): Operation[] => [
    { afterMs: random.below(100), kind: 'grant', slot, ttl: 5, anyId: true },
    { afterMs: 0, kind: random.below(2) === 0 ? 'keepAlive' : 'timeToLive', slot },
    { afterMs: 0, kind: 'revoke', slot },
    { afterMs: 0, kind: random.below(2) === 0 ? 'keepAlive' : 'timeToLive', slot },
  ];
  const client = (_: unknown, slot: number): ClientPlan => ({
    operations: [{ afterMs: FORMED_MS, kind: 'leases' }, ...Array.from({ length: 10 }, () => cycle(slot)).flat()],
  });
  const faults: Fault[] = [{ atMs: FORMED_MS + 2000, node: 'leader', kind: 'slowLinks', forMs: 2000, delayMs: 50 }];
  return { seed: plan.seed, knobs, faults, clients: Array.from({ length: MEMBERS }, client) };
}

/** The leader decides for itself, among members that are near, distant, or distant with slow followers. */
function withMeasuredGain(plan: Plan, random: SeededRandom): Plan {
  const site = (['near', 'distant', 'slow followers'] as const)[random.below(3)];
  const [fromMs, horizonMs] = [FORMED_MS + 3000, FORMED_MS + 5000];
  const knobs: Knobs = {
    ...calmKnobs(plan, horizonMs),
    heartbeatMs: 100,
    segmentBytes: 1 << 20,
    networkMs: site === 'near' ? 0.1 : 10,
    announcerMode: 'measured',
    expectsAnnouncements: { fromMs, isExpected: site === 'distant' },
  };
  const slowDisks: Fault = { atMs: FORMED_MS, node: 'followers', kind: 'slowDisk', forMs: 5000, syncMs: 100 };
  const put: Operation = { afterMs: 200, kind: 'put', key: 'a' };
  const operations = [{ ...put, afterMs: FORMED_MS }, ...Array.from({ length: 24 }, () => put)];
  const clients = Array.from({ length: MEMBERS }, () => ({ operations }));
  return { seed: plan.seed, knobs, clients, faults: site === 'slow followers' ? [slowDisks] : [] };
}
