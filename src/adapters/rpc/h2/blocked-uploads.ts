/**
 * Detects a client that waits for itself. A proxy has finite buffers, so the uploads that wait for memory may keep it
 * from delivering the granted ones, whose memory they wait for.
 *
 * A paused client or a broken link is just as silent, and must lose no call. Only a proxy still acknowledges a PING.
 */
import type { Clock } from '#core/ports/clock.ts';
import type { ConnectionStream } from './connection-stream.ts';

const PROBE_PAYLOAD = Buffer.from('uploads?');
/** Silence is counted in checks, so that a pause of the server does not add to it. */
const CHECK_MS = 250;
/** The silence before the PING, and again after its acknowledgement. */
const SILENT_CHECKS = 4;

export interface BlockedUploadsDeps {
  readonly clock: Clock;
  /** On any connection, because a proxy may use several for one client. */
  readonly hasWaitingUploads: () => boolean;
  readonly sendPing: (payload: Buffer) => void;
  /** Must end the wait of every upload on this connection. */
  readonly unblock: () => void;
}

export class BlockedUploads {
  readonly #deps: BlockedUploadsDeps;
  /** The streams whose upload has a permit and is incomplete. */
  readonly #granted = new Set<number>();
  /** The connection's newest stream when one of those last received data. */
  #lastStreamId = 0;
  #probe: 'none' | 'sent' | 'acknowledged' = 'none';
  #silentChecks = 0;
  #wasSuspected = false;
  /** Set exactly while #granted is not empty. */
  #cancelCheck: (() => void) | undefined;

  constructor(deps: BlockedUploadsDeps) {
    this.#deps = deps;
  }

  /** Whether the peer responds while its uploads are silent, so that they will soon be unblocked. */
  get isSuspected(): boolean {
    return this.#probe === 'acknowledged';
  }

  /** Stays set, because a proxy may deliver a few bytes between two blockages. */
  get wasSuspected(): boolean {
    return this.#wasSuspected;
  }

  noteGranted(streamId: number): void {
    this.#granted.add(streamId);
    this.#cancelCheck ??= this.#deps.clock.after(CHECK_MS, () => this.#check());
  }

  /** On a slow link, the first windows of waiting uploads take time too. Newer ones could postpone the verdict forever. */
  noteData({ id, isWaitingForMemory }: ConnectionStream, lastStreamId: number): void {
    if (this.#granted.has(id)) this.#lastStreamId = lastStreamId;
    else if (!isWaitingForMemory || id > this.#lastStreamId) return;
    this.#restart();
  }

  noteEnded(streamId: number): void {
    if (!this.#granted.delete(streamId) || this.#granted.size > 0) return;
    this.#restart();
    this.#cancelCheck?.();
    this.#cancelCheck = undefined;
  }

  notePingAck(payload: Buffer): void {
    if (this.#probe !== 'sent' || !payload.equals(PROBE_PAYLOAD)) return;
    this.#probe = 'acknowledged';
    this.#wasSuspected = true;
  }

  #restart(): void {
    this.#probe = 'none';
    this.#silentChecks = 0;
  }

  #check(): void {
    const { clock, hasWaitingUploads, sendPing, unblock } = this.#deps;
    this.#cancelCheck = clock.after(CHECK_MS, () => this.#check());
    if (!hasWaitingUploads()) return this.#restart();
    if (this.#probe === 'sent' || ++this.#silentChecks < SILENT_CHECKS) return;
    const isBlocked = this.isSuspected;
    this.#restart();
    if (isBlocked) return unblock();
    this.#probe = 'sent';
    sendPing(PROBE_PAYLOAD);
  }
}
