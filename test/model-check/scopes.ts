/** The scopes of the search. README.md describes the actions, and docs/internals/raft.md what each scope covers. */

export interface Scope {
  readonly name: string;
  /** Members are numbered from 1: the voters, then the learners, then the joiners, which have not been added yet. */
  readonly voters: number;
  readonly learners?: number;
  readonly joiners?: number;
  /** Default: off. A pre-vote only withholds elections. */
  readonly preVote?: boolean;
  /** Pre-vote and check-quorum are on, and a snapshot takes time. Default: only while a state is healed. */
  readonly isProduction?: boolean;
  /** An append carries one entry. Default: all that are due. */
  readonly splitsAppends?: boolean;
  /** A leader announces each sync, so that followers commit. Default: never. */
  readonly announces?: boolean;
  /** The actions before the search. `settle` delivers all messages. */
  readonly prefix?: string;
  /** How often the actions may occur in a run. A key is a regular expression for the first words of their names. */
  readonly budgets: Readonly<Record<string, number>>;
  /** Heals every state, with every minority down. Default: a sample of the states, with one minority each. */
  readonly healsAll?: boolean;
  /** Left out by --quick. */
  readonly isSlow?: boolean;
}

const ANY = Infinity;
const LED = 'timeout 1; settle';
/** Member 1 still leads term 2, and the others have committed an entry in term 3. */
const DEPOSED = 'timeout 1; exchange 1 2; timeout 2; exchange 2 3; cut 2 1';
/** Member 3 has lost its disk, and the leader has no record of its log. */
const EMPTIED = 'timeout 1; exchange 1 2; cut 1 3; lose-disk 3 1';
/** Member 3 has joined and caught up, and has not published its client URLs. */
const JOINED = `${LED}; add 3 at 1; settle; join 3 1; query 3 1; query 3 2; conclude 3; heartbeat 1 3`;
/** The same for member 5. */
const FIFTH_JOINED = `${LED}; add 5 at 1; settle; join 5 1; query 5 1; query 5 2; query 5 3; query 5 4; conclude 5; heartbeat 1 5`;
/** Member 4 holds the vote of member 5 for term 3, which no other member has seen. Member 5 has lost its disk. */
const FORGOTTEN_VOTE = 'timeout 4; cut 4 3; timeout 4; exchange 4 5; cut 4 1; cut 4 2; lose-disk 5 1';

