/** Members that consist only of the comparison with their peers, over states that a test can change at will. */
import { setImmediate as nextIteration } from 'node:timers/promises';
import type { Message } from '#core/gen/raftpb.ts';
import { silentLogger } from '#core/ports/logger.ts';
import type { Server } from '#server/core.ts';
import { Agreement } from '#server/integrity/agreement.ts';
import { ApplyDigests } from '#server/integrity/apply-digests.ts';
import { decodeAgreement, encodeAgreement } from '#server/integrity/baselines.ts';
import { DivergenceCheck } from '#server/integrity/divergence-check.ts';
import { decodeNote, type ReceivedNote } from '#server/peers/notes.ts';

export class ComparedMember {
  readonly id: bigint;
  readonly store = { currentRev: 10, compactRev: -1, keyCount: 5, totals: { versionSum: 0 } };
  readonly lessor = { size: 0, idChecksum: 0 };
  kvHash = 1;
  hashes = 0;
  /** Like an etcd member, it ignores notes and sends none. */
  isSilent = false;
  file = '';
  readonly received: ReceivedNote[] = [];
  readonly reported: string[] = [];
  readonly actions = new Set<'outvoted' | 'alarm'>();
  digests!: ApplyDigests;
  agreement!: Agreement;
  check!: DivergenceCheck;
  readonly #cluster: ComparedCluster;

  constructor(id: bigint, cluster: ComparedCluster) {
    this.id = id;
    this.#cluster = cluster;
  }

  /** Starts a new process on the same state and file. */
  start(): void {
    const server = this.#server();
    const digests = new ApplyDigests(server, this.#cluster.index);
    const agreement = new Agreement({
      ...server,
      summaries: digests.summaries,
      record: {
        read: () => decodeAgreement(this.file),
        write: (record) => void (this.file = encodeAgreement(record)),
        remove: () => void (this.file = ''),
      },
      hash: () => {
        this.hashes++;
        return Promise.resolve(this.kvHash);
      },
      isShortOfSpace: () => false,
    });
    const onOutvoted = (): void => void this.actions.add('outvoted');
    this.check = new DivergenceCheck({
      ...server,
      digests,
      agreement,
      verify: () => Promise.resolve(true),
      onOutvoted,
    });
    this.digests = digests;
    this.agreement = agreement;
    if (!this.isSilent) agreement.start();
  }

  #server(): Server {
    const { members, inFlight } = this.#cluster;
    const error = (_: string, { difference }: { difference?: string }): void => {
      if (difference !== undefined) this.reported.push(difference);
    };
    return {
      memberId: this.id,
      store: this.store,
      lessor: this.lessor,
      auth: { revision: 1 },
      alarms: { list: () => [] },
      disk: { isStalled: false },
      logger: { ...silentLogger, error },
      core: { proposeInternal: () => Promise.resolve(this.actions.add('alarm')) },
      cluster: { voters: () => members, member: (id: bigint) => members[Number(id) - 1], isRemoved: () => false },
      transport: {
        peers: () => members.map(({ id }) => id).filter((id) => id !== this.id),
        activeSince: () => 0,
        send: (messages: Message[]) => inFlight.push(...messages),
      },
    } as unknown as Server;
  }
}

export class ComparedCluster {
  readonly members: readonly ComparedMember[];
  readonly inFlight: Message[] = [];
  index = 100;

  constructor(size: number) {
    this.members = Array.from({ length: size }, (_, at) => new ComparedMember(BigInt(at + 1), this));
  }

  /** What each member has done, or `-`. */
  get actions(): string {
    return this.members.map(({ actions }) => [...actions].join() || '-').join(' ');
  }

  async start(): Promise<void> {
    for (const member of this.members) member.start();
    await this.run();
  }

  /** Lets enough ticks pass for any decision. The members tick in turn, with a write before each. */
  async run(): Promise<void> {
    for (let tick = 0; tick < 25; tick++) {
      for (const { check, agreement } of this.members.filter(({ isSilent }) => !isSilent)) {
        this.#write();
        check.tick();
        agreement.tick();
        this.#deliver();
        await nextIteration();
      }
    }
  }

  #write(): void {
    this.index++;
    for (const { store, digests } of this.members) {
      store.currentRev++;
      digests.applied(this.index);
    }
  }

  #deliver(): void {
    for (let message = this.inFlight.shift(); message !== undefined; message = this.inFlight.shift()) {
      const [member, note] = [
        this.members[Number(message.to) - 1] as ComparedMember,
        decodeNote(message) as ReceivedNote,
      ];
      member.received.push(note);
      if (!member.isSilent) member.check.receive(note);
    }
  }
}
