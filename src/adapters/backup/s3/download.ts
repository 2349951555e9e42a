/** Downloads an object, resuming with a range request if the connection breaks. */
import { setTimeout as sleep } from 'node:timers/promises';
import { GetObjectCommand } from '@aws-sdk/client-s3';
import { ObjectMissing } from '../object-store.ts';
import { archivedError, isArchivedError } from './archived.ts';
import { S3Error, type S3Requests } from './requests.ts';
import { ofObject } from './responses.ts';

/** Maximum consecutive connection failures without receiving a byte. */
const BREAKS_MAX = 5;
const BREAK_MS = 200;

interface Body extends AsyncIterable<Uint8Array> {
  destroy(error?: Error): unknown;
}

interface Download {
  readonly body: Body;
  /** Length of the body. */
  readonly bytes: number;
}

/** `name` is relative to the destination's prefix. */
export async function* download(requests: S3Requests, name: string, signal: AbortSignal): AsyncGenerator<Uint8Array> {
  let at = 0;
  let end = Infinity;
  for (let breaks = 0; at < end;) {
    const response = await open(requests, name, signal, at);
    end = at + response.bytes;
    try {
      for await (const chunk of untilSilent(response.body, requests.silenceMs)) {
        at += chunk.length;
        breaks = 0;
        yield chunk;
      }
      if (at < end) throw new Error(`the connection ended ${end - at} bytes too early`);
    } catch (error) {
      signal.throwIfAborted();
      if (++breaks === BREAKS_MAX) throw new S3Error(requests.urlOf(name), error);
      await sleep(BREAK_MS * breaks, undefined, { signal });
    }
  }
}

/** Requests the object from byte offset `at`. */
async function open(requests: S3Requests, name: string, signal: AbortSignal, at: number): Promise<Download> {
  const command = new GetObjectCommand({ ...requests.target(name), ...(at > 0 && { Range: `bytes=${at}-` }) });
  try {
    const response = await requests.send(name, { signal, isStream: true }, (client, options) =>
      ofObject(client.send(command, options)),
    );
    const { Body: body, ContentLength: bytes, ContentRange: range } = response;
    const isExpected = at === 0 || range?.startsWith(`bytes ${at}-`) === true;
    if (body === undefined || bytes === undefined || !isExpected) {
      throw new Error(
        `${requests.urlOf(name)}: the response lacks a body, a Content-Length or the requested Content-Range`,
      );
    }
    return { body: body as unknown as Body, bytes };
  } catch (error) {
    if (isArchivedError(error)) throw archivedError(requests, name, error);
    throw error instanceof S3Error && error.code === 'NoSuchKey' ? new ObjectMissing(name) : error;
  }
}

/** Fails if the server sends nothing for `silenceMs`. Time spent by the consumer does not count. */
async function* untilSilent(body: Body, silenceMs: number): AsyncGenerator<Uint8Array> {
  let timer: NodeJS.Timeout | undefined;
  const watch = (): void => {
    timer = setTimeout(() => body.destroy(new Error(`nothing came for ${silenceMs / 1000} s`)), silenceMs);
  };
  watch();
  try {
    for await (const chunk of body) {
      clearTimeout(timer);
      yield chunk;
      watch();
    }
  } finally {
    clearTimeout(timer);
    body.destroy();
  }
}
