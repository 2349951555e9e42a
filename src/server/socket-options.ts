/** The socket options of etcd, where the defaults of Go and Node differ. */

/** The listen backlog. Go uses the kernel's limit, which is 4,096 by default; Node uses 511. */
export const LISTEN_BACKLOG = 4096;

/** Idle time before the first keepalive probe. Firewalls and load balancers forget a connection without packets. */
export const KEEPALIVE_IDLE_MS = 30_000;
/** Node's default, ten probes a second apart, would end an idle connection in an outage of ten seconds. */
const KEEPALIVE_INTERVAL_MS = 15_000;
const KEEPALIVE_PROBES = 9;

/**
 * How long a dial tries one address of a name before the next. Go keeps the first attempt running, but Node abandons
 * it, by default before a distant host can respond.
 */
export const ADDRESS_ATTEMPT_MS = 2000;

interface TunableSocket {
  setNoDelay(noDelay: boolean): unknown;
  setKeepAlive(enable: boolean, idleMs: number, intervalMs: number, probes: number): unknown;
}

/** Call for every accepted or dialled socket. */
export function tuneSocket(socket: TunableSocket): void {
  socket.setNoDelay(true);
  socket.setKeepAlive(true, KEEPALIVE_IDLE_MS, KEEPALIVE_INTERVAL_MS, KEEPALIVE_PROBES);
}