const LOSSES: readonly Scope[] = [
  {
    name: 'deposed-leader',
    voters: 3,
    budgets: { exchange: ANY, heartbeat: ANY, timeout: 2, propose: 1, 'lose-disk 3': 1, cut: 1 },
  },
  {
    name: 'deposed-snapshot',
    voters: 3,
    prefix: DEPOSED,
    budgets: { exchange: ANY, heartbeat: ANY, compact: 1, 'lose-disk 3': 1, propose: 1 },
  },
  {
    name: 'forgotten-vote',
    voters: 5,
    prefix: FORGOTTEN_VOTE,
    budgets: { 'exchange (1 [235]|3 4|4 5)': ANY, 'timeout 1': 1, 'propose 1': 1 },
  },
  {
    name: 'every-message',
    voters: 3,
    prefix: `${LED}; propose 1`,
    budgets: { deliver: ANY, 'lose-disk 3': 1, 'timeout 2': 1 },
  },
  {
    name: 'reads-after-a-loss',
    voters: 3,
    prefix: DEPOSED,
    budgets: { exchange: ANY, heartbeat: ANY, 'lose-disk': 1, read: 1, timeout: 1, deliver: 1 },
  },
  {
    name: 'two-losses',
    voters: 3,
    prefix: LED,
    budgets: { exchange: ANY, heartbeat: ANY, 'lose-disk': 2, timeout: 2 },
  },
  {
    name: 'second-loss',
    voters: 3,
    // Member 1 has committed the first rejoin entry of member 3, and has no acknowledgement from it.
    prefix: `${EMPTIED}; beat 1 3; deliver 1 3; deliver 3 1; deliver 3 1; exchange 1 2`,
    budgets: {
      'deliver (1 3|3 1)|exchange 2 3': ANY,
      'cut 3 1': 1,
      'timeout 2': 1,
      'lose-disk 3': 1,
      'beat 1 3': 1,
      'read 3': 1,
    },
  },
  {
    name: 'two-of-five',
    voters: 5,
    prefix: `${LED}; propose 1; exchange 1 4; exchange 1 5; lose-disk 4 1; cut 1 2; cut 1 3; cut 1 4; step-down 1`,
    budgets: { exchange: ANY, 'lose-disk 5': 1, 'timeout [12]': 1 },
  },
  {
    name: 'crash-while-rejoining',
    voters: 3,
    prefix: `${DEPOSED}; lose-disk 3 1; step-down 2; timeout 2`,
    budgets: { exchange: ANY, heartbeat: 1, 'sync 3': ANY, 'stall 3': 1, 'crash 3': 1, 'timeout|propose': 1 },
  },
  {
    name: 'lost-wal',
    voters: 3,
    prefix: LED,
    budgets: { exchange: ANY, heartbeat: ANY, compact: 1, 'lose-wal': 1, propose: 1, timeout: 1 },
  },
  {
    name: 'emptied-learner',
    voters: 2,
    learners: 1,
    prefix: LED,
    budgets: { exchange: ANY, heartbeat: ANY, 'lose-disk 3': 1, 'add 3': 1, propose: 1, timeout: 1 },
  },
  {
    name: 'emptied-joiner',
    voters: 2,
    joiners: 1,
    prefix: JOINED,
    budgets: {
      exchange: ANY,
      heartbeat: ANY,
      'query|conclude': ANY,
      'publish 3|propose': 1,
      'lose-disk 3': 1,
      timeout: 1,
    },
  },
  {
    name: 'joiner-and-an-emptied-voter',
    voters: 2,
    joiners: 1,
    // Only members 1 and 3 know that member 3 has run.
    prefix: `${JOINED}; publish 3; exchange 1 3; cut 1 2; lose-disk 3 2`,
    budgets: { exchange: ANY, 'query|conclude': ANY, 'lose-disk 1': 1, timeout: 1 },
  },
  {
    name: 'joiner-after-a-removal',
    voters: 4,
    joiners: 1,
    // Members 3 and 4 have missed the removal, so their quorum is still three of five.
    prefix: `${FIFTH_JOINED}; remove 4 at 1; exchange 1 2; exchange 1 5; lose-disk 5 1; query 5 1; query 5 2; query 5 3`,
    budgets: { exchange: ANY, conclude: 1, 'timeout [34]': 1 },
  },
  {
    name: 'joiner-and-a-silent-leader',
    voters: 4,
    joiners: 1,
    prefix: `${FIFTH_JOINED}; propose 1; exchange 1 5; lose-disk 5 2; query 5 2; query 5 3; query 5 4`,
    budgets: { exchange: ANY, 'query 5 1': 1, conclude: 1, 'timeout 3': 1 },
  },
  {
    name: 'joiner-and-a-deposed-leader',
    voters: 4,
    joiners: 1,
    // Member 1 still leads term 2. Member 2 leads term 3, and does not respond.
    prefix: `${FIFTH_JOINED}; timeout 2; cut 2 5; deliver 2 3; deliver 2 4; deliver 3 2; deliver 4 2; exchange 2 5; lose-disk 5 1`,
    budgets: { exchange: ANY, 'query 5 [134]': 3, conclude: 1, 'timeout 4': 1 },
  },
  {
    name: 'joiner-and-a-slow-leader',
    voters: 2,
    joiners: 1,
    // The leader has sent an entry that is not on its own disk yet.
    prefix: `${JOINED}; stall 1; propose 1; exchange 1 3; lose-disk 3 1`,
    budgets: { exchange: ANY, resume: ANY, 'query|conclude': ANY, timeout: 1, 'cut 1': 1 },
  },
  {
    name: 'joiner-and-a-pending-removal',
    voters: 2,
    joiners: 1,
    // Member 3 has acknowledged a removal that member 2 has missed.
    prefix: `${JOINED}; remove 2 at 1; cut 1 2; deliver 1 3; lose-disk 3 1`,
    budgets: { exchange: ANY, 'query|conclude': ANY, 'step-down 1': 1, timeout: 2, 'cut 3': 1 },
  },
  {
    name: 'joiner-and-any-removal',
    voters: 2,
    joiners: 1,
    prefix: `${JOINED}; propose 1`,
    budgets: { exchange: ANY, 'query|conclude': ANY, remove: 1, 'lose-disk 3': 1, timeout: 1 },
  },
  {
    name: 'joiner-and-a-removed-leader',
    voters: 3,
    joiners: 1,
    // All have applied the removal of member 1, which still leads. Only member 4 has acknowledged the entry after it.
    prefix: `${LED}; add 4 at 1; settle; join 4 1; query 4 1; query 4 2; query 4 3; conclude 4; heartbeat 1 4; remove 1 at 1; propose 1; deliver 1 2; deliver 1 3; deliver 2 1; deliver 3 1; exchange 1 4; cut 1 2; cut 1 3; beat 1 2; beat 1 3; deliver 1 2; deliver 1 3; lose-disk 4 2`,
    budgets: { exchange: ANY, 'query|conclude': ANY, 'timeout 3': 1 },
  },
  {
    name: 'joiner-and-a-learner',
    voters: 2,
    learners: 1,
    joiners: 1,
    // Member 2 has missed the removal of member 1, which does not respond. The learner has applied it.
    prefix: `${LED}; add 4 at 1; settle; join 4 1; query 4 1; query 4 2; conclude 4; heartbeat 1 4; remove 1 at 1; exchange 1 4; exchange 1 3; lose-disk 4 3`,
    budgets: { exchange: ANY, 'query 4 [23]|conclude': ANY, timeout: 1 },
  },
  {
    name: 'joiner-after-an-addition',
    voters: 2,
    joiners: 2,
    // Member 2 has missed the addition, so its quorum is still two of three.
    prefix: `${JOINED}; add 4 at 1; cut 1 2; exchange 1 3; cut 1 2; join 4 1; query 4 1; query 4 3; conclude 4; heartbeat 1 4; lose-disk 3 1`,
    budgets: { exchange: ANY, 'query 3|conclude 3': ANY, 'crash 3': 1, 'timeout 2': 1 },
  },
  {
    name: 'joiner-and-a-partial-log',
    voters: 2,
    joiners: 1,
    splitsAppends: true,
    // The next leader sends member 3 the log again, entry by entry.
    prefix: `${JOINED}; propose 1; exchange 1 3; cut 1 2; lose-disk 3 1; query 3 1; query 3 2; conclude 3; step-down 1; timeout 1; cut 1 2; deliver 1 3; deliver 3 1; cut 1 2`,
    budgets: { 'deliver (1 3|3 1)': ANY, 'exchange 2 3': ANY, 'timeout [23]': 1 },
  },
  {
    name: 'joiner-and-a-crashed-leader',
    voters: 1,
    joiners: 1,
    // The vote floor is an entry that the leader may never sync.
    prefix: `timeout 1; add 2 at 1; stall 1; propose 1; join 2 1; query 2 1; conclude 2`,
    budgets: { exchange: ANY, heartbeat: 1, resume: ANY, 'query|conclude': ANY, crash: 2, timeout: 1 },
  },
  {
    name: 'joiner-and-a-rejoining-voter',
    voters: 3,
    joiners: 1,
    // Walk 5752382. After a crash of the leader, only member 2 holds its rejoin entry, and it cannot campaign.
    prefix: 'lose-wal 2 1; timeout 1; exchange 1 3; add 4 at 1; exchange 1 3; stall 1; exchange 1 2; join 4 1',
    budgets: { exchange: 3, 'query|conclude': ANY, 'crash 1': 1, timeout: 1 },
  },
  {
    name: 'joiner-and-a-later-term',
    voters: 3,
    learners: 1,
    joiners: 1,
    // Only member 1 and the learner know that the last entry of term 2 is committed, and only they hold an entry of term 3.
    prefix: `${LED}; add 5 at 1; settle; propose 1; deliver 1 2; deliver 1 3; deliver 2 1; deliver 3 1; cut 1 2; cut 1 3; step-down 1; timeout 1; deliver 1 2; deliver 1 3; deliver 2 1; deliver 3 1; exchange 1 4; cut 1 2; cut 1 3; join 5 2`,
    budgets: { 'query|conclude': ANY },
    healsAll: true,
  },
  {
    name: 'rollback',
    voters: 3,
    prefix: LED,
    budgets: { exchange: ANY, heartbeat: ANY, 'copy-disk 3': 1, 'roll-back 3': 1, propose: 1, timeout: 2 },
  },
  {
    name: 'discarded-log',
    voters: 3,
    prefix: LED,
    budgets: { exchange: ANY, heartbeat: ANY, 'discard-log': 1, propose: 1, timeout: 2 },
  },
  {
    name: 'damaged-database',
    voters: 3,
    prefix: LED,
    budgets: { exchange: ANY, adopt: ANY, damage: 2, propose: 1, timeout: 1 },
  },
];

