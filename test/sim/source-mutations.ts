/** Planted bugs that are patched into the source as it is loaded. Each is a mistake that a developer could make. */
import { ANNOUNCEMENT_MUTATIONS } from './announcement-mutations.ts';
import { AVAILABILITY_MUTATIONS } from './availability-mutations.ts';
import { DAMAGE_MUTATIONS } from './damage-mutations.ts';
import { DATA_LOSS_MUTATIONS } from './data-loss-mutations.ts';
import { LARGE_WRITE_MUTATIONS } from './large-write-mutations.ts';
import { READ_MUTATIONS } from './read-mutations.ts';
import { SNAPSHOT_MUTATIONS } from './snapshot-mutations.ts';
import { WATCH_MUTATIONS } from './watch-mutations.ts';

interface Edit {
  readonly file: string;
  /** Must occur exactly once in the file. */
  readonly before: string;
  readonly after: string;
}

export interface SourceMutation {
  readonly name: string;
  readonly edits: readonly Edit[];
}

export const SOURCE_MUTATIONS: readonly SourceMutation[] = [
  mutation('an entry of an earlier term is committed by counting replicas', {
    file: 'src/core/raft/replication.ts',
    before: ' || !log.holds(index, state.term)) return false;',
    after: ') return false;',
  }),
  mutation('a candidate that lacks committed entries is elected', {
    file: 'src/core/raft/elections.ts',
    before: 'free && state.log.isUpToDate(message.index, message.logTerm) && mayVote',
    after: 'free && mayVote',
  }),
  mutation('a member votes twice in a term', {
    file: 'src/core/raft/elections.ts',
    before: '(state.vote === NONE && state.leader === NONE) ||',
    after: 'state.leader === NONE ||',
  }),
  mutation('a vote is sent before it is durable', {
    file: 'src/core/raft/raft-state.ts',
    before: '      case MessageType.MsgAppResp:\n      case MessageType.MsgVoteResp:\n',
    after: '      case MessageType.MsgVoteResp:\n        return false;\n      case MessageType.MsgAppResp:\n',
  }),
  mutation('entries are acknowledged to the leader before they are durable', {
    file: 'src/core/raft/raft-state.ts',
    before: '      case MessageType.MsgAppResp:\n      case MessageType.MsgVoteResp:\n',
    after: '      case MessageType.MsgAppResp:\n        return false;\n      case MessageType.MsgVoteResp:\n',
  }),
  mutation('a leader counts its own entries before they are durable', {
    file: 'src/core/raft/replication.ts',
    before: 'if (state.tracker.progress.get(state.id)?.update(state.log.durable) === true)',
    after: 'if (state.tracker.progress.get(state.id)?.update(state.log.lastIndex) === true)',
  }),
  mutation('a follower appends entries without checking the preceding index and term', {
    file: 'src/core/raft/raft-log.ts',
    before: 'if (!this.holds(previous.index, previous.term)) return undefined;',
    after: 'if (previous.index > this.lastIndex) return undefined;',
  }),
  mutation('a delayed append truncates the entries after it', {
    file: 'src/core/raft/raft-log.ts',
    before: '    if (known < entries.length) {\n',
    after: `    const end = previous.index + known;
    if (known > 0 && known === entries.length && end >= this.#committed && end < this.lastIndex) this.#truncateFrom(end + 1);
    if (known < entries.length) {\n`,
  }),
  mutation(
    'a follower truncates committed entries',
    {
      file: 'src/core/raft/following.ts',
      before: 'if (index < log.committed) return accept(state, message, log.committed);',
      after: '',
    },
    {
      file: 'src/core/raft/raft-log.ts',
      before: "    assert(index > this.#committed, 'a committed entry conflicts with the leader', {",
      after: "    assert(true, '', {",
    },
    {
      file: 'src/core/raft/raft-log.ts',
      before: '    if (known < entries.length) {\n',
      after: `    const end = previous.index + known;
    if (known > 0 && known === entries.length && end < this.lastIndex) this.#truncateFrom(end + 1);
    if (known < entries.length) {\n`,
    },
  ),
  mutation('a learner counts towards the commit quorum', {
    file: 'src/core/raft/tracker.ts',
    before: 'return jointIndex(this.#configuration.voters,',
    after: 'return jointIndex(new Set([...this.#configuration.voters, ...this.#configuration.learners]),',
  }),
  mutation(
    'a learner votes and is elected',
    {
      file: 'src/core/raft/tracker.ts',
      before: 'return isVoter(this.#configuration, id);',
      after: 'return this.progress.has(id);',
    },
    {
      file: 'src/core/raft/tracker.ts',
      before: 'return jointVote(this.#configuration.voters,',
      after: 'return jointVote(new Set(this.progress.keys()),',
    },
  ),
  mutation(
    'two conf changes are pending at once',
    {
      file: 'src/core/raft/proposals.ts',
      before: "  if (state.pendingConfIndex > state.log.applied) return 'conf-change-pending';\n",
      after: '',
    },
    {
      file: 'src/core/raft/proposals.ts',
      before: 'change === undefined || pendingConfIndex > state.log.applied ||',
      after: 'change === undefined ||',
    },
  ),
  mutation('a conf change takes effect when it is proposed', {
    file: 'src/core/raft/proposals.ts',
    before: "if (outcome === 'accepted') state.pendingConfIndex = state.log.lastIndex;",
    after: `if (outcome === 'accepted') {
    state.pendingConfIndex = state.log.lastIndex;
    state.tracker.setConfiguration(applyConfChange(state.tracker.configuration, change), state.log.lastIndex);
  }`,
  }),
  mutation('a leader confirms a ReadIndex request without a quorum', {
    file: 'src/core/raft/reads.ts',
    before: 'const round = state.tracker.quorumIndex((id) => state.readOnly.acknowledgedRound(id));',
    after: 'const { round } = state.readOnly;',
  }),
  mutation('a new leader serves reads before it has committed an entry of its term', {
    file: 'src/core/raft/reads.ts',
    before: 'if (!state.committedInTerm) state.earlyReads.push(read);\n  else confirm(state, read);',
    after: 'confirm(state, read);',
  }),
  mutation('a read does not wait until its index is applied', {
    file: 'src/server/raft/read-index-batcher.ts',
    before: 'this.#deps.whenApplied(index, () => {',
    after: 'this.#deps.whenApplied(0, () => {',
  }),
  mutation("a deposed leader's lease expiry is forwarded to the next leader", {
    file: 'src/server/raft/proposal-queue.ts',
    before: "return term === undefined || (this.#raft.role === 'leader' && this.#raft.term === term);",
    after: 'return term === term;',
  }),
  mutation(
    'a new leader gives leases less than their TTL',
    {
      file: 'src/core/lease/lessor.ts',
      before: 'planExpiries(seconds, nowMs + extendMs)',
      after: 'planExpiries(seconds, nowMs)',
    },
    {
      file: 'src/core/lease/expiry-plan.ts',
      before: '(seconds[order[i] as number] as number) * 1000',
      after: '(seconds[order[i] as number] as number) * 500',
    },
  ),
  mutation(
    "a snapshot's index is higher than that of its database",
    {
      file: 'src/server/peers/snapshot-dispatch.ts',
      before: 'transport.sendSnapshot({ ...message, snapshot }, ',
      after: `snapshot.metadata = { ...snapshot.metadata, index: snapshot.metadata.index + 1 };
      transport.sendSnapshot({ ...message, snapshot }, `,
    },
    { file: 'src/member/snapshot/incoming-snapshot.ts', before: 'if (index !== metadata.index)', after: 'if (false)' },
  ),
  mutation('a restored log goes back to the entries before the snapshot', {
    file: 'src/adapters/storage/wal/log-assembler.ts',
    before: 'if (this.#isRestored(mark) || !this.#matchesLog(mark)) this.#replaceLog(mark);',
    after: 'if (!this.#matchesLog(mark)) this.#replaceLog(mark);',
  }),
  mutation('every initial member of a restored cluster is assumed to have the restored data', {
    file: 'src/core/raft/raft-log.ts',
    before:
      'return this.#isRestored && index === this.#snapshot.index && this.#applied > index ? undefined : this.termAt(index);',
    after: 'return this.termAt(index);',
  }),
  mutation('a restored member accepts Raft messages before it has compared data with its peers', {
    file: 'src/member/wiring/peer-exchange.ts',
    before: 'if (!isRestored && !isBootstrapping) return undefined;',
    after: 'if (isRestored || !isBootstrapping) return undefined;',
  }),
  mutation(
    'an initial member that lost its data bootstraps the cluster again',
    {
      file: 'src/member/wiring/peer-exchange.ts',
      before: 'if (!isRestored && !isBootstrapping) return undefined;',
      after: 'if (!isRestored) return undefined;',
    },
    {
      file: 'src/server/peers/data-loss-check.ts',
      before: "memberId)) return { kind: 'has-run' };",
      after: "memberId)) return { kind: 'new' };",
    },
  ),
  mutation('a member that lost its log votes at once', {
    file: 'src/core/raft/elections.ts',
    before: 'const mayVote = state.rejoining?.mayVoteFor(message) !== false;',
    after: 'const mayVote = true;',
  }),
  mutation('one of two voters that lost its log votes for any candidate', {
    file: 'src/core/raft/elections.ts',
    before: "return isInEveryQuorum(state) ? 'granted' : 'abstained';",
    after: "return 'granted';",
  }),
  mutation('a member that lost its log follows any leader', {
    file: 'src/core/raft/rejoining.ts',
    before: 'if (state.rejoining?.mayFollow(state.term) !== false) {',
    after: 'if (state.rejoining !== undefined) return true;\n  {',
  }),
  mutation('a member that lost its log forgets the loss at its next start', {
    file: 'src/member/bootstrap/directory/markers.ts',
    before: 'decode: decodeRejoining',
    after: 'decode: () => undefined',
  }),
  mutation(
    'a member that lost its database starts although its WAL lacks the first entries',
    { file: 'src/member/bootstrap/start-plan.ts', before: '(hasLostDatabase(state) && hasSource)', after: 'false' },
    {
      file: 'src/member/bootstrap/lost-database.ts',
      before: 'return segments.some(',
      after: 'return true || segments.some(',
    },
    {
      file: 'src/member/bootstrap/open-log.ts',
      before: 'if (appliedIndex === 0 && start.index > 0) throw new Error(lostDatabase(config));',
      after: 'if (appliedIndex === 0) return;',
    },
  ),
  mutation('a second server acquires the lock of a data directory in use', {
    file: 'src/adapters/storage/directory-lock.ts',
    before: 'if (file.tryLock(!isReadOnly)) return file;',
    after: 'file.tryLock();\n      return file;',
  }),
  mutation('a removed member keeps running', {
    file: 'src/server/raft/membership.ts',
    before: "logger.warn('this member was removed from the cluster');",
    after: 'return;',
  }),
  mutation('an offloaded range omits writes that are not yet flushed', {
    file: 'src/core/mvcc/range-task.ts',
    before: 'changes: changes.pack(),',
    after: 'changes: [],',
  }),
  mutation('an offloaded range reports a revision later than the one it read', {
    file: 'src/server/api/kv-api.ts',
    before: '{ ...response, revision };',
    after: '{ ...response, revision: store.currentRev };',
  }),
  mutation('a range result is shared with requests that arrive after a later write', {
    file: 'src/server/api/shared-ranges.ts',
    before: 'return begunAt === undefined || begunAt === this.#store.currentRev;',
    after: 'return true;',
  }),
  mutation('a compaction deletes what a chunked read still needs', {
    file: 'src/server/state/compactor.ts',
    before: 'if (released !== undefined) await released;',
    after: '',
  }),
  mutation('a chunked read takes each chunk at the current revision', {
    file: 'src/server/api/chunked-range.ts',
    before: 'const query = { ...this.#query,',
    after: 'const query = { ...this.#query, revision: 0,',
  }),
  mutation('a leader with a hung disk keeps leading', {
    file: 'src/server/disk/stall-failover.ts',
    before: 'if (!this.#isActive) this.#attempt();',
    after: '',
  }),
  mutation('a member with a slow or hung disk accepts leadership', {
    file: 'src/server/disk/stall-failover.ts',
    before: "raft.setDiskHealth(node.isSoleVoter ? 'healthy' : disk.health);",
    after: '',
  }),
  mutation('a long commit counts as a hung disk', {
    file: 'src/server/disk/stall-detector.ts',
    before: '    return this.#sinceProbeMs;',
    after: '    return commitMs;',
  }),
  ...AVAILABILITY_MUTATIONS,
  ...DATA_LOSS_MUTATIONS,
  ...DAMAGE_MUTATIONS,
  ...LARGE_WRITE_MUTATIONS,
  ...ANNOUNCEMENT_MUTATIONS,
  ...READ_MUTATIONS,
  ...SNAPSHOT_MUTATIONS,
  ...WATCH_MUTATIONS,
];

function mutation(name: string, ...edits: readonly Edit[]): SourceMutation {
  return { name, edits };
}

/** Throws if the source no longer matches the mutation. */
export function mutated({ name, edits }: SourceMutation, path: string, source: string): string {
  let text = source;
  for (const { file, before, after } of edits) {
    if (!path.endsWith(`/${file}`)) continue;
    const deps = text.split(before);
    if (deps.length !== 2) throw new Error(`mutation "${name}" matches ${deps.length - 1} times in ${file}`);
    text = deps.join(after);
  }
  return text;
}
