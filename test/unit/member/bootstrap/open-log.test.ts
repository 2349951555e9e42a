/** How a member obtains its log: by bootstrapping, joining or reopening. */
import { describe, expect, test } from 'vitest';
import type { MemberState } from '#member/bootstrap/member-state.ts';
import { ConfChangeType, decodeConfChange, encodeConfChange, type EntryInit } from '#core/gen/raftpb.ts';
import { encodeMember } from '#core/membership/member.ts';
import { NO_PEERS } from '#server/peers/no-peers.ts';
import { PeerCallError, type PeerCalls, type PeerMembers, type PeerNetwork } from '#server/peers/peer-transport.ts';
import { DATABASE_DIR, DATA_DIR, DataDirectory, WAL_DIR, closeState, confStateOf } from './data-directory.ts';

const THREE = [
  '--name=a',
  '--initial-cluster=a=http://a:2380,b=http://b:2380,c=http://c:2380',
  '--initial-advertise-peer-urls=http://a:2380',
];
const JOINING = [...THREE, '--initial-cluster-state=existing'];

/** A network whose peers respond to member list requests with `members()`. */
function respondingWith(
  members: () => Promise<PeerMembers>,
  { cluster = '3.6.0' }: { cluster?: string | undefined } = {},
): PeerNetwork & { asked: string[][] } {
  const asked: string[][] = [];
  const calls: PeerCalls = {
    ...NO_PEERS.calls(undefined),
    versions: () =>
      Promise.resolve({ server: '3.6.0', cluster: cluster === '' ? undefined : cluster, storage: undefined }),
    members: (urls) => {
      asked.push([...urls]);
      return members();
    },
  };
  return { ...NO_PEERS, calls: () => calls, asked };
}

const unreachable = (): PeerNetwork & { asked: string[][] } =>
  respondingWith(() => Promise.reject(new PeerCallError('connection refused')));

function member(id: bigint, name: string, clientURLs: string[] = []) {
  return { id, name, peerURLs: [`http://${name || 'a'}:2380`], clientURLs, isLearner: false };
}

async function failure(opening: Promise<MemberState>): Promise<string> {
  return opening.then(
    () => 'opened',
    (error: unknown) => (error instanceof Error ? error.message : String(error)),
  );
}

function addition(index: number, id: bigint, term = 1): EntryInit {
  const context = encodeMember({ ...member(id, ''), peerURLs: [`http://${id}:2380`] });
  const type = ConfChangeType.ConfChangeAddNode;
  return { type: 1, term, index, data: encodeConfChange({ id: 0n, type, nodeId: id, context }) };
}

/** The rejoining state without its callback. */
function rejoiningOf({ rejoining }: MemberState): object | undefined {
  return rejoining && { ...rejoining, onCertain: undefined };
}

