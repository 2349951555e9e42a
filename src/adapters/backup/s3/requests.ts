/** Sends S3 requests with a deadline, a few retries and descriptive errors. */
import type { S3Client } from '@aws-sdk/client-s3';
import { ATTEMPTS } from './client.ts';
import type { S3Settings } from './settings.ts';
import { abortable } from '#server/sleep.ts';

/** Slowest tolerated upload rate: 256 kB/s. */
const BYTES_PER_MS = 256;
/** Allowance for the total backoff between the attempts of one request. */
const PAUSES_MS = 5000;
/** How long close() waits for background cleanups. */
const CLOSE_MS = 1000;
const CLEAR_MS = 30_000;

export interface RequestOptions {
  readonly signal: AbortSignal;
  /** Size of the request body. */
  readonly bytes?: number;
  /** Extra time that the server may need to process the request. */
  readonly workMs?: number;
  /** The response is a stream that the caller reads without an overall deadline. */
  readonly isStream?: boolean;
}

/** For the client's method `send`. */
export interface SendOptions {
  readonly abortSignal: AbortSignal;
  readonly requestTimeout: number;
}

/** Sends one command. */
export type Run<T> = (client: S3Client, options: SendOptions) => Promise<T>;

export class S3Error extends Error {
  override readonly name = 'S3Error';
  /** The S3 or Node error code. */
  readonly code: string;
  readonly status: number | undefined;

  constructor(location: string, error: unknown) {
    const { code, status, text } = describe(error);
    super(`${location}: ${text}`, { cause: error });
    this.code = code;
    this.status = status;
  }
}

export class S3Requests {
  readonly settings: S3Settings;
  /** How long a server may be silent. */
  readonly silenceMs: number;
  readonly #client: S3Client;
  readonly #clearing = new Set<Promise<void>>();

  constructor(settings: S3Settings, client: S3Client, silenceMs: number) {
    this.settings = settings;
    this.silenceMs = silenceMs;
    this.#client = client;
  }

  /** The Bucket and Key of an object. */
  target(name: string): { readonly Bucket: string; readonly Key: string } {
    return { Bucket: this.settings.bucket, Key: `${this.settings.prefix}${name}` };
  }

  urlOf(name: string): string {
    return `s3://${this.settings.bucket}/${this.settings.prefix}${name}`;
  }

  /** `name` identifies the object in error messages. Rejects with an S3Error, or with the signal's reason. */
  async send<T>(
    name: string,
    { signal, bytes = 0, workMs = 0, isStream = false }: RequestOptions,
    run: Run<T>,
  ): Promise<T> {
    signal.throwIfAborted();
    const requestTimeout = Math.ceil(this.silenceMs + workMs + bytes / BYTES_PER_MS);
    // The SDK's own timeout ends at the first byte of the response.
    const deadline = AbortSignal.timeout(ATTEMPTS * requestTimeout + PAUSES_MS);
    const abortSignal = isStream ? signal : AbortSignal.any([signal, deadline]);
    try {
      // The SDK ignores the signal during its retry backoff.
      return await abortable(run(this.#client, { abortSignal, requestTimeout }), abortSignal);
    } catch (error) {
      signal.throwIfAborted();
      throw new S3Error(this.urlOf(name), error);
    }
  }

  /** Runs a best-effort cleanup in the background. A later sweep finds whatever it leaves. */
  clear(run: (signal: AbortSignal) => Promise<unknown>): void {
    const clearing: Promise<void> = run(AbortSignal.timeout(CLEAR_MS))
      .then(
        () => {},
        () => {},
      )
      .finally(() => this.#clearing.delete(clearing));
    this.#clearing.add(clearing);
  }

  async close(): Promise<void> {
    if (this.#clearing.size > 0) {
      await abortable(Promise.all(this.#clearing), AbortSignal.timeout(CLOSE_MS)).catch(() => {});
    }
    this.#client.destroy();
  }
}

/** SDK errors carry their code in `name`. A response without a body has only a status. */
function describe(error: unknown): { code: string; status: number | undefined; text: string } {
  if (!(error instanceof Error)) return { code: '', status: undefined, text: String(error) };
  const { $metadata, code: nodeCode } = error as { $metadata?: { httpStatusCode?: number }; code?: string };
  const status = $metadata?.httpStatusCode;
  const code = nodeCode ?? error.name;
  const isSilent = error.message === '' || error.message === 'UnknownError' || error.message === code;
  if (isSilent) return { code, status, text: status === undefined ? code : `HTTP status ${status} (${code})` };
  const isSaid = code === 'Error' || error.message.includes(code);
  return { code, status, text: isSaid ? error.message : `${error.message} (${code})` };
}
