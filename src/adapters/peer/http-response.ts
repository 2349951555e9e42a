/** Writes responses on the peer port in the format of etcd's HTTP library. */
import type { IncomingMessage, ServerResponse } from 'node:http';

/** Thrown by a route to respond with this status and message. */
export class HttpFailure extends Error {
  override readonly name = 'HttpFailure';
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

/** An error: its text and a newline. */
export function respondError(response: ServerResponse, status: number, text: string): void {
  response.setHeader('Content-Type', 'text/plain; charset=utf-8');
  response.setHeader('X-Content-Type-Options', 'nosniff');
  respond(response, status, `${text}\n`);
}

export function respond(response: ServerResponse, status: number, body: string | Uint8Array): void {
  response.statusCode = status;
  response.setHeader('Content-Length', Buffer.byteLength(body));
  response.end(body);
}

export function respondJson(response: ServerResponse, status: number, body: string | Uint8Array): void {
  response.setHeader('Content-Type', 'application/json');
  respond(response, status, body);
}

/** Refuses a removed member, which takes this response as notice of its removal. */
export function respondRemovedSender(response: ServerResponse): void {
  respondJson(response, 403, '{"message":"cannot process message from removed member"}\n');
}

/** Whether the request has this method. If not, responds with 405. */
export function hasMethod(request: IncomingMessage, response: ServerResponse, method: 'GET' | 'POST'): boolean {
  if (request.method === method) return true;
  response.setHeader('Allow', method);
  respondError(response, 405, 'Method Not Allowed');
  return false;
}
