/** One planted bug for each way to expose half of a large write, or to lose part of it. */
import type { SourceMutation } from './source-mutations.ts';

export const LARGE_WRITE_MUTATIONS: readonly SourceMutation[] = [
  {
    name: 'readers see a large write before it is complete',
    edits: [
      {
        file: 'src/core/mvcc/write-buffer.ts',
        before: 'return new Stage((above) => this.#pin(above));',
        after: `const stage = new Stage((above) => this.#pin(above));
    this.#reader = new LayeredReader([...stage.layers, ...this.#reader.layers], this.#base.view, this.#base.cursors);
    return stage;`,
      },
    ],
  },
  {
    name: 'a flush stores half of a large write',
    edits: [
      {
        file: 'src/core/mvcc/write-buffer.ts',
        before: 'return new Stage((above) => this.#pin(above));',
        after: `const stage = new Stage((above) => this.#pin(above));
    this.#frozen.unshift(...stage.layers);
    return stage;`,
      },
    ],
  },
  {
    name: 'snapshots and long reads see half of a large write',
    edits: [
      {
        file: 'src/core/mvcc/write-buffer.ts',
        before: 'return new Stage((above) => this.#pin(above));',
        after: `const stage = new Stage((above) => this.#pin(above));
    (this as any).half = stage.layers;
    return stage;`,
      },
      {
        file: 'src/core/mvcc/write-buffer.ts',
        before: 'return this.#pin([]);',
        after: 'return this.#pin((this as any).half ?? []);',
      },
      {
        file: 'src/core/mvcc/write-buffer.ts',
        before: '    stage.close();\n',
        after: '    stage.close();\n    (this as any).half = [];\n',
      },
    ],
  },
  {
    name: 'a large write counts as applied when it has only begun',
    edits: [
      {
        file: 'src/server/state/apply-loop.ts',
        before: 'if (this.#large === undefined) this.#applied(entry);',
        after: 'this.#applied(entry);',
      },
    ],
  },
  {
    name: 'a large write is visible before it counts as applied',
    edits: [
      {
        file: 'src/core/apply/applier.ts',
        before: '      txn.publish();\n',
        after: '      txn.publish();\n      yield Infinity;\n',
      },
    ],
  },
  {
    name: 'a lease is removed before its many keys are deleted',
    edits: [
      {
        file: 'src/core/apply/applier.ts',
        before: 'return { run: (txn) => revokeWork(txn, ID), onPublish: () => lessor.end(ID) };',
        after: 'lessor.end(ID);\n        return { run: (txn) => revokeWork(txn, ID) };',
      },
    ],
  },
  {
    name: 'key counts include the deletions of a large write that is still incomplete',
    edits: [
      {
        file: 'src/core/mvcc/store.ts',
        before: 'const counts = this.#counts.fork();',
        after: 'const counts = this.#counts.fork();\n    this.#counts = counts;',
      },
    ],
  },
  {
    name: 'a member that stops in the middle of a large write keeps half of it',
    edits: [
      {
        file: 'src/core/mvcc/store.ts',
        before: '        stage.close();\n',
        after: '        this.buffer.publish(stage);\n',
      },
    ],
  },
  {
    name: 'watchers get only the beginning of a large revision',
    edits: [
      {
        file: 'src/core/watch/large-round.ts',
        before: 'this.#nextSub = events[at]?.sub ?? nextSub;',
        after: 'this.#nextSub = undefined;',
      },
    ],
  },
  {
    name: 'a large revision is delivered to watchers twice',
    edits: [
      {
        file: 'src/core/watch/large-round.ts',
        before: 'watcher.nextRev = this.#revision + 1;',
        after: 'watcher.nextRev = this.#revision + (this.#revision % 5 === 0 ? 0 : 1);',
      },
    ],
  },
];
