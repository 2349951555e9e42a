/** One round of the memory campaign: a plan's trial on this build, and on the controls if the verdict needs them. */
import { loadavg } from 'node:os';
import { join } from 'node:path';
import { quorateCommand } from '../../support/quorate-process.ts';
import { etcdCommand, etcdIsAtLeast, etcdVersion } from '../../support/real-etcd.ts';
import { PREVIOUS, releasedQuorate } from '../../support/released-quorate.ts';
import type { Command } from '../../support/server-process.ts';
import type { FaultType, Round } from '../campaign.ts';
import { type Direction, type Plan, planOf } from './plan.ts';
import { HAPROXY } from './routes.ts';
import { FillError, withStage } from './stage.ts';
import { Trial, type TrialOptions, type TrialOutcome } from './trial.ts';
import { type Control, type Expectation, judge } from './verdict.ts';

export interface MemoryOptions extends Direction {
  readonly loadMs: number;
  readonly expected: Expectation;
}

export class MemoryFaults implements FaultType {
  readonly #options: MemoryOptions;
  readonly #controls = new Map<string, Command>();
  #served = 0;
  #excused = 0;

  constructor(options: MemoryOptions) {
    this.#options = options;
  }

  async prepare(): Promise<void> {
    const { only, expected } = this.#options;
    const missing = only === undefined || only.includes('proxy') ? HAPROXY() : undefined;
    if (missing !== undefined) throw new Error(`the memory campaign ${missing}`);
    if (expected !== 'parity') return;
    if (!etcdIsAtLeast('3.7'))
      throw new Error(`etcd ${etcdVersion()} is too old as a control: set ETCD_BIN_DIR to a folder with etcd 3.7`);
    this.#controls.set(`etcd-${etcdVersion()}`, etcdCommand());
    this.#controls.set(`quorate-${PREVIOUS}`, await releasedQuorate(PREVIOUS));
  }

  async run(round: Round): Promise<string> {
    const { expected } = this.#options;
    const plan = planOf(round, this.#options);
    const title = `${plan.members} × ${plan.memoryMib} MiB, ${[...plan.loads, ...plan.conditions].join(', ')}`;
    round.note(title);
    const tryBuild = (logDir: string): Promise<TrialOutcome> =>
      this.#try(plan, quorateCommand(), logDir, { isControl: false, note: round.note });
    const outcome = await tryBuild(round.directory);
    const headline = `${title}: ${outcome.figures}; load average ${loadavg()[0]?.toFixed(1)}`;
    const controls = [...this.#controls]
      // The library that slows a disk has no effect on etcd.
      .filter(([, { kind }]) => kind !== 'etcd' || !plan.conditions.includes('slow-disk'))
      .map(([name, command]) => this.#controlOf(round, plan, name, command, outcome));
    let repeats = 0;
    const repeat = (): Promise<TrialOutcome> => tryBuild(join(round.directory, `repeat-${++repeats}`));
    const { result, reasons } = await judge(outcome, expected, controls, repeat);
    const report = [headline, ...reasons].join('\n    ');
    if (result === 'failed') throw new Error(report);
    if (result === 'served') this.#served++;
    if (result === 'excused') this.#excused++;
    return report;
  }

  summary(): string {
    return `rounds with every call served and no slow probe: ${this.#served}; excused by further trials: ${this.#excused}`;
  }

  #controlOf(round: Round, plan: Plan, name: string, command: Command, { counts: goals }: TrialOutcome): Control {
    const note = (what: string): void => round.note(`${name}: ${what}`);
    const run: Control['run'] = async (isExcuse) => {
      try {
        return await this.#try(plan, command, join(round.directory, name), { isControl: true, isExcuse, goals, note });
      } catch (error) {
        // A control that cannot start excuses nothing.
        if (!(error instanceof FillError)) throw error;
        return { failures: [error.message], violations: [], unserved: [], probes: new Map(), figures: '' };
      }
    };
    return { name, run };
  }

  #try(plan: Plan, command: Command, logDir: string, options: Omit<TrialOptions, 'loadMs'>): Promise<TrialOutcome> {
    const { loadMs } = this.#options;
    return withStage(plan, command, logDir, (stage) => new Trial(plan, stage, { ...options, loadMs }).run());
  }
}