describe('bootstrapping a cluster', () => {
  test('starts the log with committed conf changes that are identical on every initial member', async () => {
    const states = await Promise.all(
      ['a', 'b'].map(async (name) => {
        const [, initialCluster = ''] = THREE;
        const flags = [`--name=${name}`, initialCluster, `--initial-advertise-peer-urls=http://${name}:2380`];
        const state = await new DataDirectory().open(flags, unreachable());
        await closeState(state);
        return state;
      }),
    );
    const [a, b] = states as [MemberState, MemberState];
    expect(a.entries).toEqual(b.entries);
    expect([a.clusterId, a.hardState]).toEqual([b.clusterId, { term: 1, vote: 0n, commit: 3 }]);
    expect(a.memberId).not.toBe(b.memberId);
    const ids = a.entries.map(({ data }) => decodeConfChange(data).nodeId);
    expect(ids).toEqual([...ids].sort((x, y) => (x < y ? -1 : 1)));
    expect(ids).toContain(a.memberId);
  });

  test('produces the same state after a power loss at any step', async () => {
    const directory = new DataDirectory();
    const uninterrupted = await directory.open(THREE, unreachable());
    await closeState(uninterrupted);
    let wasLost = true;
    for (let step = 1; wasLost; step++) {
      for (const seed of [1, 2, 3]) {
        const interrupted = new DataDirectory(seed);
        interrupted.files.faults.powerLossAtStep = interrupted.files.steps + step;
        const opened = await interrupted.untilPowerLoss(() => interrupted.open(THREE, unreachable()));
        wasLost = interrupted.files.powerLost;
        if (opened !== undefined) {
          await closeState(opened);
          break;
        }
        interrupted.files.crash();
        const state = await interrupted.open(THREE, unreachable());
        const { memberId, clusterId, hardState, entries } = state;
        expect({ memberId, clusterId, hardState, entries }, `step ${step}, seed ${seed}`).toEqual({
          memberId: uninterrupted.memberId,
          clusterId: uninterrupted.clusterId,
          hardState: uninterrupted.hardState,
          entries: uninterrupted.entries,
        });
        await closeState(state);
      }
    }
  });

  test('is refused if the peers report that this member has already run', async () => {
    const directory = new DataDirectory();
    const first = await directory.open(THREE, unreachable());
    await closeState(first);
    const known = respondingWith(() =>
      Promise.resolve({
        clusterId: first.clusterId,
        members: [member(first.memberId, 'a', ['http://a:2379'])],
      }),
    );
    expect(await failure(new DataDirectory().open(THREE, known))).toBe(
      `member ${first.memberId.toString(16)} has already been bootstrapped`,
    );
    expect(known.asked.flat().sort()).toEqual(['http://b:2380', 'http://c:2380']);
    // A member that has data does not query its peers.
    const again = await directory.open(THREE, known);
    expect(again.memberId).toBe(first.memberId);
    await closeState(again);
  });

  test('refuses an unused WAL that was created with other flags, and leaves it unchanged', async () => {
    const directory = new DataDirectory();
    await directory.writeLog({ term: 0, vote: 0n, commit: 0 }, []);
    const names = (): string[][] =>
      [DATA_DIR, `${DATA_DIR}/member`, DATABASE_DIR].map((dir) => directory.files.list(dir));
    const before = names();
    expect(await failure(directory.open(THREE, unreachable()))).toContain('was begun with other flags, and never used');
    expect(names()).toEqual(before);
  });
});

