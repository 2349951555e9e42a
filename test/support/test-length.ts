import { randomInt } from 'node:crypto';

/** The release check sets TEST_LENGTH=full. Without it, campaigns run only a few rounds. */
export const IS_FULL_LENGTH: boolean = process.env['TEST_LENGTH'] === 'full';

/**
 * A file `*.sweep.test.ts` runs all its cases in the long suite, and one in this many in the short suite. The stride is
 * odd, so that a sample of bits covers every position in a byte.
 */
export const SWEEP_STRIDE: number = process.env['TEST_SWEEPS'] === 'sampled' ? 11 : 1;

/** How many of a sweep's `count` seeds or rounds run. */
export function sampleSize(count: number): number {
  return Math.ceil(count / SWEEP_STRIDE);
}

export function sampleOf<T>(cases: readonly T[]): T[] {
  return cases.filter((_, at) => at % SWEEP_STRIDE === 0);
}

/** New seeds lie above the fixed ones, where the simulator's plans have every kind of fault. */
const NEW_SEEDS = [1e6, 1e9] as const;

/** Returns SEED if it is set. Otherwise it draws and prints a new seed, except that a short run takes `fixed`. */
export function campaignSeed(campaign: string, fixed?: number): number {
  const given = process.env['SEED'] ?? '';
  if (!/^\d{0,10}$/.test(given)) throw new Error(`SEED=${given}: must be an integer of at most 10 digits`);
  if (given !== '') return Number(given);
  if (fixed !== undefined && !IS_FULL_LENGTH) return fixed;
  const seed = randomInt(...NEW_SEEDS);
  // The reporter hides the console output of a test that passes or hangs.
  process.stdout.write(`${campaign}: SEED=${seed}\n`);
  return seed;
}
