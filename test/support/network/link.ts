/**
 * A port on loopback that leads to another over a simulated network: a TCP proxy in this process with latency, limited
 * bandwidth and a firewall. It needs no privileges.
 */
import { once } from 'node:events';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { SeededRandom } from '#core/base/random.ts';
import { freePort } from '../free-port.ts';
import { Flow, type LinkCondition } from './flow.ts';
import { keepaliveTimers } from './keepalive-timers.ts';

export interface LinkOptions extends LinkCondition {
  readonly roundTripMs?: number;
}

interface Connection {
  readonly near: Socket;
  readonly far: Socket;
  readonly forget: () => void;
}

export class Link {
  readonly port: number;
  /** The number of connections so far. */
  accepted = 0;
  readonly #targetPort: number;
  readonly #server: Server;
  readonly #there: Flow;
  readonly #back: Flow;
  readonly #connections = new Set<Connection>();

  private constructor(port: number, targetPort: number, options: LinkOptions) {
    const random = new SeededRandom(1);
    const distanceMs = (options.roundTripMs ?? 0) / 2;
    this.port = port;
    this.#targetPort = targetPort;
    this.#there = new Flow(random, distanceMs);
    this.#back = new Flow(random, distanceMs);
    this.#server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => this.#accept(socket));
    this.set(options);
  }

  static async open(targetPort: number, options: LinkOptions): Promise<Link> {
    const link = new Link(await freePort(), targetPort, options);
    await once(link.#server.listen({ port: link.port, host: '127.0.0.1', backlog: 4096 }), 'listening');
    return link;
  }

  get endpoint(): string {
    return `127.0.0.1:${this.port}`;
  }

  /** Applies to both directions. */
  set(condition: LinkCondition): void {
    this.#there.condition = condition;
    this.#back.condition = condition;
  }

  /**
   * Acts as a firewall after `idleMs` in which no program has sent anything: it silently forgets each connection that
   * would have carried no packet. A proxy cannot see keepalive probes, so it reads both ends' timers from the kernel
   * instead of waiting. Returns the number of forgotten connections.
   */
  forgetIdle(idleMs: number): number {
    const forgotten = this.unprobed(idleMs);
    for (const connection of forgotten) connection.forget();
    return forgotten.length;
  }

  /** The connections on which no keepalive probe is due within `idleMs`. */
  unprobed(idleMs: number): Connection[] {
    const dueMs = keepaliveTimers();
    const isProbed = ({ remotePort, localPort }: Socket): boolean =>
      (dueMs(remotePort, localPort) ?? Infinity) < idleMs;
    return [...this.#connections].filter(({ near, far }) => !isProbed(near) && !isProbed(far));
  }

  async close(): Promise<void> {
    for (const { near, far } of this.#connections) for (const socket of [near, far]) socket.destroy();
    await new Promise((resolve) => this.#server.close(resolve));
  }

  #accept(near: Socket): void {
    this.accepted++;
    const far = connect({ host: '127.0.0.1', port: this.#targetPort, allowHalfOpen: true, noDelay: true });
    const pipes = [this.#there.join(near, far, true), this.#back.join(far, near, false)];
    const connection = { near, far, forget: () => pipes.forEach((pipe) => pipe.discard()) };
    this.#connections.add(connection);
    for (const socket of [near, far]) {
      socket.on('error', () => {});
      socket.once('close', () => {
        if (near.destroyed && far.destroyed) this.#connections.delete(connection);
      });
    }
  }
}
