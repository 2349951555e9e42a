/** Makes writes span several slices in the simulator, and injects faults in the middle of them. */
import { SeededRandom } from '#core/base/random.ts';
import type { Fault, Knobs, Operation, Plan } from './plan.ts';

/**
 * In most runs, a write of a few keys takes as many slices as one of thousands. Derived from the seed without a random
 * draw, so that existing seeds keep their plans.
 */
export function largeWritesOf(seed: number): Pick<Knobs, 'largeWrites'> {
  if (seed % 4 === 0) return {};
  return {
    largeWrites: { keysMax: seed % 3, units: 1 + (seed % 5), pauseMs: [0.1, 2, 8][(seed % 7) % 3] as number },
  };
}

/**
 * Adds to every fourth plan a client that writes and deletes many keys, a client that reads entire databases meanwhile,
 * and member failures.
 */
export function amidLargeWrites(plan: Plan): Plan {
  const { seed, knobs } = plan;
  if (knobs.largeWrites === undefined || seed % 4 !== 1) return plan;
  const random = new SeededRandom(seed);
  const writes: Operation[] = [];
  const looks: Operation[] = [];
  const faults: Fault[] = [];
  for (let atMs = 0; atMs < knobs.horizonMs; atMs += 400) {
    const from = 100 + random.below(20);
    writes.push({ afterMs: 50, kind: 'fill', from, count: 5 + random.below(10) });
    writes.push({ afterMs: 5, kind: 'delete', key: 'f01', end: 'f02', prevKv: random.below(2) === 0 });
    writes.push({ afterMs: 5, kind: 'grant', slot: 0, ttl: 60 });
    for (const key of ['l0', 'l1', 'l2']) writes.push({ afterMs: 1, kind: 'put', key, slot: 0 });
    writes.push({ afterMs: 20, kind: 'revoke', slot: 0 });
    for (const kind of ['snapshot', 'hash', 'status'] as const) looks.push({ afterMs: random.below(120), kind });
    const kind = (['stop', 'stop', 'stop', 'kill', 'powerLoss'] as const)[random.below(7)];
    if (kind !== undefined)
      faults.push({ atMs: atMs + random.below(400), kind, downMs: 1 + random.below(300), node: random.below(3) });
  }
  return {
    ...plan,
    knobs: { ...knobs, largeWrites: { ...knobs.largeWrites, units: 1, pauseMs: 5 + random.below(8) } },
    clients: [...plan.clients, { operations: writes }, { operations: looks }],
    faults: [...plan.faults, ...faults].sort((a, b) => a.atMs - b.atMs),
  };
}