const TWO_VOTERS: readonly Scope[] = [
  {
    name: 'two-voters',
    voters: 2,
    preVote: true,
    prefix: LED,
    budgets: { deliver: ANY, 'lose-disk': 1, 'propose|read': 1, timeout: 2, beat: 1 },
  },
  {
    name: 'missed-removal',
    voters: 3,
    learners: 1,
    prefix: LED,
    budgets: { exchange: ANY, 'remove 3': 1, 'lose-disk 1': 1, 'timeout 2': 2, 'cut 1': 1 },
  },
  {
    name: 'missed-promotion',
    voters: 2,
    learners: 1,
    prefix: `${LED}; add 3 at 1; deliver 1 2; deliver 2 1; cut 1 2`,
    budgets: { exchange: ANY, 'compact 1': 1, propose: 1, 'lose-wal 1': 1, 'timeout 2': 2, 'cut 1': 1 },
  },
  {
    name: 'lagging-learner',
    voters: 2,
    learners: 2,
    prefix: `${LED}; add 3 at 1; exchange 1 2; exchange 1 3; cut 1 4`,
    budgets: { exchange: ANY, propose: 1, 'lose-disk 1': 1, 'timeout 2': 2, 'cut 1': 1 },
  },
  {
    name: 'three-to-two-commit',
    voters: 3,
    prefix: `${LED}; pause 1; remove 3 at 1; deliver 1 2; propose 1; deliver 2 1`,
    budgets: { exchange: ANY, resume: ANY, 'cut 1': 1, 'beat 1': 1, 'lose-disk 1': 1, timeout: 1 },
  },
  {
    name: 'three-to-two-election',
    voters: 3,
    prefix: `${LED}; remove 3 at 1; deliver 1 2; deliver 1 3; deliver 2 1`,
    budgets: { exchange: ANY, 'step-down': 1, 'lose-disk 2': 1, timeout: 2, cut: 1 },
  },
  {
    name: 'one-to-two',
    voters: 1,
    learners: 1,
    splitsAppends: true,
    prefix: LED,
    budgets: { deliver: ANY, resume: ANY, 'pause 1': 1, 'add 2': 1, propose: 1, 'lose-disk': 1, timeout: 1 },
  },
  {
    name: 'two-to-one',
    voters: 2,
    prefix: LED,
    budgets: { deliver: ANY, remove: 1, propose: 1, 'lose-disk': 1, timeout: 1, cut: 1 },
  },
  {
    name: 'two-to-one-in-a-later-term',
    voters: 2,
    // Only member 1 knows that its removal is committed. It has the longer log, and never campaigns again.
    prefix: `${LED}; remove 1 at 1; propose 1; deliver 1 2; deliver 2 1; cut 1 2`,
    budgets: { 'deliver 2 1': ANY, 'timeout 2': 2, cut: 2 },
    healsAll: true,
  },
];

