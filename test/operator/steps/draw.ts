import type { World } from '../world.ts';
import type { Steps } from './step.ts';

const FOLLOW_UP_CHANCE = 0.65;

/** Takes `wanted` if that step is possible. */
export function drawStep(world: World, steps: Steps, previous: string, wanted: string | undefined): string {
  const weightOf = (name: string): number => Number(steps[name]!.weight(world));
  const followUps = world.chance(FOLLOW_UP_CHANCE) ? (steps[previous]?.leadsTo ?? []) : [];
  for (const names of [wanted === undefined ? [] : [wanted], followUps]) {
    const possible = names.filter((name) => weightOf(name) > 0);
    if (possible.length > 0) return world.pick(possible);
  }
  const names = Object.keys(steps);
  let rest = world.random.fraction() * names.reduce((sum, name) => sum + weightOf(name), 0);
  return names.find((name) => (rest -= weightOf(name)) < 0)!;
}
