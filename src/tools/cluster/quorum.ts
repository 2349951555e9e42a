/** Decides whether a cluster can do without a member. Each `why…` function returns undefined if it can. */
import { quorumSize } from '#core/raft/quorum.ts';
import { SAVE_FIRST, WAL_DELETED } from '../doctor/deleted-wal.ts';
import { labelOf, servingVoters, votersOf, type ClusterView, type MemberView } from './view.ts';

/** `id` is undefined for a member that the cluster does not list. */
export function whyNotStop(view: ClusterView, id: string | undefined): string | undefined {
  const obstacle = whyNoQuorum(view, id, votersOf(view).length);
  const isWalDeleted = view.members.some((member) => member.id === id && member.state?.isWalDeleted === true);
  return obstacle !== undefined && isWalDeleted ? `${WAL_DELETED}, and ${SAVE_FIRST}` : obstacle;
}

export function whyNotRemove(view: ClusterView, id: string): string | undefined {
  const remaining = votersOf(view).filter((voter) => voter.id !== id).length;
  return remaining === 0 ? 'it is the only voter' : whyNoQuorum(view, id, remaining);
}

/** Silence towards this machine proves nothing, so every serving voter must have lost the member too. */
export function whyNotReplace(view: ClusterView, lost: MemberView): string | undefined {
  // Such a member has left Raft for good.
  if (lost.state?.isWalDeleted === true) return whyNotRemove(view, lost.id);
  if (lost.state !== undefined) return 'it responds; use `quorate leave` for a member that runs';
  const connected = view.members.find(({ state }) => state?.connectedTo?.includes(lost.id));
  if (connected !== undefined) return `${labelOf(connected)} is connected to it`;
  const unknown = servingVoters(view).find(({ state }) => state.connectedTo === undefined);
  if (unknown !== undefined) return `the metrics of ${labelOf(unknown)}, which may be connected to it, cannot be read`;
  return whyNotRemove(view, lost.id);
}

function whyNoQuorum(view: ClusterView, withoutId: string | undefined, voters: number): string | undefined {
  if (!view.hasQuorum) return 'the cluster has no quorum';
  const needed = quorumSize(voters);
  const others = servingVoters(view).filter(({ id }) => id !== withoutId);
  if (others.length < needed) {
    const down = votersOf(view).filter(({ id, state }) => id !== withoutId && state?.isServing !== true);
    const causes = down.map((member) => `; ${labelOf(member)} does not serve`).join('');
    return `a quorum needs ${needed} of ${voters} voters, and ${others.length} would be left${causes}`;
  }
  // The others may serve only through this member, if it leads.
  const canLead = others.some(
    ({ id, state: { connectedTo } }) =>
      others.filter((other) => other.id === id || (connectedTo?.includes(other.id) ?? true)).length >= needed,
  );
  return canLead ? undefined : 'the other voters are not connected to each other';
}

export function sizeWarning(voters: number): string | undefined {
  return voters === 2 ? 'the cluster has two voters, and stops if either fails: add a third' : undefined;
}
