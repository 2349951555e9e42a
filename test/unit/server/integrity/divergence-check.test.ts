/** Which differences between members lead to an action, and which are only reported. */
import { describe, expect, test } from 'vitest';
import { utf8Encode } from '#core/base/utf8.ts';
import { MessageType } from '#core/gen/raftpb.ts';
import { newMessage } from '#core/raft/messages.ts';
import { decodeNote, type ReceivedNote } from '#server/peers/notes.ts';
import { ComparedCluster, type ComparedMember } from '../support/compared-members.ts';

function threeMembers(): [ComparedCluster, ComparedMember, ComparedMember, ComparedMember] {
  const cluster = new ComparedCluster(3);
  return [cluster, ...(cluster.members as [ComparedMember, ComparedMember, ComparedMember])];
}

// One digit per member: the keys that it has in excess. `e` is an etcd member.
test.each([
  ['100', '000', '- - -'],
  ['012', '000', '- - -'],
  ['e01', '000', '- - -'],
  ['11000', '00000', '- - - - -'],
  ['000', '500', 'outvoted - -'],
  ['000', '056', 'alarm alarm alarm'],
  ['e00', '005', '- alarm alarm'],
  ['100', '500', '- - -'],
  ['100', '005', '- alarm alarm'],
  ['10000', '00005', '- - - - outvoted'],
  ['11000', '50000', 'alarm alarm - - -'],
  ['ee000', '00005', '- - alarm alarm alarm'],
])(
  "with extra keys per member (e = etcd) of %s before the first comparison and %s after it, the members' actions are: %s",
  async (inherited, later, actions) => {
    const cluster = new ComparedCluster(inherited.length);
    for (const [at, member] of cluster.members.entries()) {
      if (inherited[at] === 'e') member.isSilent = true;
      else member.store.keyCount += Number(inherited[at]);
    }
    await cluster.start();
    for (const [at, { store }] of cluster.members.entries()) store.keyCount += Number(later[at]);
    // Only the files carry the agreement over this restart.
    await cluster.start();
    expect(cluster.actions).toBe(actions);
  },
);

describe('a difference between members that existed before the first comparison', () => {
  test('is logged once, survives a restart, and ends when the states become equal', async () => {
    const [cluster, a, b] = threeMembers();
    a.lessor.size = 1;
    await cluster.start();
    expect(b.reported).toEqual(['leases: 0 here, 1 on the peer']);
    b.start();
    expect(b.agreement.differing).toEqual([a.id]);
    a.lessor.size = 0;
    await cluster.run();
    expect([a.agreement.differing, a.agreement.agreed]).toEqual([[], [2n, 3n]]);
  });

  test('triggers no action if it is in a value (HashKV) and later makes the revisions differ too', async () => {
    const [cluster, a, b] = threeMembers();
    a.kvHash = 2;
    await cluster.start();
    expect(b.reported).toEqual([expect.stringContaining('HashKV')]);
    a.store.currentRev++;
    await cluster.run();
    expect(cluster.actions).toBe('- - -');
  });

  test('is rehashed once per compaction if it is in a value, until the hashes match, and at most 8 baselines are kept', async () => {
    const [cluster, a, b, c] = threeMembers();
    a.kvHash = 2;
    await cluster.start();
    c.isSilent = true;
    for (let round = 1; round <= 10; round++) {
      if (round === 10) a.kvHash = 1;
      for (const { store } of cluster.members) store.compactRev = round;
      await cluster.run();
    }
    expect([b.hashes, b.agreement.baselines.length, b.agreement.agreed]).toEqual([11, 8, [a.id, c.id]]);
  });

  test('triggers no action if it arrives in a snapshot, even after a crash during the installation', async () => {
    const [cluster, a] = threeMembers();
    await cluster.start();
    a.agreement.beforeReplacement();
    a.store.keyCount++;
    await cluster.start();
    expect([cluster.actions, a.agreement.differing]).toEqual(['- - -', [2n, 3n]]);
  });

  test.each(['{', 'null', '{"baselines":[null],"differing":[]}'])(
    'is assumed, and triggers no action, if the agreement file contains %s',
    async (file) => {
      const [cluster, a] = threeMembers();
      await cluster.start();
      a.file = file;
      a.store.keyCount++;
      await cluster.start();
      expect(cluster.actions).toBe('- - -');
    },
  );
});

test('members that began with the empty state agree without a hash', async () => {
  const [cluster, a] = threeMembers();
  for (const member of cluster.members) {
    member.start();
    member.agreement.replaced('empty state');
  }
  cluster.inFlight.length = 0;
  await cluster.run();
  expect([a.hashes, a.agreement.agreed]).toEqual([0, [2n, 3n]]);
});

test('a differing digest that comes without baselines is logged, but is never confirmed to that peer or acted on', async () => {
  const [cluster, old, b] = threeMembers();
  old.isSilent = true;
  await cluster.start();
  for (const kind of ['digest', 'digest query', 'digest query'] as const) {
    b.check.receive({ kind, sender: old.id, from: 110, to: 120, digest: 7, isAffirmed: true });
    await cluster.run();
  }
  const responses = old.received.filter(({ kind }) => kind === 'digest response');
  expect(responses.map(({ isAffirmed }) => isAffirmed)).toEqual([false, false]);
  expect([cluster.actions, b.reported]).toEqual(['- - -', ['the results of entries 111 to 120']]);
});

test.each(['', 'null', '{"baselines":7}', '{"baselines":[],"summary":{"index":1,"counters":["x"]}}'])(
  'the malformed digest attachment %j is ignored',
  (text) => {
    const entries = [{ type: 0, term: 0, index: 0, data: utf8Encode(text) }];
    const note = decodeNote({
      ...newMessage(MessageType.MsgSnapStatus, 1n),
      context: utf8Encode('digest'),
      entries,
    }) as ReceivedNote | undefined;
    expect([note?.kind, note?.baselines, note?.summary]).toEqual(['digest', undefined, undefined]);
  },
);
