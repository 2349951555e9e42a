/** Ends all faults, and requires that the cluster then serves, or is in a wait that docs/internals/raft.md documents. */
import type { Actions } from './actions.ts';
import type { Cluster } from './cluster.ts';
import { endOf } from './disk.ts';
import type { View } from './machine.ts';

/** A candidate may need one election to learn the term, and one to learn a commit index. */
const ELECTIONS_PER_MEMBER = 4;

/** Throws if the cluster neither serves nor has a reason to wait. */
export function heal(cluster: Cluster, actions: Actions): 'serves' | 'waits' {
  const runAll = (...kinds: string[]): void => {
    for (const kind of kinds) for (const [name, action] of actions) if (name.startsWith(`${kind} `)) action();
    cluster.exchange(cluster.members);
  };
  const views = (): View[] => cluster.members.map((member) => cluster.view(member));
  for (let round = 0; round < ELECTIONS_PER_MEMBER; round++) {
    for (const candidate of cluster.members) {
      for (let step = 0; step < 3; step++) {
        runAll('resume', 'join', 'query', 'conclude', 'adopt', 'heartbeat');
        if (serves(views(), cluster.history.committed.length)) return 'serves';
        for (const { id, hasLostLog } of views()) if (hasLostLog) actions.get(`timeout ${id}`)?.();
      }
      runAll('step-down');
      actions.get(`timeout ${candidate}`)?.();
    }
  }
  if (mayWait(views())) return 'waits';
  throw new Error('no progress after all faults have ended');
}

/** Whether a leader has committed in its term, and all of its members have applied its log and vote again. */
function serves(views: readonly View[], committed: number): boolean {
  const leader = views.find(
    ({ isLeader, log, term }) => isLeader && log.length === committed && endOf(log).term === term,
  );
  const isCaughtUp = ({ hasMarker, database }: View): boolean => !hasMarker && database.applied.length === committed;
  return leader?.response.members.every(({ id }) => isCaughtUp(views[Number(id) - 1] as View)) === true;
}

/**
 * The voters with a log are no quorum of a configuration that one of them has applied or has pending. One of two voters
 * suffices if it has no change pending.
 */
function mayWait(views: readonly View[]): boolean {
  const intact = views.filter(({ phase, hasLostLog }) => phase === 'running' && !hasLostLog);
  const survivors = (voters: readonly bigint[]): number => intact.filter(({ id }) => voters.includes(id)).length;
  const lacksQuorum = (voters: readonly bigint[]): boolean => 2 * survivors(voters) <= voters.length;
  const known = intact.map(({ id, database, log }) => ({
    id,
    applied: votersAfter(database.applied),
    pending: votersAfter(log),
  }));
  if (
    known.some(
      ({ id, applied, pending }) => applied.length === 2 && applied.includes(id) && applied.join() === pending.join(),
    )
  )
    return false;
  const newest = views.reduce((a, b) => (a.committed >= b.committed ? a : b));
  const current = votersAfter(newest.log.slice(0, newest.committed));
  return (
    lacksQuorum(current) ||
    known.some(({ applied, pending }) => [applied, pending].some((voters) => voters.length > 0 && lacksQuorum(voters)))
  );
}

function votersAfter(labels: readonly string[]): bigint[] {
  const named = (kind: string): bigint[] =>
    labels.filter((label) => label.includes(`:${kind} `)).map((label) => BigInt(label.slice(-1)));
  const removed = named('remove');
  return named('add').filter((id) => !removed.includes(id));
}
