/**
 * The peer transport over simulated links. Messages are encoded, so that members share no objects. A message reaches
 * the process that runs at the destination when it arrives, even one that started after it was sent.
 */
import { EtcdError } from '#core/base/etcd-error.ts';
import type { Random } from '#core/base/random.ts';
import { decodeMessage, encodeMessage, MessageType, type Message } from '#core/gen/raftpb.ts';
import {
  PeerCallError,
  type PeerCalls,
  type PeerHandler,
  type PeerNetwork,
  type PeerTransport,
  type RoundTrip,
  type OutgoingSnapshot,
} from '#server/peers/peer-transport.ts';
import type { AnnouncerMode } from '#server/raft/announcer.ts';
import type { Mutation } from '../mutations.ts';
import type { Links } from './links.ts';
import type { Marks } from './marks.ts';
import type { Roster } from './roster.ts';
import type { Scheduler } from './scheduler.ts';
import type { SimNode, SimProcess } from './sim-node.ts';

/** The timeout of a call to a peer. */
const CALL_TIMEOUT_MS = 1000;
/** How soon a sender notices that a peer is unreachable, if it does. */
const NOTICE_MS = 20;
/** The sender notices one lost message in this many. */
const NOTICE_EVERY = 3;
/** The interval at which a removed member redials its peers. */
const DIAL_MS = 1000;
/**
 * The size of a snapshot segment. Each takes time, so writes continue during a transfer, and it can break at any point.
 */
const SEGMENT_BYTES = 4096;
/** Raft tolerates duplicate messages, except proposals, which the real transport never duplicates. */
const ONCE: ReadonlySet<number> = new Set([MessageType.MsgProp, MessageType.MsgSnap]);

export interface PeersHost {
  readonly scheduler: Scheduler;
  readonly marks: Marks;
  readonly links: Links;
  readonly nodes: readonly SimNode[];
  readonly roster: Roster;
  readonly mutation: Mutation | undefined;
  /** With `never`, the member declares no support for announcements, like an earlier release. */
  announcerModeOf(node: SimNode): AnnouncerMode;
  /** A snapshot begins to arrive at the node. */
  snapshotArrives(node: SimNode): void;
  /** False where the message would cause a loss that no member could detect. */
  mayReach(node: SimNode, message: Message): boolean;
  /** Call when the process sends a message. */
  sent(process: SimProcess, message: Message): void;
}

/** One process's peer transport. */
export class SimPeers implements PeerNetwork, PeerTransport {
  readonly #host: PeersHost;
  readonly #process: SimProcess;
  readonly #random: Random;
  readonly #monotonicOf: (nowMs: number) => number;
  readonly #peers = new Map<bigint, SimNode>();
  /** Senders that this member does not know yet. It only responds to them. */
  readonly #remotes = new Map<bigint, SimNode>();
  #dials = false;
  #handler: PeerHandler | undefined;
  #startedMs = 0;
  /** The peers to which a snapshot is being sent. */
  readonly #sending = new Set<bigint>();

  constructor(host: PeersHost, process: SimProcess, random: Random, monotonicOf: (nowMs: number) => number) {
    this.#host = host;
    this.#process = process;
    this.#random = random;
    this.#monotonicOf = monotonicOf;
  }

  /** The handler of peer requests; undefined while the member is not listening. */
  get handler(): PeerHandler | undefined {
    return this.#process.alive ? this.#handler : undefined;
  }

  get startedMs(): number {
    return this.#startedMs;
  }

  // ---- PeerNetwork

  transport(): PeerTransport {
    return this;
  }

