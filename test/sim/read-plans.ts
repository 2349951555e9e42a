/**
 * Plans in which every member serves linearizable reads and writes, while leaders are deposed and elected again, and
 * ReadIndex responses arrive late. Other plans rarely send a read while an earlier one waits.
 */
import { SeededRandom } from '#core/base/random.ts';
import type { ClientPlan, Fault, Operation, Plan } from './plan.ts';

/** The plans of earlier seeds stay as they are, because found-by.json refers to them. */
const READS_SEED_MIN = 996_201;
const READS_SEED = 31_000_003;
const READS_EVERY = 10;
const FORMED_MS = 2500;
/** Long enough for the others to elect a leader, and to acknowledge writes. */
const ABSENT_MS = 2600;

/** For some seeds, returns the plan with other clients and faults. */
export function withReadsAmidElections({ seed, knobs }: Plan): Plan | undefined {
  const random = new SeededRandom(seed + READS_SEED);
  if (seed < READS_SEED_MIN || random.below(READS_EVERY) !== 0) return undefined;
  const members = random.below(5) === 0 ? 5 : 3;
  const faults: Fault[] = [];
  let atMs = FORMED_MS;
  // With more terms than members, one of them leads twice.
  for (let term = 0; term <= members; term++) {
    if (random.below(2) === 0) {
      const forMs = 1000 + random.below(1500);
      faults.push({ atMs, kind: 'slowLinks', node: random.below(members), forMs, delayMs: 250 + random.below(400) });
      atMs += forMs;
    }
    // The leader resumes while it is still cut off, and believes that it leads.
    const forMs = ABSENT_MS + random.below(600);
    const node = 'leader';
    faults.push(
      random.below(2) === 0
        ? { atMs, node, kind: 'partition', side: 0, forMs, oneWay: random.below(4) === 0 }
        : { atMs, node, kind: 'holdMessages', forMs, isOvertaken: false },
      { atMs, node, kind: random.below(4) === 0 ? 'pause' : 'suspend', forMs: ABSENT_MS },
    );
    atMs += forMs + 300 + random.below(700);
  }
  // Consecutive clients use different members.
  const clients = [reader, writer].flatMap((client) => Array.from({ length: members }, () => client(atMs, random)));
  return { seed, knobs: { ...knobs, members, horizonMs: atMs, quotaBytes: 0 }, clients, faults };
}

function reader(horizonMs: number, random: SeededRandom): ClientPlan {
  const apartMs = 100 + random.below(200);
  const askers = Math.floor((horizonMs - FORMED_MS) / apartMs);
  return { operations: [{ afterMs: FORMED_MS, kind: 'range', key: 'a', askers, apartMs }] };
}

function writer(horizonMs: number, random: SeededRandom): ClientPlan {
  const put = (): Operation => ({ afterMs: random.below(600), kind: 'put', key: 'a' });
  return { operations: Array.from({ length: Math.ceil(horizonMs / 300) }, put) };
}
