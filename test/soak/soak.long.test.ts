/** Runs only with SOAK_MINUTES, as in the release check. */
import { expect, test, vi } from 'vitest';
import { lacks, LINUX, need, optional } from '../support/needs.ts';
import { LEAKS, type Leak } from './cluster.ts';
import { failuresOf, report } from './report.ts';
import { MINUTES_MIN, RATE, soak, type SoakResult } from './soak.ts';
import { campaignSeed } from '../support/test-length.ts';

const MINUTES = process.env['SOAK_MINUTES'];
const WANTED = optional(need('SOAK_MINUTES, for the soak', () => MINUTES !== undefined));

// A soak ends by itself, and each of its waits has a timeout.
vi.setConfig({ testTimeout: 0 });

async function run(minutes: number, leaks: readonly Leak[]): Promise<SoakResult> {
  const result = await soak({ minutes, rate: RATE, seed: campaignSeed('soak'), leaks, log: console.log });
  console.log(report(result));
  return result;
}

test.skipIf(lacks(WANTED, LINUX))('a short soak finds each planted leak, and only where it is', async () => {
  expect(failuresOf(await run(MINUTES_MIN, Object.keys(LEAKS) as Leak[]))).toEqual([
    'growth in m1: heap',
    'growth in m2: buffers',
    'growth in m2: memory',
    'growth in m3: descriptors',
    'growth in m3: files',
    'growth in m3: database',
    'growth in cluster: backup size',
    'growth in cluster: backup objects',
    'a log of the second half lacks "removed old parts of the backup"',
  ]);
});

test.skipIf(lacks(WANTED, LINUX))('nothing grows in the second half of a soak', async () => {
  expect(failuresOf(await run(Number(MINUTES), []))).toEqual([]);
});