const OTHER_DEPARTURES: readonly Scope[] = [
  {
    name: 'slow-disk',
    voters: 3,
    prefix: LED,
    budgets: { exchange: ANY, sync: ANY, stall: 1, crash: 1, propose: 1, timeout: 1 },
  },
  {
    name: 'removal',
    voters: 3,
    prefix: LED,
    budgets: { exchange: ANY, sync: ANY, heartbeat: 1, 'remove [12]': 1, 'stall 1': 1, crash: 1, timeout: 1 },
  },
  {
    name: 'replacement',
    voters: 3,
    learners: 1,
    prefix: LED,
    budgets: { exchange: ANY, 'add 4': 1, 'remove [12]': 1, timeout: 1 },
  },
  {
    name: 'retried-write',
    voters: 3,
    prefix: LED,
    budgets: { exchange: ANY, 'write [12]': 1, timeout: 2, 'reorder|compact': 1 },
  },
  {
    name: 'reads',
    voters: 3,
    prefix: LED,
    budgets: { exchange: ANY, read: 1, propose: 1, timeout: 1, 'deliver|reorder|drop': 2 },
  },
  {
    name: 'transfer',
    voters: 3,
    preVote: true,
    prefix: LED,
    budgets: { exchange: ANY, transfer: 1, 'propose|read': 1, timeout: 1, 'lose-disk 3': 1 },
  },
  {
    name: 'snapshot',
    voters: 3,
    prefix: `${LED}; propose 1; exchange 1 2; cut 1 3; compact 1`,
    budgets: {
      exchange: ANY,
      heartbeat: 2,
      resume: ANY,
      '(pause|stall) 3': 1,
      '(crash|lose-disk) 3': 1,
      'propose|compact 2': 1,
      timeout: 1,
    },
  },
];

