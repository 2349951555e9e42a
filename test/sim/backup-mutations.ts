/** Planted bugs in the backup's handling of wall-clock jumps. */
import type { SourceMutation } from './source-mutations.ts';

export const BACKUP_MUTATIONS: readonly SourceMutation[] = [
  {
    name: 'backup: timestamps never decrease, so one forward clock jump mislabels all later objects',
    edits: [
      {
        file: 'src/adapters/backup/writer.ts',
        before: 'return use({ ...stamp, mark });',
        after: 'return use({ ...stamp, timeMs: Math.max(stamp.timeMs, position.end?.timeMs ?? 0), mark });',
      },
    ],
  },
  {
    name: 'backup: retention trusts the wall clock alone',
    edits: [
      {
        file: 'src/adapters/backup/retention.ts',
        before: 'ageMs >= keepMs && (timeMs <= nowMs - keepMs || timeMs > nowMs)',
        after: 'timeMs <= nowMs - keepMs',
      },
    ],
  },
  {
    name: 'backup: the time between two terms counts as verified',
    edits: [
      {
        file: 'src/adapters/backup/timeline.ts',
        before: 'if (stamp.term === last.term && !isBack && jumpMs === undefined) {',
        after: 'if (!isBack && jumpMs === undefined) {',
      },
    ],
  },
  {
    name: 'backup: a forward clock jump is not recorded',
    edits: [
      {
        file: 'src/adapters/backup/stamp-clock.ts',
        before: 'if (Math.abs(wallMs - previousMs) <= JUMP_TOLERANCE_MS) {',
        after: 'if (previousMs - wallMs <= JUMP_TOLERANCE_MS) {',
      },
    ],
  },
  {
    name: 'backup: a restore takes the first occurrence of a time that the clock showed twice',
    edits: [
      {
        file: 'src/adapters/backup/locate-time.ts',
        before: "    if (hasJumped && (isCovered || mayBeIdle)) return { kind: 'ambiguous' };\n",
        after: '    if (hasJumped) break;\n',
      },
    ],
  },
  {
    name: 'backup: a restore stops at the first batch with a later time',
    edits: [
      {
        file: 'src/adapters/backup/time-cut.ts',
        before: '  const lastIndex =',
        after: '  if (timeMs > cut.targetMs) return undefined;\n  const lastIndex =',
      },
    ],
  },
];
