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