/** `deliver` lets a follower commit while the leader has not heard of it. */
const FOLLOWER_COMMITS: readonly Scope[] = [
  {
    name: 'announced-reads',
    voters: 3,
    prefix: LED,
    budgets: { exchange: ANY, 'deliver|drop': 3, propose: 1, read: 1, timeout: 1 },
  },
  {
    name: 'announced-early-reads',
    voters: 3,
    splitsAppends: true,
    // Member 1 leads again, and member 2 will first acknowledge an entry of the earlier term.
    prefix: `${LED}; propose 1; exchange 1 3; cut 1 2; step-down 1; timeout 1; cut 1 2; deliver 1 3; deliver 3 1; cut 1 3`,
    budgets: { 'deliver (1 2|2 1)': ANY, 'exchange 1 3': ANY, propose: 1, 'read 1': 1 },
  },
  {
    name: 'announced-slow-disks',
    voters: 3,
    prefix: LED,
    budgets: {
      exchange: ANY,
      sync: ANY,
      'stall [12]': 1,
      'crash [12]': 1,
      propose: 1,
      'timeout 3': 1,
      'deliver 1 2': 2,
    },
  },
  {
    name: 'announced-terms',
    voters: 3,
    // Member 2 has an announcement, and lacks its entry.
    prefix: `${LED}; propose 1; drop 1 2; deliver 1 2; cut 1 3; timeout 3; stall 3`,
    budgets: { exchange: ANY, sync: ANY, deliver: 1, 'crash 3': 1, timeout: 2 },
  },
  {
    name: 'announced-losses',
    voters: 3,
    prefix: LED,
    budgets: { exchange: ANY, heartbeat: 1, 'deliver 1': 2, propose: 1, 'lose-disk [12]': 1, timeout: 1, cut: 1 },
  },
  {
    name: 'announced-by-a-deposed-leader',
    voters: 3,
    prefix: DEPOSED,
    budgets: { exchange: ANY, heartbeat: ANY, deliver: 1, 'lose-disk 3': 1, propose: 1, read: 1 },
  },
  {
    name: 'announced-rollback',
    voters: 3,
    prefix: LED,
    budgets: {
      exchange: ANY,
      heartbeat: 1,
      'deliver 1 3': 2,
      'copy-disk 3': 1,
      'roll-back 3': 1,
      propose: 2,
      timeout: 1,
    },
  },
  {
    name: 'announced-to-a-removed-voter',
    voters: 3,
    prefix: `${LED}; pause 1; remove 3 at 1; deliver 1 2; propose 1; deliver 2 1`,
    budgets: { exchange: ANY, resume: ANY, 'cut 1': 1, 'beat 1': 1, 'lose-disk 1': 1, timeout: 1 },
  },
  {
    name: 'announced-changes',
    voters: 3,
    learners: 1,
    prefix: LED,
    budgets: { exchange: ANY, 'add 4|remove [13]': 1, propose: 1, 'deliver 1': 2, 'timeout 2': 1 },
  },
  {
    name: 'announced-among-two',
    voters: 2,
    prefix: LED,
    budgets: { deliver: ANY, propose: 1, 'lose-disk': 1, 'read|remove': 1, timeout: 1 },
  },
];

const TEXTBOOK: readonly Scope[] = [
  { name: 'restarted-voter', voters: 3, budgets: { exchange: ANY, deliver: 2, 'timeout [12]': 2, 'crash 3': 1 } },
  {
    name: 'earlier-term',
    voters: 3,
    splitsAppends: true,
    // Figure 8 of the paper: members 1 and 3 have led, and each alone holds an entry at the same index.
    prefix:
      'timeout 1; deliver 1 3; deliver 3 1; cut 1 2; cut 1 3; timeout 3; deliver 3 1; deliver 3 2; deliver 2 3; cut 3 1; cut 3 2; cut 1 3; timeout 1; deliver 1 3; cut 3 1',
    budgets: { 'deliver (1 2|2 1)': ANY, exchange: ANY, timeout: 1 },
  },
  {
    name: 'reads-at-a-learner',
    voters: 3,
    learners: 1,
    prefix: LED,
    budgets: { exchange: ANY, 'timeout 2': 1, read: 1 },
  },
  {
    name: 'reads-of-five',
    voters: 5,
    prefix: `${LED}; timeout 2`,
    budgets: { exchange: ANY, 'read [15]': 1 },
  },
];

