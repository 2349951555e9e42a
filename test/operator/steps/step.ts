import type { World } from '../world.ts';

export interface Step {
  /** How likely the step is now. false if it is impossible. */
  weight(world: World): number | false;
  /** Resolves to the outcome for the summary. */
  run(world: World): Promise<string>;
  /** The steps that this one makes interesting. One of them usually comes next. */
  readonly leadsTo?: readonly string[];
}

export type Steps = Readonly<Record<string, Step>>;
