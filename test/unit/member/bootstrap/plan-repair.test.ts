import { describe, expect, test } from 'vitest';
import { planRepair, type RepairFacts, type RepairStep } from '#member/bootstrap/repair/plan-repair.ts';

const at = (appliedIndex: number) => ({ verdict: 'sound', appliedIndex }) as const;
const tried = (...steps: RepairStep[]) => new Set<RepairStep>(['restore-meta-page', ...steps]);

const HEALTHY: RepairFacts = {
  mode: 'automatic',
  database: at(150),
  wal: 'sound',
  tail: { continuesFrom: 100, lastIndex: 200 },
  readFailure: undefined,
  hasSnapshot: false,
  setAside: undefined,
  wasOutvoted: false,
  needsLeaderSnapshot: false,
  peers: 'voters',
  offered: undefined,
  hasBackup: false,
  tried: tried(),
};

type Facts = Partial<RepairFacts>;
const DAMAGED: Facts = { database: { verdict: 'damaged', areRevisionsSound: false } };
const BAD_INDEX: Facts = { database: { verdict: 'damaged', areRevisionsSound: true } };
const UNREADABLE: Facts = { database: { verdict: 'unreadable', areRevisionsSound: false }, readFailure: 'file' };
const OUTVOTED: Facts = { database: { verdict: 'outvoted' }, wasOutvoted: true };
const FULL_WAL: Facts = { tail: { continuesFrom: 0, lastIndex: 200 } };
const LOST_LOG: Facts = { wal: 'damaged', tail: undefined };
const UNREADABLE_LOG: Facts = { wal: 'unreadable', tail: undefined, readFailure: 'file' };
const ALONE: Facts = { peers: 'none' };
const QUORUM: Facts = { offered: { state: true, log: true } };
const ONE_PEER: Facts = { offered: { state: true, log: false } };
const NO_PEER: Facts = { offered: { state: false, log: false } };
const NO_SPACE: Facts = { tried: tried('rebuild-indexes') };
const ETCD: Facts = { needsLeaderSnapshot: true };
const waiting = (appliedIndex?: number, isUnreadable = false): Facts => ({
  database: at(0),
  setAside: { appliedIndex, isUnreadable },
});
const BAD_INDEX_ASIDE: Facts = {
  database: at(0),
  setAside: { appliedIndex: undefined, isUnreadable: false, isRebuildable: true },
};
const merged = (parts: Facts[]): RepairFacts => Object.assign({ ...HEALTHY }, ...parts) as RepairFacts;

