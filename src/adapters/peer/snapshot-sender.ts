/** Sends a snapshot as one POST: the MsgSnap, then the database, streamed with backpressure (etcd-behaviour §9.2). */
import { messageOf } from '#core/base/thrown.ts';
import type { ClientRequest } from 'node:http';
import type { Message } from '#core/gen/raftpb.ts';
import type { OutgoingSnapshot } from '#server/peers/peer-transport.ts';
import { CHECKSUM_BYTES, withChecksum } from './codec/checksum.ts';
import { FrameBuffer } from './codec/frame-buffer.ts';
import { putMessage } from './codec/framing.ts';
import { messageSize } from './codec/stream-codec.ts';
import { readResponse, type PeerResponse } from './dialer.ts';
import { hexId, requestHeaders } from './headers.ts';
import type { PeerContext } from './peer-context.ts';
import type { PeerStatus } from './peer-status.ts';
import { describe, saysRemoved } from './pipeline.ts';
import { IMAGE_PATH, SNAPSHOT_PATH } from './raft-endpoints.ts';
import type { UrlPicker } from './url-picker.ts';

/** What follows the message. */
interface Body {
  readonly path: string;
  readonly bytes: number;
  readonly chunks: () => AsyncIterable<Uint8Array>;
}

function bodyOf(source: OutgoingSnapshot): Body {
  const { isImage, sizeBytes } = source;
  if (isImage !== true) return { path: SNAPSHOT_PATH, bytes: sizeBytes, chunks: () => source.chunks() };
  return { path: IMAGE_PATH, bytes: sizeBytes + CHECKSUM_BYTES, chunks: () => withChecksum(source.chunks()) };
}

export class SnapshotSender {
  readonly #context: PeerContext;
  readonly #peer: bigint;
  readonly #urls: UrlPicker;
  readonly #status: PeerStatus;
  /** The transfer under way. */
  #abort: AbortController | undefined;
  #isStopped = false;

  constructor(context: PeerContext, peer: bigint, urls: UrlPicker, status: PeerStatus) {
    this.#context = context;
    this.#peer = peer;
    this.#urls = urls;
    this.#status = status;
  }

  /** Reports the outcome to the handler and to the source. */
  send(message: Message, source: OutgoingSnapshot): void {
    if (this.#isStopped || this.#abort !== undefined) {
      this.#finish(source, 'another snapshot is on its way');
      return;
    }
    const abort = new AbortController();
    this.#abort = abort;
    void this.#run(message, source, abort.signal);
  }

  stop(): void {
    this.#isStopped = true;
    this.#abort?.abort();
  }

