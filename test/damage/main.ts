/** npm run damage -- [--faults 500] [--seed 1] [--jobs 3] [--server etcd]: see README.md. */
import { parseArgs } from 'node:util';
import { withBundle } from '../support/quorate-process.ts';
import { isFailure, runCampaign, summary } from './campaign.ts';
import type { Outcome } from './round.ts';

const { values } = parseArgs({
  options: {
    faults: { type: 'string', default: '500' },
    seed: { type: 'string', default: '1' },
    jobs: { type: 'string', default: '3' },
    server: { type: 'string', default: 'quorate' },
  },
});
const { server } = values;
if (server !== 'quorate' && server !== 'etcd') throw new Error(`--server ${server}: must be quorate or etcd`);

function print(outcome: Outcome): void {
  const { seed, members, fault, end, tookMs, wrong, lost, log } = outcome;
  const problems = [...wrong, ...lost].slice(0, 3).map((problem) => `; ${problem}`);
  console.log(
    `seed ${seed}, ${members} members: ${fault}: ${end} after ${(tookMs / 1000).toFixed(1)} s${problems.join('')}`,
  );
  if (server === 'quorate' && log !== '') console.log(isFailure(outcome) ? log : log.split('\n').at(-1));
}

const options = {
  server,
  faults: Number(values.faults),
  seed: Number(values.seed),
  jobs: Number(values.jobs),
} as const;
const outcomes = await withBundle(() => runCampaign({ ...options, onOutcome: print }));
console.log(summary(outcomes));
process.exit(server === 'quorate' && outcomes.some(isFailure) ? 1 : 0);
