/** The memory reservations of a connection's incomplete request messages: see RequestGate. */
import type { RequestGate } from '#server/callers/request-gate.ts';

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
    const verdict = this.#gate.decide(this.#connection, bytes, this.#reserved.size === 0);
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

  #reserve(stream: Uploader, bytes: number): void {
    this.#reserved.set(stream, bytes);
    this.#gate.uploadChanged(bytes);
    stream.setUploadBytes(bytes);
  }

  #wait(stream: Uploader, bytes: number): void {
    const resume = this.#pauseReading();
    this.isPaused = true;
    this.#gate.wait({
      bytes,
      connection: this.#connection,
      isGone: () => stream.isOver,
      done: (isAdmitted) => {
        if (isAdmitted) this.#reserve(stream, bytes);
        else if (!stream.isOver) stream.refuseUpload();
        this.isPaused = false;
        resume();
      },
    });
  }
}
