/**
 * GET and PUT of the log level, in the format of zap's AtomicLevel. Also accepts the body format of `PUT
 * /config/local/log`, which etcd had until 3.4 and did not replace.
 */
import type { HttpHandler, HttpRequest, HttpResponse } from './http-message.ts';

/** Far above the size of any valid body. */
const BODY_BYTES_MAX = 1024;

export interface LogLevelControl {
  /** Returns why the caller is denied, or undefined if it is allowed. `authorization` is the header's value. */
  refusal(authorization: string | undefined): Promise<string | undefined>;
  level(): string;
  /** False when there is no level of that name. */
  change(name: string): boolean;
}

export function logLevelHandler(control: LogLevelControl): HttpHandler {
  return async (request) => {
    if (request.method !== 'GET' && request.method !== 'PUT') return refused(405, 'Only GET and PUT are supported.');
    const refusal = await control.refusal(request.header('authorization'));
    if (refusal !== undefined) return refused(403, refusal);
    if (request.method === 'PUT') {
      const name = nameIn(await readBody(request));
      if (name === undefined || name === '') return refused(400, 'must specify logging level');
      if (!control.change(name)) return refused(400, `unrecognized level: ${JSON.stringify(name)}`);
    }
    return json(200, { level: control.level() });
  };
}

/** Detects the format from the body, `{"level":"debug"}` or `level=debug`, because curl labels every body as a form. */
function nameIn(body: string): string | undefined {
  if (!body.trimStart().startsWith('{')) return new URLSearchParams(body).get('level') ?? undefined;
  let fields: object;
  try {
    fields = JSON.parse(body) as object;
  } catch {
    return undefined;
  }
  // Go matches field names case-insensitively, and etcd's users send `Level`.
  const value: unknown = Object.entries(fields).find(([name]) => name.toLowerCase() === 'level')?.[1];
  return typeof value === 'string' ? value : undefined;
}

async function readBody({ body }: HttpRequest): Promise<string> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of body) {
    bytes += chunk.length;
    // An oversized body cannot be valid, so stop buffering it.
    if (bytes > BODY_BYTES_MAX) return '';
    chunks.push(chunk);
  }
  return Buffer.concat(chunks).toString();
}

function refused(status: number, error: string): HttpResponse {
  return json(status, { error });
}

function json(status: number, value: object): HttpResponse {
  return { status, headers: { 'Content-Type': 'application/json' }, body: `${JSON.stringify(value)}\n` };
}
