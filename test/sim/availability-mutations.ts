/** Planted bugs in the mechanisms that shield clients from one faulty member. */
import type { SourceMutation } from './source-mutations.ts';

export const AVAILABILITY_MUTATIONS: readonly SourceMutation[] = [
  mutation(
    'a proposal is retried as soon as a later term is known',
    'src/server/raft/raft-node.ts',
    '      this.#queue.submit();',
    'this.#queue.retryLost(this.term); this.#queue.submit();',
  ),
  mutation(
    'a proposal is retried although it was forwarded without a term',
    'src/core/raft/proposals.ts',
    '  message.term = term;\n',
    '',
  ),
  mutation(
    'a proposal is retried although a snapshot may hold it',
    'src/server/state/apply-loop.ts',
    'this.#deps.proposals.forgetAttempts();',
    '',
  ),
  mutation(
    'a write is proposed after its client has given up',
    'src/server/raft/proposals.ts',
    'if (!isLate && caller?.cancelled !== true) return',
    'return',
  ),
  mutation(
    'a deposed leader repeats a write without a deadline',
    'src/server/raft/proposal-queue.ts',
    "route === 'accepted' || this.#missedElections.hasAnyAfter(sentTerm)",
    'false',
  ),
  mutation(
    'a flush does not wait for the WAL',
    'src/server/state/flusher.ts',
    'if (log.isDurable(flush.appliedIndex)) return',
    'return',
  ),
];

function mutation(name: string, file: string, before: string, after: string): SourceMutation {
  return { name, edits: [{ file, before, after }] };
}
