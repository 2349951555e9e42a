/** Planted bugs in the history of the events that slow watchers have missed. */
import type { SourceMutation } from './source-mutations.ts';

export const WATCH_MUTATIONS: readonly SourceMutation[] = [
  {
    name: 'a watcher skips revisions that the index of missed events lacks',
    edits: [
      {
        file: 'src/core/watch/missed-events.ts',
        before: 'this.#blocks.findLast(({ firstRev }) => firstRev <= fromRev)',
        after: 'this.#blocks.find(({ nextRev }) => nextRev > fromRev)',
      },
    ],
  },
  {
    name: 'a watcher that resumes from the index of missed events skips its first revision',
    edits: [
      {
        file: 'src/core/watch/missed-history.ts',
        before: 'event.main < (firstRevs',
        after: 'event.main <= (firstRevs',
      },
    ],
  },
];
