/** Planted bugs in the mechanisms that protect a cluster from a member that lost data. */
import type { SourceMutation } from './source-mutations.ts';

export function mutation(name: string, file: string, before: string, after: string): SourceMutation {
  return { name, edits: [{ file, before, after }] };
}

export const DATA_LOSS_MUTATIONS: readonly SourceMutation[] = [
  mutation(
    'a first member that bootstrapped again follows the leader of the real cluster',
    'src/server/peers/history-guard.ts',
    'if (this.#isKnown(from)) return this.#matchesLog(message);',
    'if (from > 0n) return true;',
  ),
  mutation(
    'a diverged member serves again after a restart',
    'src/member/bootstrap/history-conflict.ts',
    "directory.write('diverged', text);",
    '',
  ),
  mutation(
    'a lagging member mistakes a new leader for one with a conflicting history',
    'src/server/peers/history-guard.ts',
    '(await succeeds(node.linearizable()))',
    'true',
  ),
  mutation(
    'a member that joins votes before its peers confirm that it has never run',
    'src/member/bootstrap/join-cluster.ts',
    'const rejoining = await awaitFinding(check, found, deps);',
    'const rejoining: RejoiningOptions | undefined = { isCertain: false };',
  ),
  mutation(
    'a member does not detect that its disk was rolled back',
    'src/core/raft/rejoining.ts',
    'if (!expectsLostEntries(state, message)) return true;',
    'if ((state.rejoining ?? state.newcomer) === undefined || !expectsLostEntries(state, message)) return true;',
  ),
  mutation(
    'a disk rollback is detected only if the log is too short',
    'src/core/raft/acknowledged.ts',
    'return commit > (acknowledged.mayHaveSent ? log.lastIndex : 0);',
    'return commit > log.lastIndex;\n  if (type >= 0) return false;',
  ),
];
