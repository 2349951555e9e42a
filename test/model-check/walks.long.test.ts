import { expect, test } from 'vitest';
import { modelCheck } from './child.ts';
import { campaignSeed } from '../support/test-length.ts';

const MINUTES = process.env['WALK_MINUTES'];
const TIMEOUT = { timeout: (Number(MINUTES ?? 0) + 15) * 60_000 };

test('random walks find no violation', TIMEOUT, async () => {
  const from = campaignSeed('random walks', 1);
  const { hasFailed, output } = await modelCheck(
    TIMEOUT,
    `--from=${from}`,
    MINUTES === undefined ? '--walks=500' : `--minutes=${MINUTES}`,
  );
  expect(output).toMatch(new RegExp(String.raw`^\d+ walks from seed ${from}: 0 violations;.* serves \d+`));
  expect(hasFailed).toBe(false);
});

test('a learner waits if the sole voter has given up the log that promoted it', TIMEOUT, async () => {
  const { output } = await modelCheck(TIMEOUT, '--walks=1', '--from=121511');
  expect(output).toContain('healed: lost logs 1;');
});

test('the voter with the longest log learns of a committed change from a vote request', TIMEOUT, async () => {
  const { output } = await modelCheck(TIMEOUT, '--walks=1', '--from=503604');
  expect(output).toContain('healed: serves 1;');
});

test('a removed member stays while a new leader does not know that the removal is committed', TIMEOUT, async () => {
  const { output } = await modelCheck(TIMEOUT, '--walks=1', '--from=211173275');
  expect(output).toContain('healed: serves 1;');
});

test.each([
  ['acknowledges-while-rejoining', /different entries|incomplete leader/],
  ['never-counts-an-abstention', /no progress/],
])('random walks find the planted bug %s', TIMEOUT, async (name, violation) => {
  const { hasFailed, output } = await modelCheck(TIMEOUT, '--bug', name, '--walks=20000');
  expect(output).toMatch(violation);
  expect(hasFailed).toBe(true);
});
