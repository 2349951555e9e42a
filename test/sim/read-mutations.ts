/** Planted bugs that serve a stale read, or keep a read's resources. */
import type { SourceMutation } from './source-mutations.ts';

export const READ_MUTATIONS: readonly SourceMutation[] = [
  {
    name: 'a leader confirms a read with the acknowledgements of its earlier term',
    edits: [{ file: 'src/core/raft/read-only.ts', before: '    this.#acknowledged.clear();\n', after: '' }],
  },
  {
    name: 'a read joins a ReadIndex round that is being retried',
    edits: [
      {
        file: 'src/server/raft/read-index-batcher.ts',
        before: '  begin(): void {\n',
        after: `  begin(): void {
    const [oldest] = this.#rounds;
    if (oldest !== undefined && oldest.contexts.length > 1) oldest.readers.push(...this.#waiting.splice(0));
`,
      },
    ],
  },
  {
    name: 'a finished read keeps its revision hold',
    edits: [
      {
        file: 'src/server/state/revision-holds.ts',
        before: 'return () => this.#release(hold);',
        after: 'return () => void (this.#delaying.has(hold) && this.#release(hold));',
      },
    ],
  },
  {
    name: 'a finished read keeps its permit',
    edits: [
      {
        file: 'src/server/callers/memory-pool.ts',
        before: 'for (const permit of this.#built.values()) permit.release();',
        after: '',
      },
    ],
  },
];
