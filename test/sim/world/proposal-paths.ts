/**
 * Varies how forwarded proposals reach Raft: late, or at a member that treats them as etcd 3.5 to 3.7 does.
 *
 * An etcd member sends its own proposals without a term and never repeats them. It keeps a peer's proposal until it
 * knows a leader, drops it during a leadership transfer, and panics if it has to relay one that has a term.
 */
import { SeededRandom } from '#core/base/random.ts';
import { MessageType, type Message } from '#core/gen/raftpb.ts';
import type { LocalMember } from '#member/wiring/local-member.ts';
import { NONE } from '#core/raft/types.ts';
import type { Plan } from '../plan.ts';
import type { Marks } from './marks.ts';
import { require } from './violation.ts';

const PLAN_SEED = 17_000_023;
const DELAYED_EVERY = 6;
const DELAY_ELECTIONS_MAX = 3;
const LEADER_POLL_MS = 20;

/** Varies the paths in one plan of three. The rest of the plan does not depend on it. */
export function withProposalPaths(plan: Plan): Plan {
  if (new SeededRandom(plan.seed + PLAN_SEED).below(3) !== 0) return plan;
  return { ...plan, knobs: { ...plan.knobs, variesProposalPaths: true } };
}

/** Call for each process before its member starts. */
export function followProposals(member: LocalMember, { knobs }: Plan, random: SeededRandom, marks: Marks): void {
  if (knobs.variesProposalPaths !== true) return;
  if (random.below(3) === 0) behaveAsEtcd(member, marks);
  delayProposals(member, random, marks);
}

function behaveAsEtcd({ raft, server: { node, proposals, clock } }: LocalMember, marks: Marks): void {
  proposals.markSent = () => {};
  const takeReady = raft.ready.bind(raft);
  raft.ready = () => {
    const ready = takeReady();
    for (const message of [...ready.messages, ...ready.messagesAfterAppend]) if (isProposal(message)) message.term = 0;
    return ready;
  };
  const step = node.step.bind(node);
  const receive = (message: Message): void => {
    if (!isProposal(message)) return step(message);
    if (raft.leader === NONE) return void clock.after(LEADER_POLL_MS, () => receive(message));
    if (message.term !== 0) marks.hit('boundProposalAtEtcd');
    require(message.term !== raft.term || node.isLeader, 'etcd panics', () => {
      return `term should not be set when sending MsgProp (was ${message.term})`;
    });
    if (!raft.isTransferring) step(message);
  };
  node.step = receive;
}

function delayProposals({ server: { node, clock, limits } }: LocalMember, random: SeededRandom, marks: Marks): void {
  const step = node.step.bind(node);
  node.step = (message) => {
    if (!isProposal(message) || random.below(DELAYED_EVERY) !== 0) return step(message);
    clock.after(random.below(DELAY_ELECTIONS_MAX * limits.electionMs), () => {
      if (message.term !== 0 && message.term < node.term) marks.hit('proposalOutlivesTerm');
      step(message);
    });
  };
}

function isProposal({ type }: Message): boolean {
  return type === MessageType.MsgProp;
}
