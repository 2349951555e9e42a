/** fast-check with a fixed seed, so that a run can be repeated. The release check draws new seeds. */
import { configureGlobal } from 'fast-check';
import { campaignSeed } from './test-length.ts';

configureGlobal({ seed: campaignSeed('fast-check', 1) });

export * from 'fast-check';
