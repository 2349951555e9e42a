/** The tenant campaign. README.md describes it and its options. */
import { randomInt } from 'node:crypto';
import { parseArgs } from 'node:util';
import { withBundle } from '../support/quorate-process.ts';
import { planRound, planText, SETTINGS } from './plan.ts';
import { runRound } from './round.ts';

const { values } = parseArgs({
  options: {
    seed: { type: 'string', default: String(randomInt(1, 1e9)) },
    rounds: { type: 'string', default: '7' },
    setting: { type: 'string' },
  },
});
const [first, rounds] = [Number(values.seed), Number(values.rounds)];
if (![first, rounds].every((count) => Number.isSafeInteger(count) && count > 0)) {
  throw new Error('--seed and --rounds must be positive integers');
}
const setting = SETTINGS.find((name) => name === values.setting);
if (setting !== values.setting) throw new Error(`--setting must be one of ${SETTINGS.join(', ')}`);

// An exit ends the members too.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));
const failed: number[] = [];
await withBundle(async () => {
  for (let seed = first; seed < first + rounds; seed++) {
    const plan = planRound(seed, setting);
    const startMs = performance.now();
    const violation = await runRound(plan);
    const round = `${planText(plan)} (${Math.round((performance.now() - startMs) / 1000)} s)`;
    console.log(violation === undefined ? `passed  ${round}` : `FAILED  ${round}: ${violation}`);
    if (violation !== undefined) failed.push(seed);
  }
});
console.log(`${rounds - failed.length} of ${rounds} rounds passed, from seed ${first}`);
if (failed.length > 0) console.log(`failed seeds: ${failed.join(' ')}`);
process.exit(failed.length > 0 ? 1 : 0);
