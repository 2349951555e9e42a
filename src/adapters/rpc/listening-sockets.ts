/**
 * Listens on one address with several sockets.
 *
 * Node accepts one connection per socket and event-loop iteration. With a single socket, a busy member would accept only
 * some dozens per second. Linux distributes the connections among sockets that set SO_REUSEPORT.
 *
 * That option would also let a second member bind the port unnoticed. So an ordinary socket first proves that the port is
 * free. A lock covers the time between closing that socket and binding the others.
 */
import { once } from 'node:events';
import net, { type AddressInfo, type ListenOptions, type Server, type Socket } from 'node:net';
import { LISTEN_BACKLOG } from '#server/socket-options.ts';

/** Without a host, the listener binds all addresses. */
export type ListenAddress = { readonly host?: string | undefined; readonly port: number } | { readonly path: string };

export interface ListeningOptions {
  readonly address: ListenAddress;
  /** A unix socket, and any address outside Linux, gets one. */
  readonly count: number;
  /** Whether other processes may listen on the address too. */
  readonly reusePort: boolean;
  readonly onConnection: (socket: Socket) => void;
}

/** Rejects with the system error (such as EADDRINUSE) if the address cannot be bound. */
export async function openListeningSockets(options: ListeningOptions): Promise<readonly Server[]> {
  const { address, count, reusePort, onConnection } = options;
  const open = (where: ListenOptions): Promise<Server> => listen({ ...where, backlog: LISTEN_BACKLOG }, onConnection);
  const first = await open({ ...address, reusePort });
  if ('path' in address || count === 1 || process.platform !== 'linux') return [first];
  const { address: host, port } = first.address() as AddressInfo;
  // The name is in the abstract namespace, so it belongs to the same network as the port, and ends with the process.
  const lockName = { path: `\0quorate-listen-${host}-${port}`, exclusive: true };
  const lock = await listen(lockName, (socket) => socket.destroy()).catch(() => undefined);
  // The lock's holder now fails to bind, because the first socket stays open.
  if (lock === undefined) return [first];
  const servers = reusePort ? [first] : [];
  try {
    if (!reusePort) first.close();
    while (servers.length < count) servers.push(await open({ host, port, reusePort: true }));
    return servers;
  } catch {
    // The kernel lacks the option, or descriptors are short. If another process has taken the port, this fails too.
    return servers.length > 0 ? servers : [await open({ host, port })];
  } finally {
    lock.close();
  }
}

async function listen(options: ListenOptions, onConnection: (socket: Socket) => void): Promise<Server> {
  const server = net.createServer(onConnection).listen(options);
  await once(server, 'listening');
  return server;
}
