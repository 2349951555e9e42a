/** fast-check with a fixed seed, so that a run can be repeated. The release check draws new seeds. */
import { configureGlobal } from 'fast-check';
import { IS_FULL_LENGTH } from './test-length.ts';

if (!IS_FULL_LENGTH) configureGlobal({ seed: Number(process.env['SEED'] ?? 1) });

export * from 'fast-check';
