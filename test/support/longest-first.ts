import { BaseSequencer, type TestSpecification } from 'vitest/node';

/** Small files that run for minutes. vitest estimates a file's duration from its size. */
const CAMPAIGN = /\/test\/(doctor|faults|model-check|sim)\/.*\.long\.test\.ts$/;

/** Starts the campaigns first, so that no core idles at the end. */
export class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = ({ moduleId }: TestSpecification): number => (CAMPAIGN.test(moduleId) ? 0 : 1);
    return (await super.sort(files)).toSorted((a, b) => rank(a) - rank(b));
  }
}
