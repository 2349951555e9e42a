/**
 * Listens on one address with several sockets.
 *
 * Node accepts one connection per socket and event-loop iteration. With a single socket, a busy member would accept only
 * some dozens per second. Linux distributes the connections among sockets that set SO_REUSEPORT.
 *
 * That option would also let a second member bind the port unnoticed. So an ordinary bind first proves that the port is
 * free, and a lock covers the time until the first socket listens. In any doubt, one ordinary socket listens, or fails.
 */
import { once } from 'node:events';
import net, { type AddressInfo, type ListenOptions, type Server, type Socket } from 'node:net';
import { LISTEN_BACKLOG } from '#server/socket-options.ts';

/** Without a host, the listener binds all addresses. */
interface TcpAddress {
  readonly host?: string | undefined;
  readonly port: number;
}
export type ListenAddress = TcpAddress | { readonly path: string };

export interface ListeningOptions {
  readonly address: ListenAddress;
  /** A unix socket gets only one, as does any address outside Linux. */
  readonly count: number;
  /** Whether other processes may listen on the address too. */
  readonly reusePort: boolean;
  readonly onConnection: (socket: Socket) => void;
}

/** Rejects with the system error (such as EADDRINUSE) if the address cannot be bound. */
export async function openListeningSockets(options: ListeningOptions): Promise<readonly Server[]> {
  const { address, count, reusePort, onConnection } = options;
  const open = (where: ListenOptions): Promise<Server> => listen({ ...where, backlog: LISTEN_BACKLOG }, onConnection);
  if ('path' in address || process.platform !== 'linux') return [await open({ ...address, reusePort })];
  const openShared = (): Promise<Server> => open({ ...address, reusePort: true });
  // For port 0, the kernel chooses one that is free.
  const first = await (reusePort || address.port === 0 ? openShared() : ifFree(address, openShared)).catch(() => {});
  if (first === undefined) return [await open({ ...address, reusePort })];
  const { address: host, port } = first.address() as AddressInfo;
  const others = await Promise.allSettled(
    Array.from({ length: count - 1 }, () => open({ host, port, reusePort: true })),
  );
  return [first, ...others.flatMap((other) => (other.status === 'fulfilled' ? other.value : []))];
}

/** Rejects if a socket listens on the address, or if another member is about to. */
async function ifFree({ host, port }: TcpAddress, open: () => Promise<Server>): Promise<Server> {
  // The name is in the abstract namespace, so it belongs to the same network as the port, and ends with the process.
  const name = { path: `\0quorate-listen-${host ?? ''}-${port}`, exclusive: true };
  const lock = await listen(name, (socket) => socket.destroy());
  try {
    proveFree(host, port);
    return await open();
  } finally {
    lock.close();
  }
}

/** Binds without listening, because closing a listening socket would reset the connections that have reached it. */
function proveFree(host: string | undefined, port: number): void {
  try {
    new net.BoundSocket({ host: host ?? '::', port }).close();
  } catch (error) {
    const lacksIpv6 = host === undefined && (error as NodeJS.ErrnoException).code === 'EAFNOSUPPORT';
    if (!lacksIpv6) throw error;
    proveFree('0.0.0.0', port);
  }
}

async function listen(options: ListenOptions, onConnection: (socket: Socket) => void): Promise<Server> {
  const server = net.createServer(onConnection).listen(options);
  await once(server, 'listening');
  return server;
}
