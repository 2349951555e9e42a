import type { World } from '../world.ts';
import { ACCIDENTS } from './accidents.ts';
import { MEMBERSHIP } from './membership.ts';
import { RECOVERIES } from './recoveries.ts';
import type { Steps } from './step.ts';
import { UPKEEP } from './upkeep.ts';

const FOLLOW_UP_CHANCE = 0.65;

export const STEPS: Steps = { ...ACCIDENTS, ...MEMBERSHIP, ...RECOVERIES, ...UPKEEP };

/** Takes `wanted` if that step is possible. */
export function drawStep(world: World, previous: string, wanted: string | undefined): string {
  const weightOf = (name: string): number => Number(STEPS[name]!.weight(world));
  const followUps = world.chance(FOLLOW_UP_CHANCE) ? (STEPS[previous]?.leadsTo ?? []) : [];
  for (const names of [wanted === undefined ? [] : [wanted], followUps]) {
    const possible = names.filter((name) => weightOf(name) > 0);
    if (possible.length > 0) return world.pick(possible);
  }
  const names = Object.keys(STEPS);
  let rest = world.random.fraction() * names.reduce((sum, name) => sum + weightOf(name), 0);
  return names.find((name) => (rest -= weightOf(name)) < 0)!;
}
