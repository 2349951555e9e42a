import type { SeededRandom } from '#core/base/random.ts';

export function pick<const T>(random: SeededRandom, choices: readonly T[]): T {
  return choices[random.below(choices.length)] as T;
}
