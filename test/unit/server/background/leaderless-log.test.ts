import { expect, test } from 'vitest';
import { LeaderlessLog, type LeaderlessLogDeps } from '#server/background/leaderless-log.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

function start(state: Partial<LeaderlessLogDeps['raft']> = {}, down: readonly bigint[] = []) {
  const clock = new ManualClock();
  const lines: Record<string, unknown>[] = [];
  const configuration = { voters: new Set([1n, 2n, 3n]), votersOutgoing: new Set() };
  const raft = { id: 1n, term: 2, hearsLeader: false, configuration, ...state };
  const transport = { peers: () => [2n, 3n], problemWith: (id: bigint) => (down.includes(id) ? 'refused' : undefined) };
  const logger = { warn: (message: string, fields: object) => lines.push({ message, ...fields }) };
  const log = new LeaderlessLog({ raft, transport, electionMs: 1000, clock, logger } as unknown as LeaderlessLogDeps);
  log.start();
  return { clock, lines, raft, log };
}

test('logs after 5 consecutive election timeouts without a leader, and then every 30 until it is stopped', () => {
  const { clock, lines, raft, log } = start({}, [3n]);
  for (const hearsLeader of [false, true, false]) {
    raft.hearsLeader = hearsLeader;
    clock.advance(4000);
  }
  expect(lines).toEqual([]);
  clock.advance(60_000);
  expect(lines).toMatchObject([{ seconds: 5, peers: { 2: 'connected', 3: 'refused' } }, { seconds: 35 }]);
  log.stop();
  expect(clock.hasTimers).toBe(false);
});

test.each<[string, Partial<LeaderlessLogDeps['raft']>, bigint[]]>([
  ['it has lost its log', { hasLostLog: true, isCatchingUp: true, hearsLeader: true }, []],
  ['since it started without data', { term: 0, isCatchingUp: true }, []],
  ['it has not caught up', { isCatchingUp: true }, []],
  ['while it installs a snapshot', { awaitsSnapshot: true }, []],
  ['it is not a voter', { id: 4n }, []],
  ['it reaches 1 of 3 voters, and a quorum is 2', {}, [2n, 3n]],
  ['a quorum of voters is connected', {}, [3n]],
])('gives the reason "%s"', (reason, state, down) => {
  const { clock, lines } = start(state, down);
  clock.advance(5000);
  expect(lines).toMatchObject([{ reason: expect.stringContaining(reason) }]);
});
