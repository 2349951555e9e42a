/** An HTTP/2 client like a proxy's health check or a load balancer: prior knowledge, or ALPN with TLS. */
import { connect, type OutgoingHttpHeaders } from 'node:http2';
import { connect as connectTls, type ConnectionOptions } from 'node:tls';
import type { HttpResponse } from './http.ts';

/** Sends one request on a new connection. https needs `ca`. */
export function http2(
  url: string,
  options: { method?: string; body?: string; headers?: OutgoingHttpHeaders; tls?: ConnectionOptions } = {},
): Promise<HttpResponse> {
  const { origin, pathname, search } = new URL(url);
  return new Promise((resolve, reject) => {
    const session = connect(origin, { servername: '', ...options.tls });
    session.on('error', reject);
    const stream = session.request({
      ...options.headers,
      ':method': options.method ?? (options.body === undefined ? 'GET' : 'POST'),
      ':path': pathname + search,
    });
    let head: Pick<HttpResponse, 'status' | 'headers'> | undefined;
    const chunks: Buffer[] = [];
    stream.setTimeout(15_000, () => stream.destroy(new Error('timed out waiting for a response')));
    stream.on('response', (headers) => (head = { status: headers[':status'] ?? 0, headers }));
    stream.on('data', (chunk: Buffer) => chunks.push(chunk));
    stream.on('error', reject);
    stream.on('close', () => {
      session.close();
      if (head === undefined) reject(new Error('the stream ended without a response'));
      else resolve({ ...head, body: Buffer.concat(chunks).toString() });
    });
    stream.end(options.body);
  });
}

/** Returns the protocol that the server selects by ALPN, or undefined if it selects none. */
export function chosenProtocol(url: string, ca: string, offered: string[]): Promise<string | undefined> {
  const { hostname, port } = new URL(url);
  return new Promise((resolve, reject) => {
    const socket = connectTls({ host: hostname, port: Number(port), ca, ALPNProtocols: offered }, () => {
      socket.destroy();
      resolve(socket.alpnProtocol === false || socket.alpnProtocol === null ? undefined : socket.alpnProtocol);
    });
    socket.on('error', reject);
  });
}
