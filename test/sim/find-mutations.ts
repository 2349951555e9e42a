/**
 * Refreshes found-by.json. Any change to the server shifts the timing of a run, so a plan is judged by the number of
 * schedules under which it finds its planted bug.
 */
import { foundBy, planOf, type PlanSource, recordFoundBy, type ShrunkenSeed } from './found-by.ts';
import { ALL_MUTATIONS, MutantRunner } from './mutant-runner.ts';
import { withFewer } from './shrink.ts';

/** A plan is stable if it finds the bug STABLE_HITS times before it has missed it MISSES_MAX times. */
const STABLE_HITS = 3;
const MISSES_MAX = 4;

interface Rated {
  readonly source: PlanSource;
  readonly hits: number;
}

/**
 * Replaces the unstable plans of the bugs whose name contains `only`. It searches up to `runs` seeds for each. Returns
 * the number of bugs not found.
 */
export async function findMutations(from: number, runs: number, only: string): Promise<number> {
  const runner = new MutantRunner();
  let missed = 0;
  try {
    for (const { name } of ALL_MUTATIONS.filter((mutation) => mutation.name.includes(only))) {
      const { source, hits } = await new Search(runner, name).best(foundBy()[name] ?? from, from, runs);
      const detection = await runner.detect(name, planOf(source));
      if (detection === undefined) {
        missed++;
        console.log(`${name}: NOT FOUND in ${runs} runs`);
        continue;
      }
      await recordFoundBy(name, source);
      const stability = hits === STABLE_HITS ? 'stable' : `UNSTABLE (${hits} of ${hits + MISSES_MAX} schedules)`;
      console.log(`${name}: ${stability}, found by ${JSON.stringify(source)}: ${brief(detection.violation)}`);
    }
  } finally {
    runner.close();
  }
  return missed;
}

class Search {
  readonly #runner: MutantRunner;
  readonly #name: string;

  constructor(runner: MutantRunner, name: string) {
    this.#runner = runner;
    this.#name = name;
  }

  async best(stored: PlanSource, from: number, runs: number): Promise<Rated> {
    let best = await this.#stabilize(stored);
    for (let seed = from; seed < from + runs && best.hits < STABLE_HITS; seed++) {
      if (seed === stored || (await this.#runner.run(this.#name, planOf(seed))) === undefined) continue;
      const candidate = await this.#stabilize(seed);
      if (candidate.hits > best.hits) best = candidate;
    }
    return best;
  }

  /** Shrinks an unstable seed, because the faults and clients that the bug does not need often hide it. */
  async #stabilize(source: PlanSource): Promise<Rated> {
    const rated = await this.#rate(source);
    if (typeof source !== 'number' || rated.hits === STABLE_HITS || rated.hits === 0) return rated;
    const shrunken = await this.#rate(await this.#shrink(source));
    return shrunken.hits > rated.hits ? shrunken : rated;
  }

  async #shrink(seed: number): Promise<ShrunkenSeed> {
    const plan = planOf(seed);
    const finds = async (source: ShrunkenSeed): Promise<boolean> =>
      (await this.#runner.run(this.#name, planOf(source))) !== undefined;
    const all: ShrunkenSeed = { seed, faults: [...plan.faults.keys()], clients: [...plan.clients.keys()] };
    const fewer = await withFewer(all.faults, (faults) => ({ ...all, faults }), all, finds);
    return withFewer(fewer.clients, (clients) => ({ ...fewer, clients }), fewer, finds);
  }

  async #rate(source: PlanSource): Promise<Rated> {
    const plan = planOf(source);
    let hits = 0;
    for (let schedule = 0; hits < STABLE_HITS && schedule - hits < MISSES_MAX; schedule++) {
      if ((await this.#runner.run(this.#name, { ...plan, schedule })) !== undefined) hits++;
    }
    return { source, hits };
  }
}

function brief(message: string): string {
  return (message.split('\n')[0] ?? '').slice(0, 140);
}
