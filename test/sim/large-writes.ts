/** What makes writes take long in the simulator, and what happens in the middle of them. */
import { SeededRandom } from '#core/base/random.ts';
import type { Fault, Knobs, Operation, Plan } from './plan.ts';

/** Of most runs: a write of a few keys takes as long as one of thousands. Not drawn, so that older seeds stay what they were. */
export function largeWritesOf(seed: number): Pick<Knobs, 'largeWrites'> {
  if (seed % 4 === 0) return {};
  return {
    largeWrites: { keysMax: seed % 3, units: 1 + (seed % 5), pauseMs: [0.1, 2, 8][(seed % 7) % 3] as number },
  };
}

/** Into every fourth plan: a client that writes and deletes much, one that looks at whole databases meanwhile, and members that end. */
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
