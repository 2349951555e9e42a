/** The results of all runs in one folder. A run is saved only with its comparison of the hashes, which also follows Ctrl-C. */
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { UsageError } from './options.ts';

export type Outcome = 'passed' | 'failed' | 'skipped';

/** Results of different set-ups must not be mixed. */
export interface SetUp {
  readonly target: string;
  readonly e2eVersion: string;
  readonly hasSubstitutes: boolean;
  /** 0: never. */
  readonly killEverySeconds: number;
}

export interface Run {
  /** The ID of the members' image. */
  readonly image: string;
  kills: number;
  /** The evidence that the members' hashes were equal at the end. Absent unless they were. */
  equalHashes?: string;
  /** What went wrong outside the tests. */
  readonly problems: string[];
}

export class Results {
  readonly #file: string;
  readonly #saved: { readonly setUp: SetUp; readonly runs: Run[]; readonly tests: Record<string, Outcome> };

  constructor(dir: string, setUp: SetUp, resumes: boolean) {
    this.#file = join(dir, 'results.json');
    this.#saved = { setUp, runs: [], tests: {} };
    mkdirSync(dir, { recursive: true });
    if (!existsSync(this.#file)) return;
    if (!resumes) throw new UsageError(`${dir} has results: add --resume, or give another --out`);
    Object.assign(this.#saved, JSON.parse(readFileSync(this.#file, 'utf8')));
    if (!isDeepStrictEqual(this.#saved.setUp, setUp))
      throw new UsageError(`${dir} has the results of another set-up: ${JSON.stringify(this.#saved.setUp)}`);
  }

  get runs(): Run[] {
    return this.#saved.runs;
  }

  outcomeOf(name: string): Outcome | undefined {
    return this.#saved.tests[name];
  }

  add(name: string, outcome: Outcome): void {
    this.#saved.tests[name] = outcome;
  }

  save(): void {
    writeFileSync(`${this.#file}.new`, `${JSON.stringify(this.#saved, undefined, 2)}\n`);
    renameSync(`${this.#file}.new`, this.#file);
  }

  summary(names: readonly string[]): { lines: string[]; hasPassed: boolean } {
    const { setUp, runs } = this.#saved;
    const having = (outcome: Outcome | undefined): string[] => names.filter((name) => this.outcomeOf(name) === outcome);
    const [passed, missing] = [having('passed').length, having(undefined).length];
    const lines = [
      ...(['failed', 'skipped'] as const).flatMap((outcome) => having(outcome).map((name) => `${outcome}: ${name}`)),
      ...runs.map(
        ({ image, kills, equalHashes = 'no equal hashes were observed', problems }, at) =>
          `run ${at + 1}: ${[`image ${image}`, `${kills} kills`, equalHashes, ...problems].join('; ')}`,
      ),
      `${passed} of ${names.length} conformance tests of Kubernetes ${setUp.e2eVersion} passed on ${setUp.target}.`,
      ...(missing > 0 ? [`${missing} have not run: continue with --resume.`] : []),
      `${setUp.hasSubstitutes ? "The tests' images were substitutes. " : ''}This is no certification.`,
    ];
    const isSound = runs.every(({ equalHashes, problems }) => equalHashes !== undefined && problems.length === 0);
    return { lines, hasPassed: passed === names.length && isSound };
  }
}
