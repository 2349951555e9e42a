/** Mistakes about members that catch up by a snapshot. */
import type { SourceMutation } from './source-mutations.ts';

export const SNAPSHOT_MUTATIONS: readonly SourceMutation[] = [
  {
    name: 'the log begins at a snapshot that a start would not find',
    edits: [
      {
        file: 'src/server/peers/peer-service.ts',
        before: '    stored.commit();\n    if (!(await',
        after: '    if (!(await',
      },
    ],
  },
  {
    name: 'a stored snapshot is removed before its database stands',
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
    name: 'the database of a leader is moved into place before it counts',
    edits: [
      {
        file: 'src/member/snapshot/incoming-snapshot.ts',
        before: '    files.link(source, target);\n',
        after: '    files.rename(source, target);\n',
      },
    ],
  },
  {
    name: 'a member passes for the leader whose database it has taken',
    edits: [
      {
        file: 'src/member/snapshot/incoming-snapshot.ts',
        before: "    batch.delete('meta', MEMBER_IDENTITY);\n",
        after: '',
      },
    ],
  },
  {
    name: 'entries are applied before the state of the snapshot that they follow',
    edits: [{ file: 'src/core/raft/raft-log.ts', before: '    if (this.#awaitsSnapshot) return 0;\n', after: '' }],
  },
  {
    name: 'of what waits for a snapshot, the entries that have left the memory are left out',
    edits: [
      {
        file: 'src/member/snapshot/install.ts',
        before: 'const reader = log.read(replayed.index);',
        after: 'const reader = log.read(replayed.index + 1);',
      },
    ],
  },
  {
    name: 'an entry is left out of what a member is sent from the disk',
    edits: [
      {
        file: 'src/server/peers/log-feed.ts',
        before: 'const reader = log.read(member.has.index);',
        after: 'const reader = log.read(member.has.index + 1);',
      },
    ],
  },
  {
    name: 'after a snapshot a member has the leases from before',
    edits: [
      {
        file: 'src/server/state/state-machines.ts',
        before: "  lessor.load(rows(buffer, 'lease'));\n  alarms.reload",
        after: '  alarms.reload',
      },
    ],
  },
];