  calls(): PeerCalls {
    const first = <T>(urls: readonly string[], ask: Ask<T>): Promise<T> =>
      this.#whileAlive(this.#firstResponse(urls, ask));
    // The model does not follow the data of a diverged member, so that member says nothing about them.
    const ofData = <T>(urls: readonly string[], ask: Ask<T>): Promise<T> =>
      first(urls, (handler, process) =>
        process.node.divergence === undefined ? ask(handler, process) : Promise.reject(new PeerCallError('diverged')),
      );
    return {
      members: (urls) =>
        first(urls, async (handler, { member }) => {
          if (member === undefined) throw new PeerCallError('the peer is not running');
          return { clusterId: member.state.clusterId, members: handler.members(), progress: handler.progress() };
        }),
      knowsMember: (urls, id) =>
        first(urls, async (handler, { peers }) => handler.isRemoved(id) || peers.#peers.has(id)),
      versions: (urls) => first(urls, async (handler) => handler.versions()),
      hashKv: (urls, revision) => ofData(urls, (handler) => handler.hashKv(revision)),
      promoteMember: (urls, id) => ofData(urls, (handler) => handler.promoteMember(id, undefined)),
      renewLease: (urls, ID, term) => ofData(urls, async (handler) => (await handler.renewLease({ ID }, term)).TTL),
      leaseTimeToLive: (urls, request) => ofData(urls, (handler) => handler.leaseTimeToLive(request)),
      isDowngradeEnabled: (urls) => first(urls, (handler) => handler.isDowngradeEnabled()),
      close: () => {},
    };
  }

  // ---- PeerTransport

  listen(): Promise<void> {
    return Promise.resolve();
  }

  start(handler: PeerHandler): void {
    this.#handler = handler;
    this.#startedMs = this.#host.scheduler.nowMs;
    if (this.#host.roster.isRemoved(this.#name)) this.awaitRemovalNotice();
    this.#dialWhileNew();
  }

  stop(): Promise<void> {
    this.#handler = undefined;
    return Promise.resolve();
  }

  addPeer(id: bigint, urls: readonly string[]): void {
    const node = this.#nodeOf(urls);
    if (node !== undefined) this.#peers.set(id, node);
  }

  updateSelf(): void {
    // A peer that receives a message from this member learns its address.
  }

  updatePeer(id: bigint, urls: readonly string[]): void {
    this.addPeer(id, urls);
  }

  removePeer(id: bigint): void {
    this.#peers.delete(id);
    this.#remotes.delete(id);
  }

  peers(): readonly bigint[] {
    return [...this.#peers.keys()];
  }

  send(messages: readonly Message[]): void {
    const { mutation } = this.#host;
    for (const message of messages) {
      const node = this.#peers.get(message.to) ?? this.#remotes.get(message.to);
      if (node === undefined || !this.#process.alive) continue;
      const sent = mutation?.message?.(message) ?? message;
      this.#host.sent(this.#process, sent);
      this.#carry(node, sent);
    }
  }

  sendSnapshot(message: Message, source: OutgoingSnapshot): void {
    const node = this.#peers.get(message.to);
    const settle = (ok: boolean): void => {
      this.#sending.delete(message.to);
      source.done(ok);
      this.handler?.reportSnapshot(message.to, ok);
    };
    if (node === undefined || this.#sending.has(message.to)) {
      source.done(false);
      this.handler?.reportSnapshot(message.to, false);
      return;
    }
    this.#sending.add(message.to);
    this.#host.marks.hit('snapshotSent');
    this.#carrySnapshot(node, message, source).then(
      () => settle(true),
      () => {
        if (this.#process.alive) settle(false);
      },
    );
  }

  activeSince(id: bigint): number | undefined {
    const node = this.#peers.get(id);
    const other = node?.process?.peers;
    if (node === undefined || other?.handler === undefined || !this.#isConnected(node)) return undefined;
    return this.#monotonicOf(Math.max(this.#startedMs, other.startedMs));
  }

  remoteUrls(id: bigint): readonly string[] | undefined {
    const node = this.#remotes.get(id);
    return node && [`http://${node.name}.sim:2380`];
  }

  roundTrip(): RoundTrip | undefined {
    return undefined;
  }

  problemWith(id: bigint): string | undefined {
    return this.activeSince(id) === undefined ? 'unreachable' : undefined;
  }

  // ----

  get #name(): string {
    return this.#process.node.name;
  }

  #nodeOf(urls: readonly string[]): SimNode | undefined {
    const names = urls.map((url) => new URL(url).hostname.split('.')[0]);
    return this.#host.nodes.find(({ name }) => names.includes(name));
  }

  #isConnected({ name }: SimNode): boolean {
    const { links } = this.#host;
    return !links.isCut(this.#name, name) && !links.isCut(name, this.#name);
  }

  #carry(node: SimNode, message: Message): void {
    const { scheduler, links } = this.#host;
    const { type, to } = message;
    const kind = type === MessageType.MsgApp ? 'append' : 'other';
    const { machine } = this.#process.node;
    const arrivals = links.arrivals(this.#name, node.name, kind, machine.nowMs, ONCE.has(type));
    if (arrivals.length === 0) return this.#noticeLoss(to);
    const bytes = encodeMessage(message);
    const { nowMs: leavesMs } = machine;
    const [{ losses: ofSender }, { losses: ofReceiver }] = [this.#process.node, node];
    for (const atMs of arrivals) {
      const arrive = (): void => {
        if (!this.#process.hasLivedUntil(leavesMs)) return;
        const handler = node.process?.peers.handler;
        if (handler === undefined || node.process === undefined) return this.#noticeLoss(to);
        if (!this.#host.mayReach(node, message)) return;
        if (node.losses > ofReceiver) this.#host.marks.hit('messageOutlivesReceiverDisk');
        if (this.#process.node.losses > ofSender) this.#host.marks.hit('messageOutlivesSenderDisk');
        node.process.peers.#receive(handler, decodeMessage(bytes), this);
      };
      scheduler.at(atMs, 'peer message', arrive, node.machine);
    }
  }

  /**
   * As in the real transport, a removed sender is informed of its removal, and an unknown sender can get a response.
   */
  #receive(handler: PeerHandler, message: Message, sender: SimPeers): void {
    const from = sender.#process.member?.state.memberId ?? message.from;
    if (!this.#peers.has(from)) {
      if (handler.isRemoved(from)) return sender.#hearOfRemoval(this.#process.node);
      this.#remotes.set(from, sender.#process.node);
    }
    if (message.type === MessageType.MsgHeartbeat && this.#host.announcerModeOf(this.#process.node) === 'never')
      message.rejectHint = 0;
    if (message.type !== MessageType.MsgSnapStatus || !this.#process.node.ignoresNotes) handler.process(message);
  }

  #hearOfRemoval(from: SimNode): void {
    const { scheduler, links } = this.#host;
    const atMs = from.machine.nowMs + links.delayMs(from.name, this.#name);
    scheduler.at(
      atMs,
      'farewell',
      () => {
        if (!links.isCut(from.name, this.#name)) this.handler?.removedFromCluster();
      },
      this.#process.node.machine,
    );
  }

  /**
   * This member was removed, whether or not it knows. It keeps dialling its peers, and learns of its removal from them.
   */
  awaitRemovalNotice(): void {
    if (this.#dials) return;
    this.#dials = true;
    const dial = (): void => {
      const member = this.#process.member;
      if (!this.#process.alive || member === undefined) return;
      for (const node of this.#peers.values()) {
        const other = node.process?.peers;
        const isHeard = other !== undefined && !this.#host.links.isCut(this.#name, node.name);
        if (isHeard && other.handler?.isRemoved(member.state.memberId) === true) this.#hearOfRemoval(node);
      }
      this.#host.scheduler.after(DIAL_MS, 'dial', dial, this.#process.node.machine);
    };
    this.#host.scheduler.after(DIAL_MS, 'dial', dial, this.#process.node.machine);
  }

  /**
   * Real members keep dialling their peers. That matters for a new member: it sends no vote requests below its vote floor,
   * and may know no peer after a restart.
   */
  #dialWhileNew(): void {
    const { scheduler, nodes } = this.#host;
    const dial = (): void => {
      if (!this.#process.alive || this.#process.member?.raft.voteFloor === undefined) return;
      for (const other of nodes.flatMap(({ process }) => process?.peers ?? [])) {
        this.#dial(other);
        other.#dial(this);
      }
      this.#dialWhileNew();
    };
    scheduler.after(DIAL_MS, 'dial', dial, this.#process.node.machine);
  }

  /** Makes this member known to `other`, if that is one of its peers but does not know it. */
  #dial(other: SimPeers): void {
    const [own, theirs] = [this.#process.member?.state.memberId, other.#process.member?.state.memberId];
    const { handler } = other;
    if (own === undefined || theirs === undefined || handler === undefined || this.handler === undefined) return;
    if (!this.#peers.has(theirs) || other.#peers.has(own) || handler.isRemoved(own)) return;
    if (!this.#isConnected(other.#process.node)) return;
    other.#remotes.set(own, this.#process.node);
    handler.reportUnknownPeer?.(own);
  }

  /** Whether it knows any current member that could inform it of its removal. */
  get knowsMembers(): boolean {
    return [...this.#peers.values()].some(({ name }) => this.#host.roster.isMember(name));
  }

  #noticeLoss(id: bigint): void {
    if (this.#random.below(NOTICE_EVERY) !== 0) return;
    const { scheduler } = this.#host;
    scheduler.after(NOTICE_MS, 'loss noticed', () => this.handler?.reportUnreachable(id), this.#process.node.machine);
  }

  /** Rejects if the snapshot did not arrive, or if the sender cannot know that it did. */
  async #carrySnapshot(node: SimNode, message: Message, source: OutgoingSnapshot): Promise<void> {
    const chunks: Uint8Array[] = [];
    for await (const chunk of source.chunks()) chunks.push(chunk);
    await this.#travel(this.#name, node);
    const receiver = node.process;
    const handler = receiver?.peers.handler;
    if (receiver === undefined || handler === undefined) throw new PeerCallError('the peer is not running');
    this.#host.snapshotArrives(node);
    const received = this.#received(node, chunks);
    if (source.isImage === true) this.#host.marks.hit('imageSent');
    const taken = handler.receiveSnapshot(decodeMessage(encodeMessage(message)), received, source.isImage);
    await receiver.unlessDead(taken);
    await this.#travel(node.name, this.#process.node);
  }

  async *#received(node: SimNode, chunks: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
    for (const chunk of chunks) {
      for (let at = 0; at < chunk.length; at += SEGMENT_BYTES) {
        await this.#travel(this.#name, node);
        yield chunk.subarray(at, at + SEGMENT_BYTES);
      }
    }
  }

  /** Simulates one transmission. Rejects if it is lost. */
  #travel(from: string, to: SimNode): Promise<void> {
    const { scheduler, links } = this.#host;
    return new Promise((resolve, reject) => {
      const arrive = (): void => {
        if (!this.#process.alive || links.isCut(from, to.name)) reject(new PeerCallError('the connection broke'));
        else resolve();
      };
      scheduler.at(this.#process.node.machine.nowMs + links.delayMs(from, to.name), 'peer call', arrive, to.machine);
    });
  }

  /** The returned promise never settles for a dead process. */
  #whileAlive<T>(work: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      work.then(
        (value) => {
          if (this.#process.alive) resolve(value);
        },
        (error: unknown) => {
          if (this.#process.alive) reject(error instanceof Error ? error : new Error(String(error)));
        },
      );
    });
  }

  /** Tries the addresses in order, and returns the first response. */
  async #firstResponse<T>(urls: readonly string[], ask: Ask<T>): Promise<T> {
    for (const url of urls) {
      const node = this.#nodeOf([url]);
      if (node === undefined) continue;
      try {
        return await this.#responseOf(node, ask);
      } catch (error) {
        if (error instanceof EtcdError) throw error;
      }
    }
    throw new PeerCallError('no peer responded');
  }

  #responseOf<T>(node: SimNode, ask: Ask<T>): Promise<T> {
    const { scheduler } = this.#host;
    const respond = async (): Promise<T> => {
      await this.#travel(this.#name, node);
      const process = node.process;
      const handler = process?.peers.handler;
      if (process === undefined || handler === undefined) throw new PeerCallError('the peer is not running');
      const result = await process.unlessDead(ask(handler, process));
      await this.#travel(node.name, this.#process.node);
      return result;
    };
    const timeout = new Promise<void>((resolve) => {
      this.#process.node.machine.timer(scheduler.nowMs + CALL_TIMEOUT_MS, 'peer call timed out', resolve, false);
    }).then((): never => {
      throw new PeerCallError('no response');
    });
    return Promise.race([respond(), timeout]);
  }
}

type Ask<T> = (handler: PeerHandler, process: SimProcess) => Promise<T>;
