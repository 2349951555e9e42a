/** A write must not enter Raft after its client has given up, or may have given up without the member's knowledge. */
import { MessageType } from '#core/gen/raftpb.ts';
import type { LocalMember } from '#member/wiring/local-member.ts';
import type { Caller } from '#server/callers/caller.ts';
import { SimContext } from '../world/calls.ts';
import type { SimClock } from '../world/sim-clock.ts';
import type { SimWorld } from '../world/sim-world.ts';
import { require } from '../world/violation.ts';

interface Write {
  readonly caller: Caller;
  /** The latest attempt. */
  attempt?: { readonly term: number; readonly wasLeader: boolean };
}

/** Call for each process before its member starts. */
export function checkAbandonedWrites({ raft, server }: LocalMember, clock: SimClock, world: SimWorld): void {
  const { proposals, node } = server;
  const writes = new WeakMap<Uint8Array, Write>();
  /** The terms in which this member campaigned or was asked for its vote. */
  const elections = new Set<number>();

  const add = proposals.add.bind(proposals);
  proposals.add = (id, command, nowMs, data, header, caller) => {
    if (caller instanceof SimContext) writes.set(data, { caller });
    return add(id, command, nowMs, data, header, caller);
  };
  const step = node.step.bind(node);
  node.step = (message) => {
    if (message.type === MessageType.MsgVote) elections.add(message.term);
    step(message);
  };
  const takeReady = raft.ready.bind(raft);
  raft.ready = () => {
    if (raft.role === 'candidate' || raft.role === 'leader') elections.add(raft.term);
    return takeReady();
  };

  const wasCutOff = ({ term, wasLeader }: NonNullable<Write['attempt']>): boolean => {
    let index = raft.appliedIndex;
    while ((raft.termAt(index - 1) ?? 0) > term) index--;
    const nextTerm = raft.termAt(index) ?? 0;
    return wasLeader || (nextTerm > term && !elections.has(nextTerm));
  };
  const check = ({ caller, attempt }: Write): void => {
    const eventMs = clock.monotonicOf(world.nowMs);
    const isAbandoned = caller.cancelled || (caller.deadlineMs ?? Infinity) <= eventMs;
    require(!isAbandoned, 'proposed after its client gave up', () => `by member ${raft.id} in term ${raft.term}`);
    if (attempt === undefined) return;
    world.marks.hit('proposalRetried');
    if (caller.deadlineMs !== undefined) return;
    require(!wasCutOff(attempt), 'repeated by a member that was cut off', () => {
      return `member ${raft.id} repeats a write of term ${attempt.term} that has no deadline`;
    });
  };
  const propose = raft.propose.bind(raft);
  raft.propose = (datas) => {
    const proposed = datas.flatMap((data) => writes.get(data) ?? []);
    for (const write of proposed) check(write);
    const outcome = propose(datas);
    if (outcome !== 'accepted' && outcome !== 'forwarded') return outcome;
    for (const write of proposed) write.attempt = { term: raft.term, wasLeader: outcome === 'accepted' };
    return outcome;
  };
}
