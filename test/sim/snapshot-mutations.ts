/** Planted bugs in how members catch up from a snapshot. */
import type { SourceMutation } from './source-mutations.ts';

export const SNAPSHOT_MUTATIONS: readonly SourceMutation[] = [
  {
    name: 'the WAL records a snapshot before the snapshot file is committed',
    edits: [
      {
        file: 'src/server/peers/peer-service.ts',
        before: '    stored.commit();\n    if (!(await',
        after: '    if (!(await',
      },
    ],
  },
  {
    name: 'a received snapshot is deleted before its database is installed',
    edits: [
      {
        file: 'src/member/snapshot/install.ts',
        before:
          '    await this.#replace(metadata);\n    await this.#retryReads(() => discardIncoming(files, dir, metadata));\n',
        after: '    discardIncoming(files, dir, metadata);\n    await this.#replace(metadata);\n',
      },
    ],
  },
  {
    name: 'a received database file is renamed instead of linked before its snapshot is committed',
    edits: [
      {
        file: 'src/member/snapshot/incoming-snapshot.ts',
        before: '    files.link(source, target);\n',
        after: '    files.rename(source, target);\n',
      },
    ],
  },
  {
    name: "a database installed from the leader keeps the leader's member identity",
    edits: [
      {
        file: 'src/member/snapshot/incoming-snapshot.ts',
        before: "    batch.delete('meta', MEMBER_IDENTITY);\n",
        after: '',
      },
    ],
  },
  {
    name: 'entries are applied before the snapshot that precedes them is installed',
    edits: [{ file: 'src/core/raft/raft-log.ts', before: '    if (this.#awaitsSnapshot) return 0;\n', after: '' }],
  },
  {
    name: 'replay after a snapshot skips an entry that is no longer in memory',
    edits: [
      {
        file: 'src/member/snapshot/install.ts',
        before: 'const reader = log.read(replayed.index);',
        after: 'const reader = log.read(replayed.index + 1);',
      },
    ],
  },
  {
    name: 'the log that a leader sends from disk omits an entry',
    edits: [
      {
        file: 'src/server/peers/log-feed.ts',
        before: 'const reader = log.read(member.has.index);',
        after: 'const reader = log.read(member.has.index + 1);',
      },
    ],
  },
  {
    name: 'a member keeps its old leases after installing a snapshot',
    edits: [
      {
        file: 'src/server/state/state-machines.ts',
        before: "  lessor.load(rows(buffer, 'lease'));\n  alarms.reload",
        after: '  alarms.reload',
      },
    ],
  },
];
