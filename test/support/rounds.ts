/** What the campaigns share: running numbered rounds, and their command lines. */

export interface Rounds {
  /** The number of the first round. Most campaigns take each round's number as its seed. */
  readonly first: number;
  readonly count: number;
  /** Rounds that run at the same time. */
  readonly jobs?: number;
  /** Whether a round may still start after one has failed. */
  readonly keepGoing?: boolean;
  readonly isDone?: () => boolean;
}

/** `run` resolves to whether the round has passed. Resolves to the numbers of those that have failed. */
export async function runRounds(rounds: Rounds, run: (number: number) => Promise<boolean>): Promise<number[]> {
  const { first, count, jobs = 1, keepGoing = true, isDone } = rounds;
  const failed: number[] = [];
  let next = first;
  const job = async (): Promise<void> => {
    while (next < first + count && isDone?.() !== true && (keepGoing || failed.length === 0)) {
      const number = next++;
      if (!(await run(number))) failed.push(number);
    }
  };
  await Promise.all(Array.from({ length: jobs }, job));
  return failed;
}

export function refuse(problem: string): never {
  console.error(problem);
  process.exit(2);
}

export function positive(flag: string, text: string): number {
  const value = Number(text);
  return Number.isSafeInteger(value) && value > 0 ? value : refuse(`--${flag} must be a positive integer`);
}

export function oneOf<T extends string>(flag: string, text: string, known: readonly T[]): T {
  return known.find((each) => each === text) ?? refuse(`--${flag}: ${text} is not one of ${known.join(', ')}`);
}

/** The handlers of `exit` kill the members, but a signal would skip them. */
export function exitOnSignals(): void {
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));
}

export function exitWithVerdict(noun: string, { first, count }: Rounds, failedSeeds: readonly number[]): never {
  console.log(`${count - failedSeeds.length} of ${count} ${noun} passed, from seed ${first}`);
  if (failedSeeds.length > 0) console.log(`failed seeds: ${failedSeeds.join(' ')}`);
  process.exit(failedSeeds.length > 0 ? 1 : 0);
}
