/** Notifies systemd that the server is ready. A unit with Type=notify counts as started only then. */
import { EventEmitter } from 'node:events';
import { createRequire } from 'node:module';
import { promisify } from 'node:util';

/**
 * The native add-on of node-unix-socket, which is all that is needed of the package. Node has no unix datagram sockets.
 */
const LIBRARY = 'node-unix-socket-linux-x64-gnu';
const READY = 'READY=1';
const TOOL_TIMEOUT_MS = 10_000;

interface DatagramSocket {
  init(self: DatagramSocket): void;
  startRecv(): void;
  sendTo(bytes: Buffer, offset: number, length: number, path: string, sent: (error?: Error | null) => void): void;
  close(): void;
}
interface Library {
  readonly DgramSocketWrap: new (events: EventEmitter) => DatagramSocket;
}

/**
 * Returns a function that reports readiness and rejects on failure. The add-on is loaded now, because the installed
 * files may be gone by the time there is a quorum. `address` is NOTIFY_SOCKET: a path, or an abstract socket name that
 * begins with @.
 */
export function readyNotifier(address: string): () => Promise<void> {
  const library = address.startsWith('@') ? undefined : loadLibrary();
  return () => notifyReady(library, address);
}

async function notifyReady(library: Library | undefined, address: string): Promise<void> {
  // By default systemd accepts notifications only from the main process, so send directly if possible.
  if (library !== undefined) return send(library, address);
  // The library does not support abstract sockets or every platform. systemd accepts the message of systemd-notify if
  // it runs as root, or with NotifyAccess=all in the unit.
  const { execFile } = await import('node:child_process');
  await promisify(execFile)('systemd-notify', [READY], { timeout: TOOL_TIMEOUT_MS });
}

function loadLibrary(): Library | undefined {
  try {
    return createRequire(import.meta.url)(LIBRARY) as Library;
  } catch {
    return undefined;
  }
}

async function send({ DgramSocketWrap }: Library, path: string): Promise<void> {
  const events = new EventEmitter();
  // The library calls emit without a receiver.
  events.emit = events.emit.bind(events);
  const socket = new DgramSocketWrap(events);
  socket.init(socket);
  socket.startRecv();
  const message = Buffer.from(READY);
  try {
    await new Promise<void>((resolve, reject) => {
      events.once('_error', reject);
      socket.sendTo(message, 0, message.length, path, (error) => (error ? reject(error) : resolve()));
    });
  } finally {
    socket.close();
  }
}
