import { describe, expect, it } from 'vitest';
import { received } from '../../../src/apply/proposal.ts';
import { utf8Encode } from '../../../src/base/utf8.ts';
import { encodeCompactionRequest, encodePutRequest, encodeTxnRequest } from '../../../src/gen/rpc.ts';
import { type Caller, SELF } from '../../../src/server/callers/caller.ts';
import { Proposals } from '../../../src/server/raft/proposals.ts';
import { WriteAdmission } from '../../../src/server/raft/write-admission.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { ClusterRig, type NodeRig, REQUEST_MS } from './support/node-rig.ts';

const callerOf = (connection: string): Caller => ({ ...SELF, connection });

/** A member that applies 3 writes per millisecond. */
class Member {
  readonly clock = new ManualClock();
  readonly proposals = new Proposals(REQUEST_MS);
  readonly log: bigint[] = [];
  readonly admission = new WriteAdmission({
    clock: this.clock,
    proposals: this.proposals,
    unappliedEntries: () => this.unappliedEntries,
    propose: ({ id }) => void this.log.push(id),
  });
  readonly pending = new Map<bigint, { client: Client; sinceMs: number }>();
  isStalled = false;
  unappliedEntries = 0;
  #id = 0n;

  run(ms: number, ...clients: Client[]): void {
    for (let at = 0; at < ms; at++) {
      for (const client of clients) for (client.due += client.perMs; client.due >= 1; client.due--) this.#write(client);
      if (!this.isStalled) this.#apply();
      if (at % 100 === 0) this.admission.tick();
      this.admission.fillWindow(!this.isStalled && this.log.length > 0);
      this.clock.advance(1);
    }
  }

  #write(client: Client): void {
    if (this.admission.isOverloading(client)) return void client.refused++;
    const [id, sinceMs] = [++this.#id, this.clock.monotonicMs()];
    this.proposals.add(id, { kind: 'none' }, sinceMs, client.data).catch(() => {});
    this.pending.set(id, { client, sinceMs });
    this.admission.add(id, client.data, client);
  }

  #apply(): void {
    for (const id of this.log.splice(0, 3)) {
      const write = this.pending.get(id);
      write?.client.latenciesMs.push(this.clock.monotonicMs() - write.sinceMs);
      this.proposals.settle(id, undefined, undefined);
      this.admission.noteProgress();
    }
  }
}

type Client = ReturnType<typeof clientOf>;

function clientOf(name: string, perMs: number, bytes: number) {
  return { ...callerOf(name), perMs, data: new Uint8Array(bytes), due: 0, refused: 0, latenciesMs: [] as number[] };
}

