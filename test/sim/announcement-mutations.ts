/** Planted bugs in the server's rules for follower commits. The model checker has those of the core. */
import type { SourceMutation } from './source-mutations.ts';

const ANNOUNCER = 'src/server/raft/announcer.ts';

function bug(name: string, file: string, before: string, after: string): SourceMutation {
  return { name, edits: [{ file, before, after }] };
}

export const ANNOUNCEMENT_MUTATIONS: readonly SourceMutation[] = [
  bug(
    'a read index omits announced entries',
    'src/core/raft/announcements.ts',
    'return Math.max(log.committed, announced);',
    'return log.committed;',
  ),
  bug(
    'TimeToLive omits announced entries',
    'src/server/api/lease-api.ts',
    'applyLoop.appliedIndex >= node.commitBound',
    'applyLoop.appliedIndex >= node.commitIndex',
  ),
  bug(
    'a follower renews a lease whose announced revocation it has applied',
    'src/server/api/forwarded-renewal.ts',
    'if (!lessor.has(this.#id))',
    'if (false)',
  ),
  bug(
    'a read keeps waiting for an announced entry of an earlier term',
    'src/server/raft/raft-node.ts',
    'this.#reads.termChanged(commit);',
    '',
  ),
  bug(
    'a repeated read waits behind the index of a lost announced entry',
    'src/server/state/apply-loop.ts',
    'this.#waiters.findLastIndex((waiter) => waiter.index <= index) + 1',
    'this.#waiters.length',
  ),
  bug(
    'entries are announced although a member has not declared support',
    ANNOUNCER,
    '[...others, ...learners].every((id) => this.#hasDeclared(id))',
    'others.some((id) => this.#hasDeclared(id))',
  ),
  bug(
    'entries are announced among near members',
    ANNOUNCER,
    "if (announcerMode === 'always') return true;",
    'if (announcerMode) return true;',
  ),
  bug('entries are announced to slow followers', ANNOUNCER, 'follower.keepsUp(savedMs, nowMs)', 'true'),
  bug('no entry is announced among distant members', ANNOUNCER, 'this.#echoes++;', ''),
];
