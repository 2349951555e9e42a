/** The endpoints for Raft traffic: streams, pipeline requests, snapshots and probes (etcd-behaviour §9.1, §9.2). */
import { messageOf } from '#core/base/thrown.ts';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { MessageType, decodeMessage, type Message } from '#core/gen/raftpb.ts';
import { wasGivenUp } from '#core/membership/given-up.ts';
import { LimitedLogger } from '#server/limited-logger.ts';
import { BodyReader } from './body-reader.ts';
import { checked } from './codec/checksum.ts';
import { MESSAGE_BYTES_MAX } from './codec/stream-codec.ts';
import { SENDER_NOT_FOUND, TO_MISMATCH } from './error-texts.ts';
import { CLUSTER_ID_MISMATCH, headerText, hexId, isMember, parseHexId, refusal } from './headers.ts';
import { HttpFailure, respond, respondError, respondRemovedSender, hasMethod } from './http-response.ts';
import type { PeerContext } from './peer-context.ts';
import type { StreamKind } from './stream-reader.ts';

/** The transport's peers, as the endpoints need them. */
export interface PeerDirectory {
  isPeer(id: bigint): boolean;
  /** The peer reads what is written to `response` from now on. */
  attach(id: bigint, kind: StreamKind, response: ServerResponse): void;
  /** Records the URLs of a member of this cluster that is not a peer yet, so that it can get responses. */
  addRemote(id: bigint, urls: readonly string[]): void;
}

/** Limit on the MsgSnap itself, which holds little more than the membership. The database follows it. */
const SNAPSHOT_MESSAGE_BYTES_MAX = 4 << 20;

const STREAM_PATH = '/raft/stream/';
export const SNAPSHOT_PATH = '/raft/snapshot';
/** etcd does not serve this path, so an etcd member never receives a database that it cannot open. */
export const IMAGE_PATH = '/quorate/snapshot';

export class RaftEndpoints {
  readonly #context: PeerContext;
  readonly #directory: PeerDirectory;
  #receiving = 0;
  /** Total size of the pipeline messages being received. */
  #postedBytes = 0;
  readonly #refused: LimitedLogger;

  constructor(context: PeerContext, directory: PeerDirectory) {
    this.#context = context;
    this.#directory = directory;
    this.#refused = new LimitedLogger(context.logger, () => context.clock.monotonicMs());
  }

  /** Serves a Raft endpoint. Returns false if `path` is not one. */
  async serve(path: string, request: IncomingMessage, response: ServerResponse): Promise<boolean> {
    if (path.startsWith(STREAM_PATH)) this.#stream(path.slice(STREAM_PATH.length), request, response);
    else if (path === '/raft') await this.#post(request, response);
    else if (path === SNAPSHOT_PATH) await this.#snapshot(request, response, false);
    else if (path === IMAGE_PATH && isMember(request)) await this.#snapshot(request, response, true);
    else if (path === '/raft/probing') this.#probe(response);
    else return false;
    return true;
  }

  #stream(rest: string, request: IncomingMessage, response: ServerResponse): void {
    const { self, handler } = this.#context;
    if (!hasMethod(request, response, 'GET')) return;
    response.setHeader('X-Server-Version', self.serverVersion);
    if (!this.#admit(request, response)) return;
    const [kind, id, ...more] = rest.split('/');
    if ((kind !== 'msgapp' && kind !== 'message') || id === undefined || more.length > 0) {
      return respondError(response, 404, 'invalid path');
    }
    const from = parseHexId(id);
    if (from === undefined) return respondError(response, 404, 'invalid from');
    if (handler.isRemoved(from)) return respondError(response, 410, 'removed member');
    const isForUs = request.headers['x-raft-to'] === hexId(self.id);
    if (!this.#directory.isPeer(from)) {
      this.#addRemote(from, request);
      if (isForUs) handler.reportUnknownPeer?.(from);
      return respondError(response, 404, SENDER_NOT_FOUND);
    }
    if (!isForUs) return respondError(response, 412, TO_MISMATCH);
    this.#directory.attach(from, kind, response);
  }

