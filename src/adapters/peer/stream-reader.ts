/** One stream that a peer writes and this member reads: dials it, and dials again whenever it ends (etcd-behaviour §9.2). */
import { asError } from '#core/base/thrown.ts';
import type { ClientRequest, IncomingMessage } from 'node:http';
import type { Message } from '#core/gen/raftpb.ts';
import { TIMER_MS_MAX } from '#core/ports/clock.ts';
import { MessageDecoder } from './codec/message-codec.ts';
import { MsgAppDecoder } from './codec/msgapp-codec.ts';
import type { StreamDecoder } from './codec/stream-codec.ts';
import { readResponse } from './dialer.ts';
import { DirectResponse } from './direct-response.ts';
import { hexId, requestHeaders } from './headers.ts';
import type { PeerContext } from './peer-context.ts';
import type { PeerStatus } from './peer-status.ts';
import type { UrlPicker } from './url-picker.ts';

/** Dial errors that mean that no process listens at the address. */
const REFUSED_CODES: ReadonlySet<string> = new Set(['ECONNREFUSED', 'ENOENT']);
/** Dial errors from an exiting process. The kernel closes its sockets one by one, so a dial may still reach the listener. */
const RESET_CODES: ReadonlySet<string> = new Set(['ECONNRESET', 'EPIPE']);

export type StreamKind = 'msgapp' | 'message';

export interface StreamReaderDeps {
  readonly context: PeerContext;
  readonly peer: bigint;
  readonly kind: StreamKind;
  readonly urls: UrlPicker;
  readonly status: PeerStatus;
}

export class StreamReader {
  readonly #deps: StreamReaderDeps;
  #request: ClientRequest | undefined;
  #cancelRedial: (() => void) | undefined;
  #isStopped = false;
  /** Refused dials remaining until the peer counts as gone; undefined unless an established stream has just ended. */
  #refusalsUntilGone: number | undefined;
  /** Whether a dial was reset since the stream ended. A second reset points to a proxy, not to an exiting process. */
  #wasReset = false;
  /** When the stream was established; undefined while it is down. */
  #upSinceMs: number | undefined;

  constructor(deps: StreamReaderDeps) {
    this.#deps = deps;
  }

  start(): void {
    this.#dial();
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelRedial?.();
    this.#request?.destroy();
  }

  #dial(): void {
    const { context, peer, kind, urls } = this.#deps;
    const address = urls.pick();
    if (address === undefined) {
      this.#ended('no usable URL');
      return;
    }
    const direct = new DirectResponse();
    const options = {
      onread: direct.onread,
      method: 'GET' as const,
      path: `/raft/stream/${kind}/${hexId(context.self.id)}`,
      headers: { ...requestHeaders(context.self), 'X-Raft-To': hexId(peer) },
    };
    const readMs = Math.min(context.timing.readMs, TIMER_MS_MAX);
    const request = context.dialer.request(address, options, () => {
      request.setTimeout(readMs, () => request.destroy(new Error(`nothing came for ${readMs} ms`)));
    });
    this.#request = request;
    direct.attach(request);
    let reason = 'the peer closed the stream';
    let response: IncomingMessage | undefined;
    let code = '';
    request.on('error', (error: NodeJS.ErrnoException) => {
      reason = error.message;
      code = error.code ?? '';
    });
    request.on('response', (incoming) => {
      response = incoming;
      this.#refusalsUntilGone = undefined;
      this.#wasReset = false;
      // Errors of an established stream are emitted on the response, not on the request.
      incoming.on('error', (error) => {
        reason = error.message;
      });
      if (incoming.statusCode === 200) this.#read(incoming, direct);
      else void this.#refused(incoming).then((text) => this.#ended(text, false));
    });
    request.on('close', () => {
      const isRefused = response !== undefined && response.statusCode !== 200;
      if (response === undefined || isRefused) urls.failed(address);
      if (response === undefined) this.#noteFailedDial(code);
      if (!isRefused) this.#ended(reason);
    });
    request.end();
  }

  #read(response: IncomingMessage, direct: DirectResponse): void {
    const { context, peer, kind, status } = this.#deps;
    const decoder: StreamDecoder = kind === 'msgapp' ? new MsgAppDecoder(peer, context.self.id) : new MessageDecoder();
    const received = context.metrics.peerReceivedBytes.with(hexId(peer));
    status.seen(kind);
    this.#upSinceMs = context.clock.monotonicMs();
    context.logger.info('stream from peer established', { 'peer-id': hexId(peer), stream: kind });
    direct.read(response, (chunk) => {
      received.inc(chunk.length);
      let messages: Message[];
      try {
        messages = decoder.decode(chunk);
      } catch (error) {
        context.metrics.peerReceivedFailures.with(hexId(peer)).inc();
        response.destroy(asError(error));
        return;
      }
      for (const message of messages) this.#deliver(message);
    });
  }

  /** A message that is addressed to another member must not reach Raft. */
  #deliver(message: Message): void {
    const { context, peer } = this.#deps;
    if (this.#isStopped) return;
    if (message.to === context.self.id) context.handler.process(message);
    else {
      context.metrics.peerReceivedFailures.with(hexId(peer)).inc();
      context.logger.warn('dropped a message that is not for this member', {
        'peer-id': hexId(peer),
        to: hexId(message.to),
        type: message.type,
      });
    }
  }

  /** Reports the peer as gone if an established stream ended and every address then refused a dial. */
  #noteFailedDial(code: string): void {
    if (this.#refusalsUntilGone === undefined || this.#isStopped) return;
    if (REFUSED_CODES.has(code)) this.#refusalsUntilGone--;
    else if (RESET_CODES.has(code) && !this.#wasReset) {
      this.#wasReset = true;
      this.#refusalsUntilGone = this.#deps.urls.count;
    } else this.#refusalsUntilGone = undefined;
    if (this.#refusalsUntilGone !== 0) return;
    this.#refusalsUntilGone = undefined;
    this.#deps.context.handler.reportGone(this.#deps.peer);
  }

  /** Reads a refusal and resolves with its reason. */
  async #refused(response: IncomingMessage): Promise<string> {
    const { statusCode: status } = response;
    const { handler, self } = this.#deps.context;
    const clusterId = response.headers['x-etcd-cluster-id'];
    if (status === 410) handler.removedFromCluster(clusterId !== undefined && clusterId !== hexId(self.clusterId));
    try {
      const { body } = await readResponse(response);
      return `the peer answered ${status} ${body.toString('utf8').trim()}`;
    } catch {
      return `the peer answered ${status}`;
    }
  }

  #ended(reason: string, isSilent = true): void {
    const { context, kind, status } = this.#deps;
    this.#request = undefined;
    if (this.#isStopped) return;
    status.lost(kind, reason, isSilent);
    const { redialMs } = context.timing;
    const uptimeMs = this.#upSinceMs === undefined ? 0 : context.clock.monotonicMs() - this.#upSinceMs;
    if (this.#upSinceMs !== undefined) this.#refusalsUntilGone = this.#deps.urls.count;
    this.#upSinceMs = undefined;
    // Redial at once after a stream that had been up for a while, to learn quickly whether the peer is alive.
    this.#cancelRedial = context.clock.after(uptimeMs >= redialMs ? 0 : redialMs, () => this.#dial());
  }
}
