/** Bugs that the checker must find. Each shows that a rule is needed, and that a scope reaches it. */
import type { SourceMutation } from '../sim/source-mutations.ts';

type Edit = SourceMutation['edits'][number];

export interface PlantedBug extends SourceMutation {
  /** For each scope that finds the bug, a part of the violation's message. */
  readonly violations: Readonly<Record<string, string>>;
}

const OLD_RULES = "'../../../test/model-check/rules-0.4.0.ts'";

function core(file: string, before: string, after: string): Edit {
  return { file: `src/core/raft/${file}.ts`, before, after };
}

function check(before: string, after: string): Edit {
  return { file: 'src/server/peers/data-loss-check.ts', before, after };
}

function bug(name: string, violations: PlantedBug['violations'], ...edits: Edit[]): PlantedBug {
  return { name, violations, edits };
}

const NO_COMMIT_LIMIT = core('replication', 'commitLimit(state, index)', 'index');
const NO_REQUIRED_VOTERS = core('elections', 'requiredVoters(state)', '[]');
const NO_CREDIT = core('tracker', "willBeActive ? 'rejoining' : 'lost'", "'lost'");
const NO_CONFIRMATION = core('replication', 'message.entries = [rejoinEntry];', ';');

export const PLANTED_BUGS: readonly PlantedBug[] = [
  bug(
    'rules-0.4.0',
    {
      'deposed-leader': 'different entries',
      'forgotten-vote': 'incomplete leader',
      'missed-removal': 'incomplete leader',
      'missed-promotion': 'incomplete leader',
      'lagging-learner': 'incomplete leader',
    },
    core('raft-state', "'./rejoining.ts'", OLD_RULES),
    core('raft', 'campaign, onVoteRequest,', 'campaign,'),
    core('raft', 'import { admitsLeader,', `import { admitsLeader, onVoteRequest } from ${OLD_RULES}; import {`),
    core('elections', 'import { NONE }', `import { pendingVoters } from ${OLD_RULES}; import { NONE }`),
    core(
      'elections',
      '// See learnChange().\n    message.commit',
      'message.entries = pendingVoters(state); message.commit',
    ),
    core('elections', 'if (!granted && state.rejoining !== undefined)', 'if (false)'),
    NO_COMMIT_LIMIT,
    NO_REQUIRED_VOTERS,
    {
      file: 'test/model-check/machine.ts',
      before: 'this.process?.settle();',
      after:
        'if (input.response) this.process?.state.rejoining?.setRole(this.id, input.response); this.process?.settle();',
    },
  ),
  bug(
    'rules-0.5.0',
    {
      'rejoin-by-snapshot': 'stepped down needlessly',
      'joiner-and-any-removal': 'incomplete leader',
      'joiner-and-a-learner': 'incomplete leader',
    },
    NO_CREDIT,
    NO_CONFIRMATION,
    check(', ...endsOfNonVoters(responses, ofWitnesses)', ''),
    check(' || followsSilentLeader(responses)', ''),
  ),
  bug('steps-down-during-a-rejoin', { 'rejoin-by-snapshot': 'stepped down needlessly' }, NO_CREDIT),
  bug('never-confirms-a-rejoin-entry', { 'rejoin-by-snapshot': 'a leader stays' }, NO_CONFIRMATION),
  bug(
    'leads-with-any-rejoining-member',
    { 'rejoin-by-snapshot': 'a leader stays' },
    core('tracker', 'each.committedRejoinEntry(committed) !== undefined', 'true'),
  ),
  bug(
    'rejoins-with-any-snapshot',
    { 'deposed-snapshot': 'different entries' },
    core('raft', 'rejoining?.isComplete(state) ??', '(message.snapshot && true) ?? rejoining?.isComplete(state) ??'),
  ),
  bug(
    'refuses-without-its-commit-index',
    { 'exit-of-two': 'no progress' },
    core('elections', 'if (!granted) sendCommit(state, response);', ''),
  ),
  bug(
    'learner-misses-its-promotion',
    { 'promoted-learner': 'no progress' },
    core('elections', 'if (!granted) learnChange(state, message);', ''),
  ),
  bug(
    'never-leads-with-a-replaced-log',
    { 'replaced-log': 'no progress' },
    core('rejoining', '!isAtOrAfter(this.#discarded.end, end)', 'false'),
  ),
  bug(
    'constant-nonce',
    { 'second-loss': 'stale read' },
    core('rejoining', 'state.newRejoinEntry()', 'Uint8Array.of(114)'),
  ),
  bug(
    'forgets-its-vote',
    { 'restarted-voter': 'two leaders' },
    core('raft-state', 'term === this.term ? vote : NONE', 'NONE'),
  ),
  bug(
    'commits-an-earlier-term',
    { 'earlier-term': 'incomplete leader' },
    core('replication', ' || !log.holds(index, state.term)', ''),
  ),
  bug(
    'any-request-confirms-a-read',
    { 'reads-at-a-learner': 'stale read', 'reads-of-five': 'stale read' },
    core('reads', 'if (state.tracker.isQuorum(', 'if (read.from !== state.id || state.tracker.isQuorum('),
  ),
  bug(
    'acknowledges-while-rejoining',
    { 'deposed-leader': 'different entries' },
    core('following', 'if (state.isPassive) {', 'if (false) {'),
  ),
  bug(
    'rejoins-before-the-commit',
    { 'forgotten-vote': 'incomplete leader' },
    core('rejoining', ' && this.#entry.index <= state.log.committed', ''),
  ),
  bug(
    'rejoins-with-any-entry',
    { 'deposed-leader': 'different entries' },
    core('rejoining', ' && equalBytes(entry.data, data)', ''),
  ),
  bug(
    'confirms-reads-while-rejoining',
    { 'reads-after-a-loss': 'stale read' },
    core('following', 'if (state.isPassive) response', 'if (false) response'),
  ),
  bug('reads-while-rejoining', { 'reads-after-a-loss': 'stale read' }, core('reads', ' || state.isPassive', '')),
  bug(
    'ignores-a-pending-addition',
    { 'missed-promotion': 'incomplete leader' },
    core('two-voters', 'addsVoter(entry) || ', ''),
  ),
  bug(
    'ignores-its-pending-removal',
    { 'two-to-one': 'incomplete leader' },
    core('two-voters', ' || removesVoter(entry, id)', ''),
  ),
  bug(
    'commits-beyond-a-change',
    { 'three-to-two-commit': 'incomplete leader', 'one-to-two': 'incomplete leader' },
    NO_COMMIT_LIMIT,
  ),
  bug('elected-by-a-removed-voter', { 'three-to-two-election': 'two leaders' }, NO_REQUIRED_VOTERS),
  bug(
    'never-counts-an-abstention',
    { 'two-voters': 'no progress' },
    core('elections', 'isInEveryQuorum(state) ?', 'false ?'),
  ),
  bug(
    'forgets-the-discarded-log',
    { 'discarded-log': 'incomplete leader' },
    core('rejoining', ' && isAtOrAfter({ index, term: logTerm }, this.#discarded.end)', ''),
  ),
  bug(
    'responds-before-the-sync',
    { 'slow-disk': 'incomplete leader' },
    core('raft-state', 'return !message.reject || isAbstention(message);', 'return false;'),
  ),
  bug(
    'forwards-without-a-term',
    { 'retried-write': 'write applied twice' },
    core('proposals', 'forward(state, payloads, state.term)', 'forward(state, payloads, ANY_TERM)'),
  ),
  bug(
    'votes-below-the-floor',
    {
      'emptied-joiner': 'incomplete leader',
      'joiner-after-a-removal': 'incomplete leader',
      'joiner-after-an-addition': 'incomplete leader',
      'joiner-and-a-pending-removal': 'incomplete leader',
    },
    core('elections', ' && reachesFloor', ''),
  ),
  bug(
    'campaigns-below-the-floor',
    { 'joiner-and-a-partial-log': 'incomplete leader' },
    core('raft-state', ' && this.voteFloor === undefined', ''),
  ),
  bug(
    'never-lowers-the-floor',
    { 'joiner-and-a-crashed-leader': 'no progress' },
    core('raft', 'state.newcomer = { ...newcomer, voteFloor };', ''),
  ),
  bug(
    'believes-an-emptied-voter',
    { 'joiner-and-an-emptied-voter': 'incomplete leader' },
    check('!isRejoining(responses.get(id))', 'true'),
  ),
  bug(
    'takes-the-floor-from-a-rejoining-voter',
    { 'joiner-and-a-rejoining-voter': 'no progress' },
    check('ends = [...ofWitnesses]', 'ends = [...ofVoters]'),
  ),
  bug(
    'asks-no-learner-for-its-commit-index',
    { 'joiner-and-a-later-term': 'no progress' },
    core('elections', ' || type === MessageType.MsgPreVote;\n    if (id', ';\n    if (id'),
  ),
  bug(
    'refuses-a-pre-vote-in-an-earlier-term',
    { 'two-to-one-in-a-later-term': 'no progress' },
    core('elections', 'Math.max(state.term, message.term - 1)', 'state.term'),
  ),
  bug(
    'joins-beside-a-silent-voter',
    { 'joiner-and-a-silent-leader': 'incomplete leader' },
    check('mayMissLeader &&', 'false &&'),
  ),
  bug(
    'ignores-a-silent-removed-leader',
    { 'joiner-and-a-removed-leader': 'incomplete leader' },
    check(' || followsSilentLeader(responses)', ''),
  ),
  bug(
    'ignores-what-a-removed-leader-sent',
    { 'joiner-and-a-removed-leader': 'incomplete leader' },
    check('if (progress.leadership?.leader === id)', 'if (false)'),
  ),
  bug(
    'trusts-a-deposed-leader',
    { 'joiner-and-a-deposed-leader': 'incomplete leader' },
    check('term === latestTerm && ', ''),
  ),
  bug(
    'ignores-the-unsynced-entries-of-the-leader',
    { 'joiner-and-a-slow-leader': 'incomplete leader' },
    check('if (progress?.leadership?.leader !== id)', 'if (true)'),
  ),
  bug(
    'reads-below-an-announcement',
    { 'announced-reads': 'stale read', 'announced-among-two': 'stale read' },
    core(
      'reads',
      'PendingRead = { from, context, index: commitBound(state) }',
      'PendingRead = { from, context, index: state.log.committed }',
    ),
  ),
  // Either rule alone protects the early reads.
  bug(
    'early-reads-below-an-early-announcement',
    { 'announced-early-reads': 'stale read' },
    core('announcements', ' || !state.committedInTerm', ''),
    core(
      'reads',
      'confirm(state, { from, context, index: commitBound(state) })',
      'confirm(state, { from, context, index: state.log.committed })',
    ),
  ),
  bug(
    'announces-beyond-a-change',
    { 'announced-to-a-removed-voter': 'incomplete leader' },
    core('announcements', 'if (state.pendingConfIndex > log.applied) return false;', ''),
  ),
  bug(
    'commits-while-rejoining',
    { 'announced-by-a-deposed-leader': 'different entries' },
    core('announcements', 'if (state.isPassive) return;', ''),
  ),
  bug(
    'announces-to-a-learner',
    { 'announced-changes': 'incomplete leader' },
    core('announcements', ' || !tracker.isQuorum(state.id, id)', ''),
  ),
  bug(
    'commits-before-its-own-sync',
    { 'announced-slow-disks': 'incomplete leader' },
    core('announcements', 'state.announced, state.log.durable', 'state.announced, state.log.lastIndex'),
  ),
  bug(
    'keeps-an-announcement-of-an-earlier-term',
    { 'announced-terms': 'incomplete leader' },
    core('raft-state', 'this.announced = 0;', ''),
  ),
];