  async #post(request: IncomingMessage, response: ServerResponse): Promise<void> {
    if (!hasMethod(request, response, 'POST') || !this.#admit(request, response)) return;
    this.#remember(request);
    const { clock, timing, metrics, handler } = this.#context;
    const body = await this.#posted(new BodyReader(request, clock, timing.readMs));
    const message = decode(body);
    if (message === undefined) {
      metrics.peerReceivedFailures.with(this.#labelOf(request)).inc();
      throw new HttpFailure(400, 'error unmarshalling raft message');
    }
    metrics.peerReceivedBytes.with(this.#labelFor(message.from)).inc(body.length);
    if (this.#context.isStopped() || !this.#isForUs(request, message, response)) return;
    handler.process(message);
    respond(response, 204, '');
  }

  /** Reads a pipeline message against a shared memory budget, so that many slow senders cannot exhaust memory. */
  async #posted(body: BodyReader): Promise<Uint8Array> {
    let ownBytes = 0;
    const isTooMuch = (bytes: number): boolean => {
      this.#postedBytes += bytes - ownBytes;
      ownBytes = bytes;
      return this.#postedBytes > this.#context.limits.postedBytesMax;
    };
    try {
      const message = await body.all(MESSAGE_BYTES_MAX, isTooMuch);
      if (message === undefined) throw new HttpFailure(503, 'too many messages are being received');
      return message;
    } finally {
      this.#postedBytes -= ownBytes;
    }
  }

  /** Unknown IDs share one metric label: a sender can claim any ID, and each label takes memory permanently. */
  #labelFor(id: bigint): string {
    return this.#directory.isPeer(id) ? hexId(id) : '0';
  }

  #labelOf(request: IncomingMessage): string {
    return this.#labelFor(parseHexId(headerText(request.headers['x-server-from']) ?? '') ?? 0n);
  }

  async #snapshot(request: IncomingMessage, response: ServerResponse, isImage: boolean): Promise<void> {
    if (!hasMethod(request, response, 'POST') || !this.#admit(request, response)) return;
    this.#remember(request);
    if (this.#receiving >= this.#context.limits.snapshotsReceivedMax) {
      throw new HttpFailure(503, 'too many snapshots are being received');
    }
    this.#receiving++;
    try {
      await this.#receive(request, response, isImage);
    } finally {
      this.#receiving--;
    }
  }

  async #receive(request: IncomingMessage, response: ServerResponse, isImage: boolean): Promise<void> {
    const { clock, timing, handler, logger, metrics } = this.#context;
    const body = new BodyReader(request, clock, timing.snapshotStallMs);
    const message = await readSnapshotMessage(body);
    if (message.type !== MessageType.MsgSnap) throw new HttpFailure(400, 'wrong raft message type');
    if (!this.#isForUs(request, message, response)) return;
    const from = this.#labelFor(message.from);
    const fields = { 'peer-id': hexId(message.from), index: message.snapshot?.metadata?.index };
    const received = metrics.peerReceivedBytes.with(from);
    const { successes, failures, inflights, duration } = metrics.snapshotReceive;
    const startedMs = clock.monotonicMs();
    logger.info('receiving a database snapshot', fields);
    inflights.with(from).add(1);
    try {
      const database = counted(body.rest(), (bytes) => received.inc(bytes));
      await handler.receiveSnapshot(message, isImage ? checked(database) : database, isImage);
      successes.with(from).inc();
      duration.with(from).observe((clock.monotonicMs() - startedMs) / 1000);
      respond(response, 204, '');
    } catch (error) {
      failures.with(from).inc();
      const text = messageOf(error);
      this.#refused.warn('could not receive a database snapshot', { ...fields, error: text });
      throw new HttpFailure(500, `failed to save KV snapshot (${text})`);
    } finally {
      inflights.with(from).add(-1);
    }
  }

