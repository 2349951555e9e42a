/**
 * Hung and slow disks: among other faults, and in dedicated runs in which checks/disk-fault.ts can require progress.
 */
import { SeededRandom } from '#core/base/random.ts';
import type { DiskTrouble, Fault, Plan } from './plan.ts';

const AMID_SEED = 11_000_027;
const UNSYNCED_SEED = 19_000_013;
const ALONE_SEED = 13_000_033;
/** One run in this many has a disk fault and no other fault. */
const ALONE_EVERY = 12;
/** The cluster has formed by then. */
const FAULT_AT_MS = 4000;
const FAULT_MS = 9000;
const HANGS = ['hung', 'walHung', 'databaseHung'] as const;
const SLOWDOWNS = ['slow', 'verySlow', 'databaseVerySlow', 'longCommits'] as const;
/** Operations that move leadership or change the quorum. */
const DISTURBING = new Set(['addMember', 'promoteMember', 'removeMember', 'updateMember', 'moveLeader']);

/** Adds a hung disk to one plan in six. The rest of the plan does not depend on it. */
export function amidHungDisks(plan: Plan): Plan {
  const random = new SeededRandom(plan.seed + AMID_SEED);
  if (random.below(6) !== 0) return plan;
  const fault: Fault = {
    atMs: Math.round(plan.knobs.horizonMs * random.fraction() * 0.6),
    kind: 'diskTrouble',
    trouble: pick(random, HANGS),
    forMs: 3000 + random.below(4000),
    node: random.below(3) === 0 ? random.below(5) : 'leader',
  };
  return { ...plan, faults: [...plan.faults, fault].sort((a, b) => a.atMs - b.atMs) };
}

/** In one cluster of four, a member applies entries that are not yet durable, and then loses power. */
export function amidUnsyncedApplies(plan: Plan): Plan {
  const random = new SeededRandom(plan.seed + UNSYNCED_SEED);
  if (plan.knobs.members === 1 || random.below(4) !== 0) return plan;
  const atMs = Math.round(plan.knobs.horizonMs * (0.2 + 0.5 * random.fraction()));
  const node = random.below(2) === 0 ? random.below(5) : 'leader';
  const forMs = 200 + random.below(1000);
  const faults: Fault[] = [
    { atMs, kind: 'stuckDisk', forMs, node },
    { atMs: atMs + forMs - 1, kind: 'powerLoss', downMs: pick(random, [1, 100, 700]), node },
  ];
  const operations = [atMs, 10, 50, 100, 100, 200].map((afterMs) => ({ kind: 'put' as const, key: 'load', afterMs }));
  return {
    ...plan,
    clients: [...plan.clients, { operations }],
    faults: [...plan.faults, ...faults].sort((a, b) => a.atMs - b.atMs),
  };
}

/** For some seeds, returns the plan with all faults replaced by one checked disk fault. */
export function withDiskFaultAlone({ seed, knobs, clients }: Plan): Plan | undefined {
  const random = new SeededRandom(seed + ALONE_SEED);
  if (random.below(ALONE_EVERY) !== 0) return undefined;
  const isHang = random.below(2) === 0;
  const trouble: DiskTrouble = isHang ? pick(random, HANGS) : pick(random, SLOWDOWNS);
  const everywhere = random.below(3) < (isHang ? 1 : 2);
  const node = random.below(4) === 0 ? random.below(5) : 'leader';
  return {
    seed,
    knobs: {
      ...knobs,
      members: pick(random, [1, 3, 3, 3, 3, 5]),
      horizonMs: FAULT_AT_MS + FAULT_MS,
      quotaBytes: 0,
      // A roll takes five operations. With tiny segments, a slow disk would do little else.
      ...(trouble === 'slow' && { segmentBytes: 1 << 20 }),
      lookCostMs: Math.min(knobs.lookCostMs, 0.05),
    },
    clients: clients.map(({ operations }) => ({ operations: operations.filter(({ kind }) => !DISTURBING.has(kind)) })),
    faults: [{ atMs: FAULT_AT_MS, kind: 'diskTrouble', trouble, forMs: FAULT_MS, node, everywhere, isChecked: true }],
  };
}

function pick<T>(random: SeededRandom, from: readonly T[]): T {
  return from[random.below(from.length)] as T;
}