describe('joining a cluster', () => {
  const others = [member(2n, 'b', ['http://b:2379']), member(3n, 'c')];

  test('takes the member ID and cluster ID from the peers, and starts with an empty log', async () => {
    const network = respondingWith(() => Promise.resolve({ clusterId: 77n, members: [member(5n, ''), ...others] }));
    const directory = new DataDirectory();
    for (let start = 0; start < 2; start++) {
      const state = await directory.open(JOINING, network);
      expect([state.memberId, state.clusterId, state.entries, state.hardState.term]).toEqual([5n, 77n, [], 0]);
      if (start === 0) expect(state.contacts.map(({ id }) => id)).toEqual([5n, 2n, 3n]);
      await closeState(state);
    }
  });

  test('queries the next peer if one is behind or does not respond', async () => {
    const responses = [
      () => Promise.resolve({ clusterId: 77n, members: [] }),
      () => Promise.resolve({ clusterId: 77n, members: [member(5n, ''), ...others] }),
    ];
    for (const first of [() => Promise.reject(new PeerCallError('connection refused')), responses[0]]) {
      const left = [first, responses[1]];
      const network = respondingWith(() => (left.shift() ?? responses[1])!());
      const state = await new DataDirectory().open(JOINING, network);
      expect([state.memberId, network.asked.slice(0, 2)]).toEqual([5n, [['http://b:2380'], ['http://c:2380']]]);
      await closeState(state);
    }
  });

  test('starts as rejoining, and is certain of data loss only if a peer reports that it has run before, also after a restart', async () => {
    const knows = (clientURLs: string[]) => () =>
      Promise.resolve({ clusterId: 77n, members: [member(5n, '', clientURLs), ...others] });
    for (const [responses, expected] of [
      [[knows([]), knows([])], { isCertain: false }],
      [[knows(['http://a:2379']), knows([])], { isCertain: true }],
      [[knows([]), knows(['http://a:2379'])], { isCertain: true }],
    ] as const) {
      const left = [...responses, ...responses];
      const directory = new DataDirectory();
      for (let start = 0; start < 2; start++) {
        const state = await directory.open(
          JOINING,
          respondingWith(() => (left.shift() ?? responses[1])()),
        );
        expect(rejoiningOf(state)).toEqual(expected);
        await closeState(state);
      }
    }
  });

  test('takes its ID from the newest member list, not from a removed member with the same URL', async () => {
    const list = (id: bigint, appliedIndex: number) => ({
      clusterId: 77n,
      members: [member(id, ''), ...others],
      progress: { logTerm: 3, appliedIndex },
    });
    const left = [list(4n, 10)];
    const network = respondingWith(() => Promise.resolve(left.shift() ?? list(5n, 12)));
    const state = await new DataDirectory().open(JOINING, network);
    expect(state.memberId).toBe(5n);
    await closeState(state);
  });

  test('starts as rejoining, certain of data loss, if its ID is that of an initial member', async () => {
    const bootstrapped = await new DataDirectory().open(THREE, unreachable());
    await closeState(bootstrapped);
    const members = [{ ...member(bootstrapped.memberId, 'a'), peerURLs: ['http://a:2380'] }, ...others];
    const network = respondingWith(() => Promise.resolve({ clusterId: bootstrapped.clusterId, members }));
    const state = await new DataDirectory().open(JOINING, network);
    expect(rejoiningOf(state)).toEqual({ isCertain: true });
    await closeState(state);
  });

  test('is refused if --initial-cluster differs from the cluster, and creates no WAL', async () => {
    const fewer = respondingWith(() => Promise.resolve({ clusterId: 77n, members: [member(5n, ''), member(2n, 'b')] }));
    const directory = new DataDirectory();
    expect(await failure(directory.open(JOINING, fewer))).toMatch(
      /member count is unequal: --initial-cluster has 3, the cluster 2 \(5=http:\S+,b=http:\S+\)/,
    );
    expect(directory.files.list(WAL_DIR)).toEqual([]);
    const moved = respondingWith(() =>
      Promise.resolve({ clusterId: 77n, members: [{ ...member(5n, ''), peerURLs: ['http://x:1'] }, ...others] }),
    );
    expect(await failure(new DataDirectory().open(JOINING, moved))).toBe(
      'error validating peerURLs: PeerURLs: no match found for existing member (5, [http://x:1])',
    );
  });

  const known = { clusterId: 77n, members: [member(5n, ''), ...others] };

  test('is refused by a cluster of a later version', async () => {
    const directory = new DataDirectory();
    const network = respondingWith(() => Promise.resolve(known), { cluster: '3.9.0' });
    const text = 'incompatible with current running cluster: its members say 3.9.0, 3.9.0, this one supports up to 3.8';
    expect(await failure(directory.open(JOINING, network))).toContain(text);
    expect(directory.files.list(WAL_DIR)).toEqual([]);
  });

  test('is accepted by a cluster of etcd 3.8', async () => {
    const network = respondingWith(() => Promise.resolve(known), { cluster: '3.8.0' });
    expect(await failure(new DataDirectory().open(JOINING, network))).toBe('opened');
  });

  test('succeeds if the cluster has not decided its version yet', async () => {
    const network = respondingWith(() => Promise.resolve(known), { cluster: '' });
    expect(await failure(new DataDirectory().open(JOINING, network))).toBe('opened');
  });

  test('is refused if the cluster has more learners than --max-learners allows', async () => {
    const members = [member(5n, ''), ...others].map((each) => ({ ...each, isLearner: each.id !== 2n }));
    const network = respondingWith(() => Promise.resolve({ clusterId: 77n, members }));
    expect(await failure(new DataDirectory().open(JOINING, network))).toBe('too many learner members in cluster: 2');
    const allowed = await new DataDirectory().open([...JOINING, '--max-learners=2'], network);
    await closeState(allowed);
  });
});