  async #run(message: Message, source: OutgoingSnapshot, signal: AbortSignal): Promise<void> {
    const failure = await this.#transfer(message, source, signal);
    this.#abort = undefined;
    this.#finish(source, failure);
  }

  /** Resolves with the failure reason, or with undefined on success. */
  async #transfer(message: Message, source: OutgoingSnapshot, signal: AbortSignal): Promise<string | undefined> {
    const { clock, logger, metrics } = this.#context;
    const id = hexId(this.#peer);
    const { sizeBytes: bytes, isImage = false } = source;
    const fields = { 'peer-id': id, index: message.snapshot?.metadata?.index, bytes, image: isImage };
    const startedMs = clock.monotonicMs();
    metrics.snapshotSend.inflights.with(id).add(1);
    logger.info('sending a database snapshot', fields);
    const failure = await this.#post(message, source, signal);
    const tookMs = clock.monotonicMs() - startedMs;
    metrics.snapshotSend.inflights.with(id).add(-1);
    if (failure === undefined) {
      metrics.snapshotSend.successes.with(id).inc();
      metrics.snapshotSend.duration.with(id).observe(tookMs / 1000);
      logger.info('sent database snapshot', { ...fields, took: `${Math.round(tookMs)}ms` });
    } else {
      metrics.snapshotSend.failures.with(id).inc();
      metrics.peerSentFailures.with(id).inc();
      logger.warn('could not send a database snapshot', { ...fields, error: failure });
    }
    return failure;
  }

  async #post(message: Message, source: OutgoingSnapshot, signal: AbortSignal): Promise<string | undefined> {
    const context = this.#context;
    const address = this.#urls.pick();
    if (address === undefined) return 'no usable URL';
    const frame = new FrameBuffer(messageSize(message));
    putMessage(message, frame);
    const head = frame.finish();
    const body = bodyOf(source);
    const request = context.dialer.request(address, {
      method: 'POST',
      path: body.path,
      headers: {
        ...requestHeaders(context.self),
        'Content-Type': 'application/octet-stream',
        'Content-Length': head.length + body.bytes,
      },
    });
    const abort = (): void => void request.destroy(new Error('stopped'));
    signal.addEventListener('abort', abort);
    const response = responseTo(request);
    const writing = this.#write(request, head, body);
    try {
      // An early response or a broken connection also ends the upload. Both settle `response`.
      await Promise.race([writing, response.catch(() => {})]);
      return await this.#outcome(request, response);
    } catch (error) {
      this.#urls.failed(address);
      return messageOf(error);
    } finally {
      signal.removeEventListener('abort', abort);
      request.destroy();
      // The source may be closed only after the writer has stopped reading it.
      await writing.catch(() => {});
    }
  }

  async #outcome(request: ClientRequest, response: Promise<PeerResponse>): Promise<string | undefined> {
    const { clock, timing, handler } = this.#context;
    const cancel = clock.after(timing.snapshotResponseMs, () => {
      request.destroy(new Error(`no answer after ${timing.snapshotResponseMs} ms`));
    });
    try {
      const got = await response;
      if (got.status === 204) return undefined;
      if (saysRemoved(got) && !this.#isStopped) handler.removedFromCluster();
      return describe(got);
    } finally {
      cancel();
    }
  }

  async #write(request: ClientRequest, head: Uint8Array, { bytes, chunks }: Body): Promise<void> {
    await this.#writeChunk(request, head);
    let left = bytes;
    for await (const chunk of chunks()) {
      if (request.destroyed) return;
      left -= chunk.length;
      if (left < 0) break;
      await this.#writeChunk(request, chunk);
    }
    if (left !== 0) throw new Error(`the database does not have the announced size: off by ${left} bytes`);
    request.end();
  }

  /** Resolves when the connection can accept more data. */
  async #writeChunk(request: ClientRequest, bytes: Uint8Array): Promise<void> {
    const { clock, metrics, timing } = this.#context;
    metrics.peerSentBytes.with(hexId(this.#peer)).inc(bytes.length);
    if (request.write(bytes) || request.destroyed) return;
    await new Promise<void>((resolve) => {
      const done = (): void => {
        cancel();
        request.off('drain', done);
        request.off('close', done);
        resolve();
      };
      const cancel = clock.after(timing.snapshotStallMs, () => {
        request.destroy(new Error(`the peer took nothing for ${timing.snapshotStallMs} ms`));
      });
      request.on('drain', done);
      request.on('close', done);
    });
  }

  #finish(source: OutgoingSnapshot, failure: string | undefined): void {
    source.done(failure === undefined);
    if (this.#isStopped) return;
    const { handler } = this.#context;
    if (failure === undefined) this.#status.seen('pipeline');
    else {
      this.#status.lost('pipeline', failure);
      handler.reportUnreachable(this.#peer);
    }
    handler.reportSnapshot(this.#peer, failure === undefined);
  }
}

/** Rejects if the connection fails before the response is complete. */
function responseTo(request: ClientRequest): Promise<PeerResponse> {
  return new Promise((resolve, reject) => {
    request.on('error', reject);
    request.on('response', (response) => {
      readResponse(response).then(resolve, reject);
    });
    request.on('close', () => reject(new Error('the peer closed the connection')));
  });
}