const PROGRESS: readonly Scope[] = [
  {
    name: 'rejoin-by-snapshot',
    voters: 3,
    prefix: `${EMPTIED}; compact 1`,
    budgets: { exchange: ANY, 'send-snapshot': ANY, 'heartbeat 1 3': 2, 'cut 1 3|compact 1|crash 3': 1 },
  },
  {
    name: 'promoted-learner',
    voters: 2,
    joiners: 1,
    prefix: `${LED}; add-learner 3 at 1; settle; join 3 1; query 3 1; query 3 2; conclude 3; heartbeat 1 3; add 3 at 1; deliver 1 2; propose 1; exchange 1 3`,
    budgets: { exchange: ANY, 'deliver 2 1': 1, 'beat 1 2': 1, 'cut 1': 2 },
  },
  {
    name: 'added-learner',
    voters: 1,
    joiners: 1,
    prefix: 'timeout 1',
    budgets: { 'exchange|join|query|conclude': ANY, 'add-learner': 1, add: 1, heartbeat: 1, 'compact 1|crash': 1 },
  },
  {
    name: 'replaced-log',
    voters: 4,
    prefix:
      'compact 1; discard-log 3; timeout 1; deliver 1 2; deliver 1 4; deliver 2 1; deliver 4 1; deliver 1 2; deliver 1 4; deliver 2 1; deliver 4 1; cut 1 2; cut 1 4',
    budgets: { exchange: ANY, 'send-snapshot': ANY, 'crash 3': 1 },
  },
  {
    name: 'exit-of-three',
    voters: 3,
    prefix: LED,
    budgets: { exchange: ANY, 'remove [12]': 1, deliver: 1, 'cut 1|crash 1': 1 },
  },
  { name: 'exit-of-two', voters: 2, prefix: LED, budgets: { deliver: ANY, remove: 1, propose: 1, cut: 1, crash: 1 } },
];

/** These have larger budgets, and fewer restrictions on which member acts. */
const WIDE: readonly Scope[] = [
  {
    name: 'wide-elections',
    voters: 3,
    budgets: { exchange: ANY, timeout: 3, 'lose-disk 3': 1, 'deliver|cut': 2, propose: 1 },
  },
  {
    name: 'wide-shrinking',
    voters: 3,
    prefix: LED,
    budgets: { exchange: ANY, 'remove [12]': 1, 'lose-disk': 1, timeout: 2, 'deliver|cut': 2 },
  },
  {
    name: 'wide-growing',
    voters: 2,
    learners: 1,
    prefix: LED,
    budgets: { exchange: ANY, 'add 3': 1, 'lose-disk': 1, 'timeout|propose': 2, 'deliver|cut': 2 },
  },
  {
    name: 'wide-replacing',
    voters: 2,
    learners: 1,
    prefix: LED,
    budgets: { exchange: ANY, 'add 3|remove': 2, 'lose-disk': 1, timeout: 2, cut: 1 },
  },
  {
    name: 'wide-four-voters',
    voters: 4,
    prefix: LED,
    budgets: { exchange: ANY, 'lose-disk [14]': 1, 'timeout [23]': 1, 'remove 3|propose': 1 },
  },
  { name: 'wide-five-voters', voters: 5, prefix: FORGOTTEN_VOTE, budgets: { exchange: ANY, 'timeout 1': 1 } },
  {
    name: 'wide-joiner',
    voters: 2,
    joiners: 1,
    prefix: JOINED,
    budgets: {
      exchange: ANY,
      heartbeat: ANY,
      'query|conclude': ANY,
      'publish 3|propose': 1,
      'lose-disk 3': 1,
      timeout: 2,
    },
  },
  {
    name: 'wide-two-voters',
    voters: 2,
    prefix: LED,
    budgets: { deliver: ANY, 'lose-disk': 2, 'propose|read': 1, timeout: 2, 'reorder|drop': 1 },
  },
];

export const SCOPES: readonly Scope[] = [
  ...LOSSES,
  ...TWO_VOTERS,
  ...OTHER_DEPARTURES,
  ...FOLLOWER_COMMITS.map((scope) => ({ ...scope, announces: true })),
  ...TEXTBOOK,
  ...PROGRESS.map((scope) => ({ ...scope, isProduction: true, healsAll: true })),
  ...WIDE.map((scope) => ({ ...scope, isSlow: true })),
];
