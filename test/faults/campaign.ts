/**
 * Runs seeded rounds of one fault type against real processes.
 *
 * The campaign owns what all types share: the bundle, the seed, parallel jobs, progress, and a directory per round,
 * which is kept if the round fails. A fault type owns its members, its load and its checks.
 */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { SeededRandom } from '#core/base/random.ts';
import { withBundle } from '../support/quorate-process.ts';
import { runRounds } from '../support/rounds.ts';

export interface Round {
  /** The campaign's seed. With `number`, it fixes the faults, but not the timing of the processes. */
  readonly seed: number;
  readonly number: number;
  readonly random: SeededRandom;
  /** For logs and other evidence. */
  readonly directory: string;
  /** Adds a line to the round's timeline. */
  readonly note: (what: string) => void;
}

export interface FaultType {
  /** Each round continues on the data of the one before, so rounds cannot overlap or follow a failure. */
  readonly isSequential?: boolean;
  /** Ends the campaign before its last round. */
  readonly isDone?: boolean;
  /** `directory` is for files that all rounds share. */
  prepare?(directory: string): Promise<void>;
  /** Resolves to a description of the round. Rejects if a check fails. */
  run(round: Round): Promise<string>;
  summary?(): string;
  close?(): Promise<void>;
}

export interface CampaignOptions {
  readonly seed: number;
  readonly rounds: number;
  readonly firstRound?: number;
  /** Rounds that run at the same time. */
  readonly jobs?: number;
  /** Continues after a failed round. */
  readonly keepGoing?: boolean;
  /** Prints the timelines, and keeps all logs. */
  readonly verbose?: boolean;
  readonly print?: (line: string) => void;
}

const FAILURE_CHARS_MAX = 6000;

/** Resolves to a description of each failed round. */
export function runCampaign(type: FaultType, options: CampaignOptions): Promise<string[]> {
  const { rounds, firstRound = 1, jobs = 1, keepGoing = false, verbose = false } = options;
  if (type.isSequential === true && (jobs > 1 || keepGoing))
    throw new Error('the rounds of this fault type share their data: omit --jobs and --keep-going');
  const root = mkdtempSync(join(tmpdir(), 'quorate-faults-'));
  const failures: string[] = [];
  const isDone = (): boolean => type.isDone === true;
  return withBundle(async () => {
    try {
      await type.prepare?.(root);
      await runRounds({ first: firstRound, count: rounds, jobs, keepGoing, isDone }, async (number) => {
        const failure = await runRound(type, number, root, options);
        if (failure !== undefined) failures.push(failure);
        return failure === undefined;
      });
      return failures;
    } finally {
      await type.close?.();
      if (failures.length === 0 && !verbose) rmSync(root, { recursive: true });
    }
  });
}

async function runRound(
  type: FaultType,
  number: number,
  root: string,
  { seed, verbose = false, print }: CampaignOptions,
): Promise<string | undefined> {
  const directory = join(root, `round-${number}`);
  mkdirSync(directory);
  const startMs = performance.now();
  const elapsed = (): string => `${((performance.now() - startMs) / 1000).toFixed(1)} s`;
  const timeline: string[] = [];
  const note = (what: string): void => {
    timeline.push(`  ${elapsed()}: ${what}`);
    if (verbose) print?.(`  round ${number}, ${elapsed()}: ${what}`);
  };
  try {
    const result = await type.run({ seed, number, random: new SeededRandom(seed * 100_003 + number), directory, note });
    print?.(`round ${number} (${elapsed()}): ${result}`);
    if (verbose) print?.(`  logs: ${directory}`);
    else rmSync(directory, { recursive: true });
    return undefined;
  } catch (error) {
    const cause = inspect(error);
    writeFileSync(join(directory, 'failure.txt'), [cause, ...timeline].join('\n'));
    const headline = `round ${number} of seed ${seed} FAILED: ${cause.slice(0, FAILURE_CHARS_MAX)}`;
    const failure = [headline, ...timeline, `  logs: ${directory}`].join('\n');
    print?.(failure);
    return failure;
  }
}
