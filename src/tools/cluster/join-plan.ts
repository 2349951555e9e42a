/** Decides what `join` has left to do, from the cluster's view and this machine's record. Throws if it must not go on. */
import { humanDuration, MINUTE_MS } from '#core/base/human-duration.ts';
import { quorumSize } from '#core/raft/quorum.ts';
import { whyNotReplace } from './quorum.ts';
import type { JoinRecord, OperationRecord } from './record.ts';
import { Refusal } from './steps.ts';
import { labelOf, servingVoters, votersOf, type ClusterView, type MemberView } from './view.ts';

const CLOCK_OFFSET_MS_MAX = MINUTE_MS;

export interface Joiner {
  readonly name: string;
  readonly peerUrl: string;
  /** The peer URL in the configuration file that this machine had before. */
  readonly formerPeerUrl: string | undefined;
  readonly hasData: boolean;
}

export interface JoinPlan {
  /** The member to remove first, while it is listed. */
  readonly lost: MemberView | undefined;
  /** This machine's member, once it is listed. */
  readonly self: MemberView | undefined;
  /** Whether the data directory is that of `self`. */
  readonly ownsData: boolean;
}

/** Continues the earlier record, or begins one. `replace` is a name or an ID. */
export function joinRecordOf(
  view: ClusterView,
  earlier: OperationRecord | undefined,
  { hasData, peerUrl }: Joiner,
  replace: string | undefined,
): JoinRecord {
  // A finished join binds only its own member: not a clone, and not a machine that was removed or has lost its disk.
  const isMember = hasData && view.members.some(({ peerUrls }) => peerUrls.includes(peerUrl));
  const continues =
    earlier?.operation === 'join' && earlier.clusterId === view.clusterId && (isMember || !earlier.isDone);
  const record: JoinRecord = continues ? earlier : { operation: 'join', clusterId: view.clusterId };
  // Only a run that asks for it removes a member.
  if (replace === undefined && view.members.some(({ id }) => id === record.replaced?.id))
    return { ...record, replaced: undefined };
  if (replace === undefined || record.replaced?.name === replace) return record;
  const [lost, ...namesakes] = view.members.filter(({ id, name }) => name === replace || id === replace);
  if (lost === undefined || namesakes.length > 0) {
    const members = view.members.map(({ id, name }) => `${name} (${id})`.trim()).join(', ');
    throw new Refusal(`--replace must name exactly one of the members: ${members}`);
  }
  return { operation: 'join', clusterId: view.clusterId, replaced: { name: replace, id: lost.id } };
}

export function planJoin(view: ClusterView, record: JoinRecord, joiner: Joiner): JoinPlan {
  const lost = view.members.find(({ id }) => id === record.replaced?.id);
  const obstacle = lost && whyNotReplace(view, lost);
  // The peers notice a dead member only after some seconds.
  if (lost !== undefined && obstacle !== undefined)
    throw new (lost.state === undefined ? Error : Refusal)(`cannot replace ${labelOf(lost)}: ${obstacle}`);
  const members = view.members.filter((member) => member !== lost);
  const self = members.find(({ peerUrls }) => peerUrls.includes(joiner.peerUrl));
  for (const other of members.filter((member) => member !== self)) {
    if (other.name === joiner.name)
      throw new Refusal(`the cluster has a member ${other.name}: give another --name, or --replace ${other.name}`);
    if (other.peerUrls.includes(joiner.formerPeerUrl ?? ''))
      throw new Refusal(`this machine is the member ${labelOf(other)}: run \`quorate leave\` first`);
  }
  const hasRun = self !== undefined && (self.name !== '' || !self.isLearner);
  if (hasRun && !(joiner.hasData && self.name === joiner.name)) {
    const label = labelOf(self);
    // A recorded name still means the member that was replaced.
    const target = record.replaced?.name === label ? self.id : label;
    throw new Refusal(`${joiner.peerUrl} belongs to the member ${label}: if its data is lost, add --replace ${target}`);
  }
  if (self?.isLearner !== false) checkCluster({ ...view, members });
  return { lost, self, ownsData: hasRun || (self !== undefined && self.id === record.startedId) };
}

function checkCluster(view: ClusterView): void {
  const voters = votersOf(view);
  const serving = servingVoters(view);
  // The servers apply the same rule.
  if (voters.length > 1 && serving.length < quorumSize(voters.length + 1)) {
    const down = voters.filter(({ state }) => state?.isServing !== true);
    const causes = down.map((member) => `${labelOf(member)} (${member.problem})`).join(', ');
    // No Refusal: a voter that has just been promoted or restarted serves in a moment.
    throw new Error(`too few voters serve to add one: start ${causes}, or use --replace`);
  }
  for (const member of serving) {
    const { clockOffsetMs = 0 } = member.state;
    if (Math.abs(clockOffsetMs) > CLOCK_OFFSET_MS_MAX) {
      const offset = humanDuration(Math.abs(clockOffsetMs));
      throw new Refusal(`the clocks of ${labelOf(member)} and of this machine differ by ${offset}: turn on NTP`);
    }
  }
}