test.each<[string, RepairStep, Facts[]]>([
  ['sound files', 'open', []],
  ["another member's database", 'open', [{ database: { verdict: 'foreign' } }]],
  ['a recent read failure', 'retry-read', [UNREADABLE, FULL_WAL, { readFailure: 'recent' }]],
  ['failing storage in a cluster', 'retry-read', [UNREADABLE, QUORUM, { readFailure: 'storage' }]],
  ['failing storage under a sole member', 'refuse-unreadable', [UNREADABLE, ALONE, { readFailure: 'storage' }]],
  ['an unreadable database and a full WAL', 'replay-wal', [UNREADABLE, FULL_WAL, ALONE]],
  ['an unreadable database in a cluster', 'await-state', [UNREADABLE]],
  ['an unreadable database without a source', 'refuse-no-source', [UNREADABLE, ALONE]],
  ['an unreadable page and a lost log', 'refuse-no-source', [UNREADABLE, LOST_LOG, ALONE, { tried: new Set() }]],
  ['new damage', 'restore-meta-page', [DAMAGED, { tried: new Set() }]],
  ['a damaged index', 'rebuild-indexes', [BAD_INDEX]],
  ['a failed rebuild and a full WAL', 'replay-wal', [BAD_INDEX, NO_SPACE, FULL_WAL]],
  ['a failed rebuild and a healthy peer', 'await-state', [BAD_INDEX, NO_SPACE, ONE_PEER]],
  ['a failed rebuild and no healthy peer', 'await-peers', [BAD_INDEX, NO_SPACE, NO_PEER]],
  ['a sole member with a backup', 'restore-backup', [DAMAGED, ALONE, { hasBackup: true }]],
  [
    'a failed backup and a learner',
    'await-state',
    [DAMAGED, { peers: 'learners', hasBackup: true, tried: tried('restore-backup') }],
  ],
  ['a database behind its WAL', 'await-state', [{ database: at(99) }]],
  ['an outvoted database and a full WAL', 'await-state', [OUTVOTED, FULL_WAL]],
  ['a stored snapshot', 'open', [waiting(150), { hasSnapshot: true }]],
  ['a stored snapshot beside damage', 'await-state', [DAMAGED, { hasSnapshot: true }]],
  ['a sound database that was set aside', 'resume', [waiting(150)]],
  ['a sound database that was set aside, among etcd members', 'resume', [waiting(150), ETCD]],
  [
    'a database that was set aside because it differs from the quorum',
    'await-state',
    [waiting(150), { wasOutvoted: true }],
  ],
  ['a database that was set aside and is behind the WAL', 'await-state', [waiting(99)]],
  ['a database that was set aside and is ahead of the WAL', 'await-state', [waiting(201)]],
  ['a damaged index that was set aside', 'rebuild-indexes', [BAD_INDEX_ASIDE]],
  [
    'a damaged index that was set aside and differs from the quorum',
    'await-state',
    [BAD_INDEX_ASIDE, { wasOutvoted: true }],
  ],
  ['a damaged index that was set aside, after a failed rebuild', 'await-state', [BAD_INDEX_ASIDE, NO_SPACE]],
  ['an unreadable replacement and no healthy peer', 'await-peers', [waiting(), UNREADABLE, NO_PEER]],
  ['damage and an etcd leader', 'discard-log', [waiting(), ETCD]],
  ['an unreadable database and only an etcd leader', 'await-state', [waiting(undefined, true), ETCD, ONE_PEER]],
  ['an unreadable database and an etcd quorum', 'discard-log', [waiting(undefined, true), ETCD, QUORUM]],
  ['WAL damage among the applied entries', 'restart-wal', [{ wal: 'damaged' }, ALONE]],
  [
    'WAL damage after the applied entries, and a healthy quorum',
    'discard-log',
    [{ wal: 'damaged', database: at(99) }, QUORUM],
  ],
  [
    'WAL damage after the applied entries, and only one healthy peer',
    'await-peers',
    [{ wal: 'damaged', database: at(99) }, ONE_PEER],
  ],
  ['a lost log', 'ask-peers', [LOST_LOG]],
  ['a lost log and a quorum', 'replace-lost-log', [LOST_LOG, QUORUM]],
  ['a lost log and one peer', 'await-peers', [LOST_LOG, ONE_PEER]],
  ['a lost log and only a backup', 'refuse-no-source', [LOST_LOG, ALONE, { hasBackup: true }]],
  ['a WAL behind its database', 'replace-lost-log', [{ database: at(201) }, QUORUM]],
  ['a lost log and --force-new-cluster', 'replace-lost-log', [LOST_LOG, { mode: 'forced' }]],
  ['an unreadable log and --force-new-cluster', 'refuse-no-source', [UNREADABLE_LOG, { mode: 'forced' }]],
  ['a lost log in a copy', 'replace-lost-log', [LOST_LOG, ALONE, { mode: 'copy' }]],
  ['a damaged database in a copy', 'refuse-no-source', [DAMAGED, { mode: 'copy' }]],
  ['damage and --auto-repair=false', 'refuse-disabled', [BAD_INDEX, { mode: 'report' }]],
])('given %s, the next repair step is %s', (_, step, parts) => {
  expect(planRepair(merged(parts))).toBe(step);
});

describe('for every combination of facts', () => {
  const dimensions: Facts[][] = [
    [
      {},
      { database: at(99) },
      { database: at(201) },
      DAMAGED,
      BAD_INDEX,
      UNREADABLE,
      OUTVOTED,
      waiting(150),
      waiting(),
    ],
    [{}, FULL_WAL, { wal: 'damaged' }, LOST_LOG, UNREADABLE_LOG],
    [{}, ALONE, { peers: 'learners' }],
    [QUORUM, ONE_PEER, NO_PEER],
    [{}, NO_SPACE, { tried: new Set() }],
    [{}, { hasBackup: true }],
    [{}, { hasSnapshot: true }],
  ];
  const all = dimensions.reduce<Facts[][]>(
    (lists, next) => lists.flatMap((list) => next.map((part) => [...list, part])),
    [[]],
  );
  const stepsWith = (facts: Facts): RepairStep[] =>
    [...new Set(all.map((parts) => planRepair(merged([...parts, facts]))))].sort();

  test('after a recent read failure or a failure of the whole storage, the plan only retries or refuses', () => {
    expect(stepsWith({ readFailure: 'recent' })).toEqual(['retry-read']);
    expect(stepsWith({ readFailure: 'storage' })).toEqual(['refuse-unreadable', 'retry-read']);
  });

  test('the log is discarded or replaced only if the other members form a quorum', () => {
    expect(stepsWith(ONE_PEER).filter((step) => step.endsWith('-log'))).toEqual([]);
    expect(stepsWith(QUORUM).filter((step) => step.endsWith('-log'))).toEqual(['discard-log', 'replace-lost-log']);
  });

  test('--auto-repair=false replaces nothing', () => {
    expect(stepsWith({ mode: 'report' })).toEqual(['open', 'refuse-disabled', 'refuse-no-source', 'resume']);
  });
});
