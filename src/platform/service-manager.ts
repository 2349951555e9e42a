/** Tells systemd that the server serves: units with Type=notify count as started only then. */
import { EventEmitter } from 'node:events';
import { createRequire } from 'node:module';
import { promisify } from 'node:util';

/** The native part of the library node-unix-socket, which is all that is needed of it. Node has no datagram sockets of this kind. */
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
 * Returns the function that reports readiness, and rejects if it cannot. The add-on is loaded now, because the installed files may be
 * gone by the time a quorum is there. `address`: NOTIFY_SOCKET, a path or the name of an abstract socket, which begins with @.
 */
export function readyNotifier(address: string): () => Promise<void> {
  const library = address.startsWith('@') ? undefined : loadLibrary();
  return () => notifyReady(library, address);
}

async function notifyReady(library: Library | undefined, address: string): Promise<void> {
  // systemd listens to the main process only, which therefore says it itself where it can.
  if (library !== undefined) return send(library, address);
  // The library knows no abstract sockets, and is not there for every machine. systemd's own tool is heard when it runs as root,
  // or with NotifyAccess=all in the unit.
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
  // The library calls it by itself.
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
