/**
 * Reads a long response through one reused buffer. Node would allocate twice for each read: in the socket, and in its
 * HTTP parser. That parser still gets the head, and any body that is not chunked or not asked for with read().
 */
import type { ClientRequest, IncomingMessage } from 'node:http';
import type { OnReadOpts, Socket } from 'node:net';
import { asError } from '#core/base/thrown.ts';
import { poison } from '../buffers/scratch.ts';
import { ChunkedBody } from './codec/chunked-body.ts';

/** All sockets share it, because each read is consumed within its callback. */
const READ_BUFFER = new Uint8Array(256 * 1024);
const LF = 0x0a;
const LAST_CHUNK = '0\r\n\r\n';

export class DirectResponse {
  /** For the request's own connection, which then emits no data by itself. */
  readonly onread: OnReadOpts = {
    buffer: READ_BUFFER,
    callback: (length) => {
      this.#receive(this.#socket as Socket, READ_BUFFER.subarray(0, length));
      poison(READ_BUFFER, 0, length);
      return true;
    },
  };
  #socket: Socket | undefined;
  #hasHead = false;
  /** Set while the body bypasses Node's parser. */
  #decode: ((input: Uint8Array) => void) | undefined;

  /** Call at once with the request that got `onread`. */
  attach(request: ClientRequest): void {
    request.once('socket', (socket) => (this.#socket = socket));
    request.once('response', () => (this.#hasHead = true));
  }

  /** Call during the event 'response'. The data is valid only during the call of `onData`. */
  read(response: IncomingMessage, onData: (data: Uint8Array) => void): void {
    response.on('data', onData);
    if (response.headers['transfer-encoding'] !== 'chunked') return;
    const { socket } = response;
    const body = new ChunkedBody();
    this.#decode = (input) => {
      if (body.hasEnded) return;
      let parts: Uint8Array[] = [];
      try {
        parts = body.decode(input);
      } catch (error) {
        response.destroy(asError(error));
      }
      for (const data of parts) if (!response.destroyed) onData(data);
      if (body.hasEnded && !socket.destroyed) socket.emit('data', Buffer.from(LAST_CHUNK));
    };
  }

  #receive(socket: Socket, input: Uint8Array): void {
    for (let rest = input; rest.length > 0 && !socket.destroyed;) {
      if (this.#decode !== undefined) return this.#decode(rest);
      // The head goes line by line, so that the parser gets nothing of the body.
      const length = this.#hasHead ? rest.length : rest.indexOf(LF) + 1 || rest.length;
      socket.emit('data', Buffer.from(rest.subarray(0, length)));
      rest = rest.subarray(length);
    }
  }
}
