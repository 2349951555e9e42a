/** A proxy in front of a local S3 server that injects network and server faults into requests and responses. */
import { createServer, request, type IncomingHttpHeaders, type IncomingMessage, type ServerResponse } from 'node:http';
import { createServer as createSecureServer } from 'node:https';
import type { AddressInfo } from 'node:net';

export interface PassingRequest {
  readonly method: string;
  readonly url: string;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
  /** Forwards the request, optionally modified, and returns the server's response. */
  readonly forward: (change?: Change) => Promise<ProxyResponse>;
}

export interface Change {
  readonly url?: string;
  /** The name of a header to remove. */
  readonly without?: string;
}

export interface ProxyResponse {
  readonly status: number;
  readonly headers?: IncomingHttpHeaders;
  readonly body: Buffer | string;
  /** The connection breaks or stalls after this many bytes of the body. */
  readonly cutAfter?: number;
  readonly silentAfter?: number;
}

/** Breaks the connection without a response. */
export const CUT = 'cut';
/** Keeps the connection open and never responds. */
export const SILENCE = 'silence';

export type Handler = (passing: PassingRequest) => Promise<ProxyResponse | typeof CUT | typeof SILENCE>;

export interface ProxyOptions {
  /** The port to listen on; 0 for any. */
  readonly port?: number;
  readonly tls?: { readonly cert: string; readonly key: string };
}

export class S3Proxy {
  /** Intercepts requests. If undefined, they are forwarded unchanged. */
  handler: Handler | undefined;
  /** `PUT /bucket/name`, in order. */
  readonly seen: string[] = [];
  readonly #targetPort: number;
  readonly #server: ReturnType<typeof createServer>;
  readonly #uploads = new UploadList();

  private constructor(targetPort: number, { tls }: ProxyOptions) {
    this.#targetPort = targetPort;
    const pass = (incoming: IncomingMessage, outgoing: ServerResponse): void => void this.#pass(incoming, outgoing);
    this.#server = tls === undefined ? createServer(pass) : createSecureServer(tls, pass);
  }

  static async start(targetPort: number, options: ProxyOptions = {}): Promise<S3Proxy> {
    const proxy = new S3Proxy(targetPort, options);
    await new Promise<void>((resolve) => proxy.#server.listen(options.port ?? 0, '127.0.0.1', resolve));
    return proxy;
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  async stop(): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve));
    this.#server.closeAllConnections();
    await closed;
  }

  async #pass(incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> {
    const { method = '', url = '', headers } = incoming;
    try {
      const body = await whole(incoming);
      this.seen.push(`${method} ${url}`);
      const forward = async (change: Change = {}): Promise<ProxyResponse> =>
        this.#uploads.after(method, url, await this.#forward(incoming, { url, ...change }, body));
      const reply = await (this.handler?.({ method, url, headers, body, forward }) ?? forward());
      if (reply === SILENCE) return;
      if (reply === CUT) incoming.socket.destroy();
      else send(reply, incoming, outgoing);
    } catch {
      // One side has disconnected, so disconnect the other.
      incoming.socket.destroy();
    }
  }

  #forward(incoming: IncomingMessage, { url: path, without = '' }: Change, body: Buffer): Promise<ProxyResponse> {
    return new Promise((resolve, reject) => {
      const { method } = incoming;
      const headers = { ...incoming.headers };
      delete headers[without];
      const passed = request({ host: '127.0.0.1', port: this.#targetPort, method, path, headers, agent: false });
      passed.on('error', reject);
      passed.on('response', (response) => {
        const { statusCode: status = 0 } = response;
        whole(response).then((content) => resolve({ status, headers: response.headers, body: content }), reject);
      });
      passed.end(body);
    });
  }
}

/** Tracks incomplete multipart uploads, which fauxqs does not list. */
class UploadList {
  /** Object keys by upload ID. */
  readonly #keys = new Map<string, string>();

  /** Returns the client's response, given the server's response to the request. */
  after(method: string, url: string, reply: ProxyResponse): ProxyResponse {
    const { pathname, searchParams } = new URL(url, 'http://s3');
    const [, bucket = '', ...key] = pathname.split('/');
    const id = searchParams.get('uploadId');
    if (reply.status >= 300) return reply;
    if (id !== null && (method === 'POST' || method === 'DELETE')) this.#keys.delete(id);
    if (!searchParams.has('uploads')) return reply;
    const body = reply.body.toString();
    if (method === 'POST') this.#keys.set(/<UploadId>(.*)<.UploadId>/.exec(body)?.[1] ?? '', key.join('/'));
    if (method !== 'GET' || body.includes('<ListMultipartUploadsResult')) return reply;
    const begun = new Date().toISOString();
    const uploads = [...this.#keys].map(
      ([id, key]) => `<Upload><Key>${key}</Key><UploadId>${id}</UploadId><Initiated>${begun}</Initiated></Upload>`,
    );
    const list = `<Bucket>${bucket}</Bucket>${uploads.join('')}`;
    return { ...reply, body: `<ListMultipartUploadsResult>${list}</ListMultipartUploadsResult>` };
  }
}

function send(
  { status, headers = {}, body, cutAfter, silentAfter }: ProxyResponse,
  { socket, method }: IncomingMessage,
  to: ServerResponse,
): void {
  const length = method === 'HEAD' ? headers['content-length'] : Buffer.byteLength(body);
  const { 'transfer-encoding': _chunked, ...others } = headers;
  to.writeHead(status, { ...others, ...(length !== undefined && { 'content-length': length }) });
  const end = cutAfter ?? silentAfter;
  if (end === undefined) to.end(body);
  else to.write(Buffer.from(body).subarray(0, end), () => cutAfter !== undefined && socket.destroy());
}

async function whole(message: IncomingMessage): Promise<Buffer> {
  const chunks: Buffer[] = [];
  for await (const chunk of message) chunks.push(chunk as Buffer);
  return Buffer.concat(chunks);
}
