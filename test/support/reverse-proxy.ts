/** A reverse proxy on loopback, which lasts as long as the calling test. */
import { once } from 'node:events';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { onTestFinished } from 'vitest';

export interface ReverseProxy {
  /** Includes the path prefix. */
  readonly url: string;
  /** While it fails, it responds with 502. Its open connections are cut when that begins. */
  fail(isFailing: boolean): void;
}

/** Strips `prefix`, forwards the Host header, and adds the headers `added`. */
export async function startReverseProxy(
  target: string,
  prefix: string,
  added: Readonly<Record<string, string>> = prefix === '' ? {} : { 'x-forwarded-prefix': prefix },
): Promise<ReverseProxy> {
  let isFailing = false;
  const server = createServer((incoming, response) => {
    const { method, headers, url = '' } = incoming;
    if (isFailing || !url.startsWith(`${prefix}/`)) {
      response.writeHead(isFailing ? 502 : 404).end('<h1>An error page</h1>');
      return;
    }
    const options = { method, headers: { ...headers, ...added }, agent: false };
    const outgoing = request(target + url.slice(prefix.length), options, (result) =>
      result.pipe(response.writeHead(result.statusCode ?? 502, result.headers)),
    );
    response.on('close', () => outgoing.destroy());
    incoming.pipe(outgoing.on('error', () => response.destroy()));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}${prefix}`,
    fail: (fails) => {
      isFailing = fails;
      if (fails) server.closeAllConnections();
    },
  };
}
