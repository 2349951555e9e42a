/** Derives the faults of each round from the seed. */
import { SeededRandom } from '#core/base/random.ts';
import type { Fault } from './faults/fault.ts';

export interface Step {
  readonly fault: string;
  /** A second fault that is injected at the same time. */
  readonly alongside: string | undefined;
  readonly seed: number;
  readonly forMs: number;
  /** The pause after the fault. */
  readonly restMs: number;
}

export interface RoundPlan {
  readonly seed: number;
  readonly round: number;
  readonly steps: readonly Step[];
  /** Whether a client compacts continuously. */
  readonly compacts: boolean;
}

const STEPS = 3;
const ALONGSIDE_PERCENT = 35;

/** Rounds draw from `faults` without replacement, so that each fault occurs before any repeats. */
export function planRound(seed: number, round: number, faults: readonly Fault[], steps = STEPS): RoundPlan {
  const pack = new FaultDeck(seed, faults);
  for (let dealt = 0; dealt < (round - 1) * steps; dealt++) pack.next();
  const random = new SeededRandom(seed * 100_003 + round);
  const links = faults.filter(({ takesMembers }) => !takesMembers);
  return {
    seed,
    round,
    compacts: round % 2 === 0,
    steps: Array.from({ length: steps }, (): Step => {
      const fault = pack.next();
      const other = links[random.below(Math.max(1, links.length))];
      const isDouble = random.below(100) < ALONGSIDE_PERCENT && faults.length > 1 && other !== fault;
      const forMs = (1200 + random.below(2400)) * (fault.lasts ?? 1);
      return {
        fault: fault.name,
        alongside: isDouble ? other?.name : undefined,
        seed: random.below(2 ** 32),
        forMs,
        restMs: 300 + random.below(1200),
      };
    }),
  };
}

class FaultDeck {
  readonly #random: SeededRandom;
  readonly #faults: readonly Fault[];
  #rest: Fault[] = [];

  constructor(seed: number, faults: readonly Fault[]) {
    if (faults.length === 0) throw new Error('no fault can be injected');
    this.#random = new SeededRandom(seed);
    this.#faults = faults;
  }

  next(): Fault {
    if (this.#rest.length === 0) this.#rest = [...this.#faults];
    const [fault] = this.#rest.splice(this.#random.below(this.#rest.length), 1);
    return fault as Fault;
  }
}