  /** Accepts any HTTP method. */
  #probe(response: ServerResponse): void {
    const now = new Date(this.#context.clock.wallMs()).toISOString();
    response.setHeader('Content-Type', 'text/plain; charset=utf-8');
    respond(response, 200, `{"OK":true,"Now":"${now}"}\n`);
  }

  /** Responds and returns false if the sender has an incompatible version or another cluster ID. */
  #admit(request: IncomingMessage, response: ServerResponse): boolean {
    const { self } = this.#context;
    response.setHeader('X-Etcd-Cluster-ID', hexId(self.clusterId));
    const reason = refusal(self, request.headers);
    if (reason === undefined) return true;
    const isGivenUp = reason === CLUSTER_ID_MISMATCH && this.#isGivenUp(request);
    const message = isGivenUp ? 'told a member of the replaced cluster to stop' : 'refused a request from a member';
    this.#refused.warn(message, {
      reason,
      'remote-peer-id': request.headers['x-server-from'],
      'remote-peer-version': request.headers['x-server-version'],
      'remote-peer-cluster-id': request.headers['x-etcd-cluster-id'],
    });
    if (isGivenUp) respondError(response, 410, 'removed member');
    else respondError(response, 412, reason);
    return false;
  }

  /** Whether the recovery that created this cluster has given the sender up. */
  #isGivenUp({ headers }: IncomingMessage): boolean {
    const from = parseHexId(headerText(headers['x-server-from']) ?? '');
    const clusterId = parseHexId(headerText(headers['x-etcd-cluster-id']) ?? '');
    if (from === undefined || clusterId === undefined) return false;
    return wasGivenUp(from, clusterId, (id) => this.#context.handler.isRemoved(id));
  }

  /** Responds and returns false if the message must not reach Raft. */
  #isForUs(request: IncomingMessage, message: Message, response: ServerResponse): boolean {
    const { self, handler } = this.#context;
    // The sender may differ from message.from: a member forwards other members' requests to the leader.
    const sender = parseHexId(headerText(request.headers['x-server-from']) ?? '') ?? message.from;
    if (handler.isRemoved(sender)) {
      respondRemovedSender(response);
      return false;
    }
    if (handler.isRemoved(message.from)) {
      respond(response, 204, '');
      return false;
    }
    if (message.to !== self.id) {
      // Not 403, which etcd up to 3.5 reads as the end of its membership.
      respondError(response, 412, TO_MISMATCH);
      return false;
    }
    return true;
  }

  #remember(request: IncomingMessage): void {
    const from = parseHexId(headerText(request.headers['x-server-from']) ?? '');
    if (from !== undefined && !this.#context.handler.isRemoved(from)) this.#addRemote(from, request);
  }

  #addRemote(from: bigint, request: IncomingMessage): void {
    const urls = headerText(request.headers['x-peerurls']);
    if (urls !== undefined && urls !== '') this.#directory.addRemote(from, urls.split(','));
  }
}

function decode(body: Uint8Array): Message | undefined {
  try {
    return decodeMessage(body);
  } catch {
    return undefined;
  }
}

async function readSnapshotMessage(body: BodyReader): Promise<Message> {
  try {
    const length = await body.uint64();
    if (length > SNAPSHOT_MESSAGE_BYTES_MAX) throw new Error('the message is too large');
    return decodeMessage(await body.bytes(length));
  } catch (error) {
    const text = messageOf(error);
    throw new HttpFailure(400, `failed to decode raft message (${text})`);
  }
}

async function* counted(chunks: AsyncIterable<Uint8Array>, count: (bytes: number) => void): AsyncGenerator<Uint8Array> {
  for await (const chunk of chunks) {
    count(chunk.length);
    yield chunk;
  }
}
