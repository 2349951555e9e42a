/** Reads and writes found-by.json, which maps each planted bug to a plan that finds it. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { generate } from './generator.ts';
import { readPlan, REGRESSIONS } from './plan-file.ts';
import type { Plan } from './plan.ts';

const FOUND_BY = join(import.meta.dirname, 'found-by.json');

/** A seed's plan, shrunk to the faults and clients at these positions. */
export interface ShrunkenSeed {
  readonly seed: number;
  readonly faults: readonly number[];
  readonly clients: readonly number[];
}

/** A number is a seed, and a string is a file in REGRESSIONS. */
export type PlanSource = number | string | ShrunkenSeed;

export function planOf(source: PlanSource): Plan {
  if (typeof source === 'number') return generate(source);
  if (typeof source === 'string') return readPlan(join(REGRESSIONS, source)).plan;
  const plan = generate(source.seed);
  return {
    ...plan,
    faults: plan.faults.filter((_, at) => source.faults.includes(at)),
    clients: plan.clients.filter((_, at) => source.clients.includes(at)),
  };
}

export function foundBy(): Record<string, PlanSource> {
  return JSON.parse(readFileSync(FOUND_BY, 'utf8')) as Record<string, PlanSource>;
}

export async function recordFoundBy(name: string, source: PlanSource): Promise<void> {
  const { format, resolveConfig } = await import('prettier');
  const options = { ...(await resolveConfig(FOUND_BY)), filepath: FOUND_BY };
  writeFileSync(FOUND_BY, await format(JSON.stringify({ ...foundBy(), [name]: source }), options));
}
