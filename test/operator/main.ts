/** The operator campaign. README.md describes it and its options. */
import { randomInt } from 'node:crypto';
import { parseArgs } from 'node:util';
import { exitOnSignals, exitWithVerdict, oneOf, positive, refuse } from '../support/rounds.ts';
import { NAMESPACES, runCampaign, summaryOf, type Campaign } from './campaign.ts';
import { HOSTS, type HostName } from './hosts.ts';
import { PLANTED_BUGS } from './planted-bugs.ts';

const { values } = parseArgs({
  options: {
    host: { type: 'string', default: 'folder' },
    seed: { type: 'string', default: String(randomInt(1, 1e9)) },
    lives: { type: 'string', default: '4' },
    steps: { type: 'string', default: '12' },
    jobs: { type: 'string', default: '4' },
    first: { type: 'string' },
    kills: { type: 'boolean' },
    bug: { type: 'string' },
    'keep-going': { type: 'boolean', default: false },
    keep: { type: 'boolean', default: false },
  },
});

if (values.bug !== undefined)
  oneOf(
    'bug',
    values.bug,
    PLANTED_BUGS.map(({ name }) => name),
  );
const host = oneOf('host', values.host, Object.keys(HOSTS)) as HostName;
const campaign: Campaign = {
  host,
  seed: positive('seed', values.seed),
  lives: positive('lives', values.lives),
  steps: positive('steps', values.steps),
  jobs: positive('jobs', values.jobs),
  first: values.first?.split(',').map((name) => oneOf('first', name, Object.keys(HOSTS[host].steps))) ?? [],
  bug: PLANTED_BUGS.find(({ name }) => name === values.bug),
  kills: values.kills,
  keepsGoing: values['keep-going'],
  keeps: values.keep ? 'all' : 'failed',
};
const missing = NAMESPACES() ?? HOSTS[host].need?.();
if (missing !== undefined) refuse(`the campaign ${missing}`);
exitOnSignals();
const results = await runCampaign(campaign, console.log);
const failed = results.filter(({ failure }) => failure).map(({ seed }) => seed);
for (const line of summaryOf(results)) console.log(line);
exitWithVerdict('lives', { first: campaign.seed, count: results.length }, failed);
