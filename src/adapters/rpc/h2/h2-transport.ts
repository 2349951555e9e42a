/**
 * The default gRPC transport, built on quorate's own HTTP/2 framing. The small responses of one event-loop iteration
 * are batched into one write per socket.
 */

import type { Socket } from 'node:net';
import { LimitedLogger } from '#server/limited-logger.ts';
import { resolveTransportOptions } from '../transport-options.ts';
import type { ResolvedTransportOptions, RpcTransport, TransportOptions } from '../transport-options.ts';
import { H2Connection } from './h2-connection.ts';
import type { ConnectionOwner } from './h2-connection.ts';
import { ErrorCode } from './protocol.ts';
import { WriteScheduler } from './write-scheduler.ts';

export class H2Transport implements RpcTransport, ConnectionOwner {
  readonly options: ResolvedTransportOptions;
  readonly writeScheduler: WriteScheduler;
  readonly #connections = new Set<H2Connection>();
  readonly #logger: LimitedLogger;
  #onIdle: (() => void) | undefined;

  constructor(options: TransportOptions) {
    this.options = resolveTransportOptions(options);
    this.writeScheduler = new WriteScheduler(this.options.clock, this.options.time);
    this.#logger = new LimitedLogger(this.options.logger, () => this.options.clock.monotonicMs());
  }

  get connections(): number {
    return this.#connections.size;
  }

  accept(socket: Socket): void {
    this.#connections.add(new H2Connection(socket, this));
  }

  async stop(graceMs: number): Promise<void> {
    if (this.#connections.size === 0) return;
    const idle = new Promise<void>((resolve) => {
      this.#onIdle = resolve;
    });
    for (const connection of this.#connections) connection.goAway();
    const cancel = this.options.clock.after(graceMs, () => {
      for (const connection of this.#connections) connection.destroy();
    });
    await idle;
    cancel();
  }

  /** When a proxy fails, its clients see only reset streams. The log line shows which side ended the connection. */
  receivedGoAway({ remote }: H2Connection, code: number): void {
    if (code !== ErrorCode.NoError) this.#logger.warn('a client reported an HTTP/2 connection error', { remote, code });
  }

  closed(connection: H2Connection): void {
    this.#connections.delete(connection);
    if (this.#connections.size === 0) this.#onIdle?.();
  }
}
