/**
 * A small fake API server without etcd. It shows that the checks can pass and, with injected defects, that they can
 * fail.
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Duplex } from 'node:stream';
import type { WatchEvent } from '../kube-object.ts';
import { serveExec } from '../exec.ts';
import { type Behaviour, type FakeRequest, parsePath, CorrectBehaviour, watchFilter } from './behaviour.ts';
import { Controllers, type Intervals } from './controllers.ts';
import { type Change, FakeStore } from './store.ts';

export type Break = (sound: Behaviour) => Behaviour;

export class FakeApiServer {
  readonly #store = new FakeStore();
  #behaviour: Behaviour;
  readonly #controllers: Controllers;
  readonly #server: Server;

  static async start(intervals: Intervals): Promise<FakeApiServer> {
    const server = new FakeApiServer(intervals);
    await new Promise<void>((resolve) => server.#server.listen(0, '127.0.0.1', resolve));
    return server;
  }

  private constructor(intervals: Intervals) {
    this.#behaviour = new CorrectBehaviour(this.#store);
    this.#controllers = new Controllers(this.#store, intervals);
    this.#server = createServer((request, response) => void this.#serve(request, response));
    this.#server.on('upgrade', (request: IncomingMessage, socket: Duplex) => this.#exec(request, socket));
  }

  /** Injects a defect for all later requests. */
  breakWith(breakIt: Break): void {
    this.#behaviour = breakIt(this.#behaviour);
  }

  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  async stop(): Promise<void> {
    this.#controllers.stop();
    this.#server.closeAllConnections();
    await new Promise((resolve) => this.#server.close(resolve));
  }

  async #serve(incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> {
    const chunks: Buffer[] = [];
    for await (const chunk of incoming) chunks.push(chunk as Buffer);
    const text = Buffer.concat(chunks).toString();
    const { pathname, searchParams } = new URL(incoming.url ?? '', 'http://fake');
    const request: FakeRequest = {
      method: incoming.method ?? '',
      path: pathname,
      query: searchParams,
      contentType: incoming.headers['content-type'] ?? '',
      body: text === '' ? undefined : (JSON.parse(text) as Record<string, unknown>),
    };
    if (searchParams.get('watch') === 'true') return this.#watch(request, outgoing);
    const place = parsePath(pathname);
    if (place.sub === 'log') {
      const pod = this.#store.get(place);
      outgoing.end(pod === undefined ? '' : this.#behaviour.output(pod, undefined));
      return;
    }
    const { status, body } = this.#behaviour.respond(request);
    outgoing.writeHead(status, { 'content-type': 'application/json' });
    outgoing.end(typeof body === 'string' ? body : JSON.stringify(body));
  }

  #watch(request: FakeRequest, outgoing: ServerResponse): void {
    const { place, select } = watchFilter(request);
    outgoing.writeHead(200, { 'content-type': 'application/json' });
    outgoing.flushHeaders();
    const send = (event: WatchEvent): void => {
      for (const watchEvents of this.#behaviour.watchEvents(event)) outgoing.write(`${JSON.stringify(watchEvents)}\n`);
    };
    const onChange = ({ type, place: changed, doc }: Change): void => {
      const isThere = changed.group === place.group && changed.resource === place.resource;
      const isIn = place.namespace === undefined || changed.namespace === place.namespace;
      if (isThere && isIn && select(doc)) send({ type, object: doc as WatchEvent['object'] });
    };
    if (request.query.get('sendInitialEvents') === 'true') {
      for (const doc of this.#store.list(place).filter(select))
        send({ type: 'ADDED', object: doc as WatchEvent['object'] });
      const annotations = { 'k8s.io/initial-events-end': 'true' };
      const metadata = { name: '', resourceVersion: String(this.#store.revision), annotations };
      send({ type: 'BOOKMARK', object: { metadata } });
    } else {
      const since = Number(request.query.get('resourceVersion') ?? this.#store.revision);
      for (const change of this.#store.log) if (change.revision > since) onChange(change);
    }
    this.#store.listeners.add(onChange);
    outgoing.once('close', () => this.#store.listeners.delete(onChange));
  }

  #exec(request: IncomingMessage, socket: Duplex): void {
    const { pathname, searchParams } = new URL(request.url ?? '', 'http://fake');
    // As a real kubelet does.
    if (request.headers.accept === 'application/json') {
      socket.end('HTTP/1.1 406 Not Acceptable\r\ncontent-length: 0\r\n\r\n');
      return;
    }
    const pod = this.#store.get(parsePath(pathname));
    if (pod === undefined) {
      socket.end('HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\n\r\n');
      return;
    }
    serveExec(request, socket, this.#behaviour.output(pod, searchParams.getAll('command')));
  }
}
