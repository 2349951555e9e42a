/** The gateway over WebSockets: one request per message, one message per response line, and browser-style tokens. */
import { once } from 'node:events';
import { expect, it } from 'vitest';
import { WebSocket, type ClientOptions } from 'ws';
import { AuthClient } from '../../support/auth-client.ts';
import { http } from '../../support/http.ts';
import { describeTargets, type TargetGetter } from '../../support/target.ts';

/** etcd reads the entire request body first, and a WebSocket's body never ends. */
const ETCD_WAITS = 'etcd does not respond to unary requests over WebSockets';

const base64 = (text: string): string => Buffer.from(text).toString('base64');

class Socket {
  readonly #socket: WebSocket;
  readonly #messages: string[] = [];
  closed = false;

  private constructor(socket: WebSocket) {
    this.#socket = socket;
    socket.on('message', (data: Buffer) => this.#messages.push(data.toString()));
    socket.on('close', () => (this.closed = true));
    socket.on('error', () => {});
  }

  /** Rejects if the server refuses the WebSocket upgrade. */
  static async open(target: TargetGetter, path: string, protocols: string[] = [], options: ClientOptions = {}) {
    const socket = new WebSocket(target().server.clientUrl.replace('http', 'ws') + path, protocols, options);
    const opened = new Socket(socket);
    await once(socket, 'open');
    return opened;
  }

  get protocol(): string {
    return this.#socket.protocol;
  }

  send(value: unknown): void {
    this.#socket.send(typeof value === 'string' ? value : JSON.stringify(value));
  }

  async next(): Promise<unknown> {
    await expect.poll(() => this.#messages.length).toBeGreaterThan(0);
    return JSON.parse(this.#messages.shift() ?? '');
  }

  close(): void {
    this.#socket.close();
  }
}

describeTargets(
  'the JSON gateway over WebSockets',
  (target) => {
    it('streams watch events, and accepts further watch requests on the same socket', async () => {
      const { client } = target();
      const [a, b] = [`${target().prefix()}a`, `${target().prefix()}b`];
      const socket = await Socket.open(target, '/v3/watch');
      socket.send({ create_request: { key: base64(a) } });
      expect(await socket.next()).toMatchObject({ result: { created: true } });
      await client.put({ key: a, value: 'one' });
      expect(await socket.next()).toMatchObject({
        result: { events: [{ kv: { key: base64(a), value: base64('one') } }] },
      });
      // Each message is one line, and a JSON value may continue in the next message.
      socket.send('{"create_request":');
      socket.send(`{"key":"${base64(b)}","watch_id":7}}`);
      expect(await socket.next()).toMatchObject({ result: { watch_id: '7', created: true } });
      await client.put({ key: b, value: 'two' });
      expect(await socket.next()).toMatchObject({
        result: { watch_id: '7', events: [{ kv: { value: base64('two') } }] },
      });
      socket.close();
      // etcd 3.5 never closes the socket.
      if (!target().atLeast('3.6')) return;
      const watchers = async (): Promise<string | undefined> =>
        /^etcd_debugging_mvcc_watcher_total (\d+)/m.exec(
          (await http(`${target().server.clientUrl}/metrics`)).body,
        )?.[1];
      await expect.poll(watchers).toBe('0');
    });

    it('responds to a unary request and then closes the socket', async (context) => {
      if (target().kind === 'etcd') context.skip(ETCD_WAITS);
      const key = target().prefix();
      await target().client.put({ key, value: 'x'.repeat(200_000) });
      for (const path of ['/v3/kv/range', '/v3beta/kv/range']) {
        const socket = await Socket.open(target, path);
        socket.send({ key: base64(key) });
        expect(await socket.next()).toMatchObject({ count: '1', kvs: [{ value: base64('x'.repeat(200_000)) }] });
        await expect.poll(() => socket.closed).toBe(true);
      }
    });

    it('sends a NotFound error message for an unknown path, and InvalidArgument for invalid JSON', async (context) => {
      const unknown = await Socket.open(target, '/v3/unknown');
      expect(await unknown.next()).toMatchObject({ code: 5, message: 'Not Found' });
      if (target().kind === 'etcd') context.skip(ETCD_WAITS);
      const garbled = await Socket.open(target, '/v3/kv/range');
      garbled.send('{');
      garbled.send('}}');
      expect(await garbled.next()).toMatchObject({ code: 3 });
    });

    it('ignores an h2c upgrade header and responds in HTTP/1.1', async () => {
      const headers = { Connection: 'Upgrade, HTTP2-Settings', Upgrade: 'h2c', 'HTTP2-Settings': 'AAMAAABkAAQAAP__' };
      expect((await http(`${target().server.clientUrl}/health`, { headers })).status).toBe(200);
    });

    it('authenticates with a token in the Bearer subprotocol or in a cookie', async (context) => {
      target().requires(context, '3.6', 'the Bearer token prefix');
      const anonymous = new AuthClient(target().client);
      await anonymous.addUser('root', 'toor');
      await anonymous.give('root', 'root');
      await anonymous.call('AuthEnable');
      const { token } = await target().client.unary<{ token: string }>('etcdserverpb.Auth', 'Authenticate', {
        name: 'root',
        password: 'toor',
      });
      const ask = async (protocols: string[], options?: ClientOptions): Promise<unknown> => {
        const socket = await Socket.open(target, '/v3/lease/keepalive', protocols, options);
        expect(socket.protocol).toBe(protocols.length === 0 ? '' : 'Bearer');
        socket.send({ ID: '5' });
        return socket.next();
      };
      expect(await ask(['Bearer', token])).toHaveProperty('result.ID', '5');
      expect(await ask([], { headers: { Cookie: `x=y; token=${token}` } })).toHaveProperty('result.ID', '5');
      expect(await ask([])).toHaveProperty('error.message', 'etcdserver: user name is empty');
      expect(await ask(['Bearer', 'made.1'])).toHaveProperty('error.message', 'etcdserver: invalid auth token');
    });
  },
  { flags: ['--bcrypt-cost=4'] },
);

describeTargets(
  'WebSockets from an origin that --cors does not allow',
  (target) => {
    it('are refused by quorate, although etcd accepts them', async () => {
      const open = (origin: string): Promise<Socket> => Socket.open(target, '/v3/kv/range', [], { origin });
      (await open('http://a.example:80')).close();
      const other = open('http://b.example:80');
      if (target().kind === 'etcd') (await other).close();
      else await expect(other).rejects.toThrow('Unexpected server response: 403');
    });
  },
  { flags: ['--cors=http://a.example:80'] },
);

describeTargets('WebSockets without --cors', (target) => {
  it("are open to the server's own origin, and in quorate to no other site", async () => {
    const open = (origin: string): Promise<Socket> => Socket.open(target, '/v3/kv/range', [], { origin });
    (await open(target().server.clientUrl)).close();
    const other = open('https://b.example');
    if (target().kind === 'etcd') (await other).close();
    else await expect(other).rejects.toThrow('Unexpected server response: 403');
  });
});
