/**
 * The messages between the main thread (worker-client.ts) and every worker thread (worker-server.ts).
 *
 * A call begins with a request and ends with exactly one result or error. In between, the worker may report progress,
 * and the caller may send input or ask for an abort. Calls run concurrently. Input or an abort that crosses the end of
 * its call is ignored.
 */
import { asError } from '#core/base/thrown.ts';

/** The payload types of one kind of worker. */
export interface WorkerApi {
  readonly request: unknown;
  readonly result: unknown;
  readonly progress?: unknown;
  readonly input?: unknown;
}

export type ToWorker<Api extends WorkerApi> =
  | { readonly id: number; readonly request: Api['request'] }
  | { readonly id: number; readonly input: Api['input'] }
  | { readonly id: number; readonly abort: EncodedError };

/** A worker's first message, sent once its code has loaded. */
export const READY = 'ready';

export type FromWorker<Api extends WorkerApi> =
  | typeof READY
  | { readonly id: number; readonly progress: Api['progress'] }
  | { readonly id: number; readonly result: Api['result'] }
  | { readonly id: number; readonly error: EncodedError };

/** postMessage() would drop an error's name, code, syscall and path, by which callers classify it. */
export interface EncodedError {
  readonly message: string;
  /** The name, the stack, and every own property that is a string, a number or a boolean. */
  readonly fields: Readonly<Record<string, unknown>>;
  readonly cause: EncodedError | undefined;
}

/** Bounds a cyclic chain of causes. */
const CAUSES_MAX = 8;
const FIELD_TYPES: ReadonlySet<string> = new Set(['string', 'number', 'boolean']);

export function encodeError(thrown: unknown, causesLeft = CAUSES_MAX): EncodedError {
  const error = asError(thrown);
  const own = Object.entries(error).filter(([, value]) => FIELD_TYPES.has(typeof value));
  return {
    message: error.message,
    fields: { ...Object.fromEntries(own), name: error.name, stack: error.stack },
    cause: error.cause instanceof Error && causesLeft > 0 ? encodeError(error.cause, causesLeft - 1) : undefined,
  };
}

/** The result is a plain Error: test its `name`, not its class. */
export function decodeError({ message, fields, cause }: EncodedError): Error {
  return Object.assign(new Error(message, cause && { cause: decodeError(cause) }), fields);
}
