/**
 * Sends each message as its own POST while the streams are down or not yet up. A few requests run concurrently, so
 * messages may be reordered (etcd-behaviour §9.2).
 */
import { messageOf } from '#core/base/thrown.ts';
import { encodeMessage, MessageType, type Message } from '#core/gen/raftpb.ts';
import { Connections, type PeerResponse } from './dialer.ts';
import { hexId, requestHeaders } from './headers.ts';
import type { PeerContext } from './peer-context.ts';
import type { PeerStatus } from './peer-status.ts';
import { SendQueue } from './send-queue.ts';
import type { UrlPicker } from './url-picker.ts';

export class Pipeline {
  readonly #context: PeerContext;
  readonly #peer: bigint;
  readonly #urls: UrlPicker;
  /** undefined for a member that is not a peer yet. */
  readonly #status: PeerStatus | undefined;
  readonly #queue: SendQueue;
  readonly #connections: Connections;
  readonly #abort = new AbortController();
  #posting = 0;

  constructor(context: PeerContext, peer: bigint, urls: UrlPicker, status?: PeerStatus) {
    const { limits } = context;
    this.#context = context;
    this.#peer = peer;
    this.#urls = urls;
    this.#status = status;
    this.#queue = new SendQueue(limits.pipelineMessagesMax, limits.streamBytesMax);
    this.#connections = new Connections(limits.pipelineConnections);
  }

  /** False if the queue is full. */
  push(message: Message): boolean {
    if (this.#abort.signal.aborted) return true;
    if (!this.#queue.push(message)) return false;
    if (this.#posting < this.#context.limits.pipelineConnections) void this.#work();
    return true;
  }

  stop(): void {
    this.#abort.abort();
    this.#queue.clear();
    this.#connections.close();
  }

  async #work(): Promise<void> {
    this.#posting++;
    for (let message = this.#queue.shift(); message !== undefined; message = this.#queue.shift()) {
      const failure = await this.#post(message);
      if (this.#abort.signal.aborted) break;
      if (failure === undefined) this.#status?.seen('pipeline');
      else this.#failed(message, failure);
    }
    this.#posting--;
  }

  /** Resolves with the failure reason, or with undefined on success. */
  async #post(message: Message): Promise<string | undefined> {
    const context = this.#context;
    const address = this.#urls.pick();
    if (address === undefined) return 'no usable URL';
    const options = {
      method: 'POST' as const,
      path: '/raft',
      headers: { ...requestHeaders(context.self), 'Content-Type': 'application/protobuf' },
      connections: this.#connections,
    };
    const body = encodeMessage(message);
    try {
      const { timing, dialer } = context;
      const response = await dialer.exchange(address, options, body, timing.responseMs, this.#abort.signal);
      if (response.status === 204) {
        context.metrics.peerSentBytes.with(hexId(this.#peer)).inc(body.length);
        return undefined;
      }
      this.#urls.failed(address);
      if (saysRemoved(response) && !this.#abort.signal.aborted) context.handler.removedFromCluster();
      return describe(response);
    } catch (error) {
      this.#urls.failed(address);
      return messageOf(error);
    }
  }

  #failed(message: Message, reason: string): void {
    const { handler, metrics } = this.#context;
    this.#status?.lost('pipeline', reason);
    metrics.peerSentFailures.with(hexId(this.#peer)).inc();
    handler.reportUnreachable(this.#peer);
    if (message.type === MessageType.MsgSnap) handler.reportSnapshot(this.#peer, false);
  }
}

/** Whether the response reports this member's removal. A 403 has other causes too, so its text is checked. */
export function saysRemoved({ status, body }: PeerResponse): boolean {
  return status === 410 || (status === 403 && body.includes('removed member'));
}

export function describe({ status, body }: PeerResponse): string {
  return `the peer answered ${status} ${body.toString('utf8', 0, 200).trim()}`;
}
