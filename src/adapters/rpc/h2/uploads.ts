/** The memory reservations of a connection's incomplete request messages: see RequestGate. */
import { WAIT_MS, type RequestGate } from '#server/callers/request-gate.ts';

/** A stream that receives a large message. */
export interface Uploader {
  readonly isOver: boolean;
  /** The stream must count this many bytes for its message from now on. */
  setUploadBytes(bytes: number): void;
  /** The stream must end with an error. */
  refuseUpload(): void;
}

export class Uploads {
  /** Whether the connection is not read, because a message waits for memory. */
  isPaused = false;
  readonly #gate: RequestGate;
  readonly #connection: unknown;
  readonly #pauseReading: () => () => void;
  readonly #reserved = new Map<Uploader, number>();
  /** The stream that waited last, when it stopped waiting, and how much longer the messages behind it may wait. */
  #lastWait: { readonly stream: Uploader; readonly endMs: number; readonly leftMs: number } | undefined;
  /** After a wait has timed out, the connection is read without a pause until this time. */
  #readUntilMs = -Infinity;

  /** `pauseReading` returns the function that resumes. */
  constructor(gate: RequestGate, connection: unknown, pauseReading: () => () => void) {
    this.#gate = gate;
    this.#connection = connection;
    this.#pauseReading = pauseReading;
  }

  /** Call when a message of `bytes` begins. Returns false if it was refused at once. */
  begin(stream: Uploader, bytes: number): boolean {
    this.end(stream);
    // Clients interleave their streams, so a pause would also stop the messages that have a reservation.
    const mayWait = this.#reserved.size === 0 && this.#gate.nowMs >= this.#readUntilMs;
    const verdict = this.#gate.decide(this.#connection, bytes, mayWait);
    if (verdict === 'admit') this.#reserve(stream, bytes);
    else if (verdict === 'wait') this.#wait(stream, bytes);
    else stream.refuseUpload();
    return verdict !== 'refuse';
  }

  /** Call when the message is complete, or the stream has ended. */
  end(stream: Uploader): void {
    this.#gate.uploadChanged(-(this.#reserved.get(stream) ?? 0));
    this.#reserved.delete(stream);
    stream.setUploadBytes(0);
  }

  /** Call when the stream has ended. */
  forget(stream: Uploader): void {
    if (this.#lastWait?.stream === stream) this.#lastWait = undefined;
  }

  #reserve(stream: Uploader, bytes: number): void {
    this.#reserved.set(stream, bytes);
    this.#gate.uploadChanged(bytes);
    stream.setUploadBytes(bytes);
  }

  /**
   * Messages that follow each other share one WAIT_MS, because a renewal or a ping may be behind all of them. A client
   * that sends its next message only after the response has nothing queued, so its time starts anew.
   */
  #waitMs(nowMs: number): number {
    const last = this.#lastWait;
    return last === undefined || nowMs - last.endMs >= WAIT_MS ? WAIT_MS : last.leftMs;
  }

  #wait(stream: Uploader, bytes: number): void {
    const resume = this.#pauseReading();
    this.isPaused = true;
    const beganMs = this.#gate.nowMs;
    const waitMs = this.#waitMs(beganMs);
    const done = (isAdmitted: boolean): void => {
      const endMs = this.#gate.nowMs;
      this.#lastWait = stream.isOver ? undefined : { stream, endMs, leftMs: waitMs - (endMs - beganMs) };
      if (isAdmitted) this.#reserve(stream, bytes);
      else if (!stream.isOver) {
        this.#readUntilMs = endMs + WAIT_MS;
        // The message is now admitted up to the ceiling, like any other that cannot wait.
        this.begin(stream, bytes);
      }
      this.isPaused = false;
      resume();
    };
    this.#gate.wait({ bytes, connection: this.#connection, isGone: () => stream.isOver, done }, waitMs);
  }
}
