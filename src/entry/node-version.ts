/** The oldest Node that quorate runs on. `engines` in package.json states the same. */
const MAJOR_MIN = 26;

/** Returns what `version` lacks, or undefined if it is supported. */
export function nodeVersionProblem(version: string): string | undefined {
  return Number.parseInt(version, 10) < MAJOR_MIN ? `needs Node ${MAJOR_MIN} or newer; this is v${version}` : undefined;
}