describe('WriteAdmission', () => {
  it.each([2, 10])('refuses only a connection at %d times the capacity, and keeps the capacity in use', (factor) => {
    const [flood, leases] = [clientOf('pods', 3 * factor, 5000), clientOf('leases', 0.5, 500)];
    new Member().run(8000, flood, leases);
    expect(leases.refused).toBe(0);
    expect(Math.max(...leases.latenciesMs)).toBeLessThan(100);
    expect(flood.refused).toBeGreaterThan(0);
    expect(Math.max(...flood.latenciesMs)).toBeLessThan(REQUEST_MS);
    expect(flood.latenciesMs.length + leases.latenciesMs.length).toBe(3 * 8000);
  });

  it('does not refuse a light client while the member catches up', () => {
    const [member, leases] = [new Member(), clientOf('leases', 0.01, 500)];
    member.unappliedEntries = 10_000;
    for (let ms = 0; ms < 1500; ms++) {
      member.run(1, leases);
      member.admission.noteProgress();
    }
    member.unappliedEntries = 0;
    member.run(50, leases);
    expect([leases.refused, leases.latenciesMs.length]).toEqual([0, 15]);
  });

  it('shares the capacity by bytes', () => {
    const [large, small] = [clientOf('large', 4, 19 * 1024), clientOf('small', 4, 1024)];
    new Member().run(4000, large, small);
    expect(small.latenciesMs.length / large.latenciesMs.length).toBeCloseTo(10, -0.5);
  });

  it('refuses nothing after 3 s without a leader', () => {
    const [member, client] = [new Member(), clientOf('pods', 1.5, 5000)];
    member.isStalled = true;
    member.run(3000, client);
    expect(member.admission.queued).toBeGreaterThan(0);
    member.isStalled = false;
    member.run(4000, client);
    expect([client.refused, member.admission.queued]).toEqual([0, 0]);
  });

  it('continues after the network has lost a full window', () => {
    const [member, client] = [new Member(), clientOf('pods', 1, 100_000)];
    member.isStalled = true;
    member.run(200, client);
    const lost = member.log.splice(0).length;
    expect(lost).toBeLessThan(200);
    member.isStalled = false;
    member.run(200);
    expect(client.latenciesMs.length).toBe(200 - lost);
  });

  it('refuses the writes of a burst that would time out after their proposal', () => {
    const [member, client] = [new Member(), clientOf('pods', 2400, 5000)];
    member.run(10, client);
    member.run(6000);
    expect(client.latenciesMs.length).toBeGreaterThan(15_000);
    expect(member.admission.refused).toBe(24_000 - client.latenciesMs.length);
  });

  it('proposes nothing while applying is far behind', () => {
    const [member, client] = [new Member(), clientOf('pods', 1, 100)];
    member.unappliedEntries = 5001;
    member.run(300, client);
    expect(member.admission.queued).toBe(300);
    member.unappliedEntries = 0;
    member.run(200);
    expect(client.latenciesMs).toHaveLength(300);
  });

  it('does not propose the queued writes of a client that has gone', () => {
    const [member, client] = [new Member(), clientOf('pods', 30, 5000)];
    member.run(50, client);
    const { queued } = member.admission;
    client.cancelled = true;
    member.run(1000);
    expect(queued).toBeGreaterThan(1000);
    expect([client.latenciesMs.length, member.proposals.size]).toEqual([1500 - queued, 0]);
  });
});

describe('behind a full queue', () => {
  const client = callerOf('apiserver');
  const txn = (op: object) => received('txn', encodeTxnRequest({ success: [op] }));
  const requests = {
    compaction: ({ core }: NodeRig) =>
      core.propose(client, received('compaction', encodeCompactionRequest({ revision: 1 }))),
    'compaction txn': ({ core }: NodeRig) =>
      core.propose(client, txn({ requestPut: { key: utf8Encode('compact_rev_key') } })),
    alarm: ({ core }: NodeRig) => core.raiseNoSpaceAlarm(1n),
    'delete txn': ({ core }: NodeRig) => core.propose(client, txn({ requestDeleteRange: { key: utf8Encode('a') } })),
    revocation: ({ leases }: NodeRig) => leases.revoke(client, { ID: 1n }),
    'revocation with PriorityRequest': ({ leases, gates }: NodeRig) => {
      gates.hasPriorities = true;
      return leases.revoke(client, { ID: 1n });
    },
  };

  it.each([
    ['compaction', true],
    ['compaction txn', true],
    ['alarm', true],
    ['revocation with PriorityRequest', true],
    ['revocation', false],
    ['delete txn', false],
  ] as const)('the %s overtakes: %s', async (name, overtakes) => {
    const cluster = new ClusterRig(3);
    await cluster.elect(1);
    const member = cluster.member(2);
    const put = received('put', encodePutRequest({ key: utf8Encode('a'), value: new Uint8Array(500_000) }));
    const puts = Array.from({ length: 40 }, () => member.core.propose(client, put));
    const request = Promise.allSettled([requests[name](member)]);
    await cluster.advance(1000);
    await Promise.all([...puts, request]);
    expect(member.kinds()).toHaveLength(41);
    expect(member.kinds().at(-1) === 'put').toBe(overtakes);
  });
});
