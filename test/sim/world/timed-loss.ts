/**
 * A disk loss in the middle of an election, a commit or a membership change. Random times almost never hit these, so a
 * message triggers the loss. One peer then falls behind, and the messages to and from that peer outlive the disk.
 */
import { EntryType, MessageType, type Message } from '#core/gen/raftpb.ts';
import type { Fault, LossTrigger } from '../plan.ts';
import { holdMessages } from './faults.ts';
import type { SimNode } from './sim-node.ts';
import type { SimWorld } from './sim-world.ts';

type TimedLossFault = Extract<Fault, { kind: 'timedLoss' }>;

const POLL_MS = 50;
const IS_TRIGGER: Readonly<Record<LossTrigger, (message: Message) => boolean>> = {
  voteRequest: ({ type }) => type === MessageType.MsgVote,
  vote: ({ type, reject }) => type === MessageType.MsgVoteResp && !reject,
  acknowledgement: ({ type, reject }) => type === MessageType.MsgAppResp && !reject,
  change: ({ type, entries }) =>
    type === MessageType.MsgApp && entries.some((entry) => entry.type === EntryType.EntryConfChange),
};

export class TimedLoss {
  readonly #world: SimWorld;
  #armed: TimedLossFault | undefined;
  /** A member whose loss the cluster may need an operator to recover from. Safety is still required. */
  #mayWait: SimNode | undefined;

  constructor(world: SimWorld) {
    this.#world = world;
  }

  /** Whether a cluster that does not serve is within the documented limits. */
  get mayAwaitOperator(): boolean {
    return this.#mayWait?.isImpaired === true && this.#world.roster.isMember(this.#mayWait.name);
  }

  arm(fault: TimedLossFault): void {
    this.#armed = fault;
  }

  /** Call before the message enters its link. */
  sent(sender: SimNode, message: Message): void {
    const fault = this.#armed;
    if (fault === undefined || this.#isOver || !IS_TRIGGER[fault.trigger](message)) return;
    const world = this.#world;
    const receiver = world.nodes.find(({ process }) => process?.member?.raft.id === message.to);
    if (receiver === undefined) return;
    this.#armed = undefined;
    const [victim, peer] = fault.trigger === 'voteRequest' ? [receiver, sender] : [sender, receiver];
    world.line(`${peer.name} is ${fault.peer} at a ${fault.trigger}, and ${victim.name} will lose its disk`);
    const hold = (): void => holdMessages(world, peer, fault.forMs, fault.peer === 'overtaken');
    // The peer receives a membership change, and misses what follows it.
    if (fault.trigger === 'change') world.scheduler.after(0, 'hold', hold);
    else hold();
    if (fault.peer === 'suspended') world.scheduler.after(0, 'suspend', () => peer.machine.suspend(fault.forMs));
    world.scheduler.after(fault.afterMs, 'timed loss', () => this.#lose(victim, fault));
  }

  #lose(victim: SimNode, fault: TimedLossFault): void {
    const { trigger, downMs, againMs } = fault;
    const world = this.#world;
    if (this.#isOver) return;
    if (victim.process === undefined || !world.isSafeToLose(victim))
      return void world.scheduler.after(POLL_MS, 'timed loss', () => this.#lose(victim, fault));
    if (!world.survivesLossOf(victim)) this.#mayWait = victim;
    const asFounder = fault.asFounder && world.survivesLossOf(victim, true);
    if (trigger !== 'acknowledgement')
      world.marks.hit(trigger === 'change' ? 'diskLostInChange' : 'diskLostInElection');
    world.line(`${victim.name} loses its disk`);
    victim.loseDisk(downMs, asFounder);
    if (againMs === undefined) return;
    // The responses to what the member has requested since its return then outlive a disk too.
    world.scheduler.after(downMs + againMs, 'timed loss', () => {
      if (this.#isOver || victim.process === undefined || !victim.isImpaired) return;
      world.marks.hit('diskLostAgain');
      world.line(`${victim.name} loses its disk again`);
      victim.loseDisk(1, asFounder);
    });
  }

  get #isOver(): boolean {
    return this.#world.nowMs >= this.#world.plan.knobs.horizonMs;
  }
}
