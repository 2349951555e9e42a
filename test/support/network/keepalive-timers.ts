import { readFileSync } from 'node:fs';

/** In /proc/net/tcp: the kind of a socket's pending timer, and the unit of its expiry. */
const KEEPALIVE_TIMER = '02';
const TICK_MS = 10;

/**
 * Reads Linux's table of IPv4 sockets. The result returns the time until a socket's next keepalive probe, or undefined
 * if it sends none. A socket with unacknowledged data shows its retransmission timer instead.
 */
export function keepaliveTimers(): (
  localPort: number | undefined,
  remotePort: number | undefined,
) => number | undefined {
  const timers = new Map<string, number>();
  for (const row of readFileSync('/proc/net/tcp', 'latin1').trim().split('\n').slice(1)) {
    const [, local = '', remote = '', , , timer = ''] = row.trim().split(/\s+/);
    const [kind, ticks = ''] = timer.split(':');
    if (kind === KEEPALIVE_TIMER) timers.set(`${portOf(local)} ${portOf(remote)}`, parseInt(ticks, 16) * TICK_MS);
  }
  return (localPort, remotePort) => timers.get(`${localPort} ${remotePort}`);
}

function portOf(address: string): number {
  return parseInt(address.slice(address.indexOf(':') + 1), 16);
}
