/** Loads the JSON gateway and its WebSocket variant on first use. Most servers never need them. */
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { refusalOf, type AccessOptions } from '#adapters/http/access.ts';
import type { JsonGateway } from '#adapters/http/gateway/gateway.ts';
import type { WebSocketGateway } from '#adapters/http/gateway/web-socket.ts';
import type { HttpRequest, HttpResponse } from '#adapters/http/http-message.ts';
import type { WebSocketHandler } from '#adapters/http/http-server.ts';
import type { Dispatcher } from '#adapters/rpc/dispatcher.ts';
import type { TimeBudget } from '#core/ports/time-budget.ts';
import type { MemoryPool } from '#server/callers/memory-pool.ts';

export interface GatewayOptions {
  readonly pool: MemoryPool;
  readonly time: TimeBudget;
  readonly access: AccessOptions;
  /** Limit on concurrent calls. Further calls wait. */
  readonly callsMax: number;
}

export class LazyGateway implements WebSocketHandler {
  readonly #calls: Dispatcher;
  readonly #options: GatewayOptions;
  #gateway: Promise<JsonGateway> | undefined;
  #sockets: Promise<WebSocketGateway> | undefined;

  constructor(calls: Dispatcher, options: GatewayOptions) {
    this.#calls = calls;
    this.#options = options;
  }

  async handle(request: HttpRequest): Promise<HttpResponse> {
    return (await this.#load()).handle(request);
  }

  isFor({ url = '/', headers, socket }: IncomingMessage): boolean {
    const header = (name: string): string | undefined => {
      const value = headers[name];
      return Array.isArray(value) ? value[0] : value;
    };
    const request = { header, isTls: socket instanceof TLSSocket, path: url };
    return /^\/v3(?:beta)?\//.test(url) && refusalOf(this.#options.access, request) === undefined;
  }

  accept(message: IncomingMessage, socket: Socket, head: Buffer): void {
    this.#sockets ??= this.#loadSockets();
    this.#sockets.then(
      (sockets) => sockets.accept(message, socket, head),
      () => socket.destroy(),
    );
  }

  stop(): void {
    void this.#sockets?.then((sockets) => sockets.stop());
  }

  #load(): Promise<JsonGateway> {
    this.#gateway ??= import('#adapters/http/gateway/gateway.ts').then(
      (loaded) => new loaded.JsonGateway(this.#calls, this.#options.pool, this.#options.callsMax, this.#options.time),
    );
    return this.#gateway;
  }

  async #loadSockets(): Promise<WebSocketGateway> {
    const [gateway, loaded] = await Promise.all([this.#load(), import('#adapters/http/gateway/web-socket.ts')]);
    return new loaded.WebSocketGateway(gateway, this.#options.pool);
  }
}