describe('reopening a data directory', () => {
  test('refuses a WAL whose member ID differs from the one in the database', async () => {
    const directory = new DataDirectory();
    await directory.writeLog({ term: 2, vote: 3n, commit: 2 }, [1, 2]);
    await directory.writeDatabase(2, 2, confStateOf(1n));
    const state = await directory.open();
    const batch = state.buffer.beginFlush();
    if (batch !== undefined) await new Promise<void>((resolve) => state.backend.commit(batch, () => resolve()));
    state.buffer.endFlush();
    await closeState(state);
    await closeState(await directory.open());
    for (const name of directory.files.list(WAL_DIR)) directory.files.remove(`${WAL_DIR}/${name}`);
    await directory.writeLog({ term: 2, vote: 3n, commit: 2 }, [1, 2], [], { nodeID: 0x2an, clusterID: 9n });
    expect(await failure(directory.open())).toBe(
      'the database in /data is that of member 1 of cluster 9, the WAL in /data/member/wal is that of member 2a of cluster 9',
    );
  });

  test('ignores the initial cluster flags', async () => {
    const directory = new DataDirectory();
    await directory.writeLog({ term: 2, vote: 3n, commit: 2 }, [1, 2]);
    await directory.writeDatabase(2, 2, confStateOf(1n));
    const state = await directory.open(THREE, unreachable());
    expect([state.memberId, state.clusterId, state.applied.index]).toEqual([1n, 9n, 2]);
    expect(state.hardState).toEqual({ term: 2, vote: 3n, commit: 2 });
    await closeState(state);
  });

  test('returns unapplied conf changes as log entries, without applying them', async () => {
    const directory = new DataDirectory();
    await directory.writeLog({ term: 1, vote: 1n, commit: 3 }, [1, 1], [addition(3, 2n), addition(4, 3n)]);
    await directory.writeDatabase(2, 1, confStateOf(1n));
    const state = await directory.open();
    expect(state.applied.confState.voters).toEqual([1n]);
    expect(state.entries.filter(({ index }) => index > 2).map(({ index, type }) => [index, type])).toEqual([
      [3, 1],
      [4, 1],
    ]);
    expect(state.hardState.commit).toBe(3);
    await closeState(state);
  });

  test('accepts a database ahead of the stored commit index, but not one ahead of the log', async () => {
    const ahead = new DataDirectory();
    await ahead.writeLog({ term: 1, vote: 1n, commit: 1 }, [1, 1, 1]);
    await ahead.writeDatabase(3, 1, confStateOf(1n));
    const state = await ahead.open();
    expect([state.hardState.commit, state.applied.index]).toEqual([3, 3]);
    await closeState(state);

    const beyond = new DataDirectory();
    await beyond.writeLog({ term: 1, vote: 1n, commit: 1 }, [1, 1, 1]);
    await beyond.writeDatabase(9, 1, confStateOf(1n));
    expect(await failure(beyond.open())).toContain('ends at index 3');
  });

  test('refuses a database without a WAL, and a WAL whose beginning is missing, with a one-line error', async () => {
    const alone = new DataDirectory();
    await alone.writeDatabase(3, 1, confStateOf(1n));
    expect(await failure(alone.open())).toContain(
      'the database in /data is there, but its WAL in /data/member/wal is not',
    );

    const gone = new DataDirectory();
    await gone.writeLog({ term: 1, vote: 1n, commit: 3 }, [1, 1, 1]);
    const [name] = gone.files.list(WAL_DIR);
    const bytes = gone.files.bytesOf(`${WAL_DIR}/${name}`);
    gone.files.remove(`${WAL_DIR}/${name}`);
    const renamed = gone.files.open(`${WAL_DIR}/0000000000000000-0000000000000007.wal`, 'create');
    renamed.write(bytes, 0);
    renamed.close();
    await gone.writeDatabase(3, 1, confStateOf(1n));
    const text = await failure(gone.open());
    expect(text).not.toBe('opened');
    expect(text).not.toContain('\n');
  });
});
