/** The tenant campaign. README.md describes it and its options. */
import { randomInt } from 'node:crypto';
import { parseArgs } from 'node:util';
import { withBundle } from '../support/quorate-process.ts';
import { exitOnSignals, exitWithVerdict, oneOf, positive, runRounds } from '../support/rounds.ts';
import { planRound, planText, SETTINGS } from './plan.ts';
import { runRound } from './round.ts';

const { values } = parseArgs({
  options: {
    seed: { type: 'string', default: String(randomInt(1, 1e9)) },
    rounds: { type: 'string', default: '7' },
    setting: { type: 'string' },
  },
});
const rounds = { first: positive('seed', values.seed), count: positive('rounds', values.rounds) };
const setting = values.setting === undefined ? undefined : oneOf('setting', values.setting, SETTINGS);

async function play(seed: number): Promise<boolean> {
  const plan = planRound(seed, setting);
  const startMs = performance.now();
  const violation = await runRound(plan);
  const round = `${planText(plan)} (${Math.round((performance.now() - startMs) / 1000)} s)`;
  console.log(violation === undefined ? `passed  ${round}` : `FAILED  ${round}: ${violation}`);
  return violation === undefined;
}

exitOnSignals();
exitWithVerdict('rounds', rounds, await withBundle(() => runRounds(rounds, play)));
