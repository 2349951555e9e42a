/**
 * The dashboard's read-only API client. The page's Content-Security-Policy allows only the paths used here. The auth
 * token is held only in this object, which serves one session.
 */
import { fromBase64, toBase64 } from './bytes.ts';
import type { ClusterFailure, ClusterView, ObjectView } from './cluster-view.ts';
import type { UsageReport } from '#core/ports/usage-report.ts';
import { jsonLines } from './json-lines.ts';
import type { KeyValue } from './key-value.ts';
import { isSecret, isSecretKey } from './kubernetes.ts';
import { parseMetrics, type Metrics } from '#core/base/metrics-text.ts';

const CODE_UNAUTHENTICATED = 16;
const TIMEOUT_MS = 10_000;
/** Longer than the member's scan of a prefix may take. */
const USAGE_TIMEOUT_MS = 60_000;

export class ApiError extends Error {
  override readonly name = 'ApiError';
  /** The gRPC status code, or 0 if the response had none. */
  readonly code: number;
  readonly isLoginNeeded: boolean;

  constructor(message: string, code: number) {
    super(message);
    this.code = code;
    this.isLoginNeeded = code === CODE_UNAUTHENTICATED || message.includes('user name is empty');
  }
}

export interface RangeRequest {
  readonly key: Uint8Array;
  readonly rangeEnd?: Uint8Array;
  readonly limit?: number;
  /** 0 or absent means the current revision. */
  readonly revision?: number;
  readonly keysOnly?: boolean;
}

export interface RangeResult {
  readonly revision: number;
  readonly kvs: readonly KeyValue[];
  readonly more: boolean;
  /** How many keys the range has, those beyond the limit among them. */
  readonly count: number;
}

export interface WatchRequest {
  readonly key: Uint8Array;
  readonly rangeEnd?: Uint8Array;
  /** If absent, only future events are sent. */
  readonly startRevision?: number;
}

export interface WatchEvent {
  readonly type: 'PUT' | 'DELETE';
  readonly kv: KeyValue;
}

export interface WatchBatch {
  readonly revision: number;
  readonly created: boolean;
  /** Why the server ended the watch. */
  readonly ended?: string;
  /** If the start revision has been compacted, the oldest revision that can be watched. Otherwise 0. */
  readonly compactRevision: number;
  readonly events: readonly WatchEvent[];
}

type Json = Readonly<Record<string, unknown>>;

export class Api {
  readonly #closer = new AbortController();
  readonly closed: AbortSignal = this.#closer.signal;
  #token: string | undefined;

  get isLoggedIn(): boolean {
    return this.#token !== undefined;
  }

  /** Discards the token, ends every request and stream, and fails all later ones. */
  close(): void {
    this.#token = undefined;
    this.#closer.abort();
  }

  async logIn(name: string, password: string): Promise<void> {
    const { token } = await this.#post('auth/authenticate', { name, password });
    if (typeof token !== 'string') throw new ApiError('the server answered without a token', 0);
    this.#token = token;
  }

  async cluster(): Promise<ClusterView> {
    const response = await this.#fetch('api/cluster', {});
    const body: unknown = await response.json();
    if (response.ok) return body as ClusterView;
    const { error, gateway } = body as ClusterFailure;
    if (gateway) throw new ApiError(error, CODE_UNAUTHENTICATED);
    throw new ApiError(`${error}; users can log in only where the JSON gateway is served`, 0);
  }

  async usage(query: Readonly<Record<string, string>>): Promise<UsageReport> {
    const response = await this.#fetch(`api/usage?${new URLSearchParams(query).toString()}`, {
      signal: AbortSignal.timeout(USAGE_TIMEOUT_MS),
    });
    const body: unknown = await response.json();
    if (!response.ok) throw new ApiError((body as ClusterFailure).error, 0);
    return body as UsageReport;
  }

  async metrics(): Promise<Metrics> {
    const response = await this.#fetch('../metrics', {});
    if (!response.ok) throw new ApiError(`/metrics answered with status ${response.status}`, 0);
    return parseMetrics(await response.text());
  }

  async range(request: RangeRequest): Promise<RangeResult> {
    const { key, rangeEnd, limit = 0, revision = 0, keysOnly = false } = request;
    const body = await this.#post('kv/range', {
      ...interval(key, rangeEnd),
      limit: String(limit),
      revision: String(revision),
      // Secret values are never displayed, so do not fetch them.
      keys_only: keysOnly || isSecretKey(key),
    });
    return {
      revision: revisionOf(body),
      kvs: list(body['kvs']).map(keyValue),
      more: body['more'] === true,
      count: number(body['count']),
    };
  }

  /** Metadata of the Kubernetes objects in the range, by base64 key. Empty on an error status: it is optional. */
  async objects({ key, rangeEnd, limit = 1, revision = 0 }: RangeRequest): Promise<ReadonlyMap<string, ObjectView>> {
    const query = new URLSearchParams({
      ...addressOf(key, rangeEnd),
      limit: String(limit),
      revision: String(revision),
    });
    const response = await this.#fetch(`api/objects?${query.toString()}`, {});
    const objects = response.ok ? ((await response.json()) as ObjectView[]) : [];
    return new Map(objects.map((object) => [object.key, object]));
  }

  /** Seconds left; undefined: the lease is gone. */
  async timeToLive(lease: bigint): Promise<number | undefined> {
    const body = await this.#post('lease/timetolive', { ID: String(lease) });
    const ttl = number(body['TTL']);
    return ttl < 0 ? undefined : ttl;
  }

  /** Streams until `signal` aborts or the server ends the watch. */
  async *watch(request: WatchRequest, signal: AbortSignal): AsyncGenerator<WatchBatch> {
    const { key, rangeEnd, startRevision = 0 } = request;
    const create = { ...interval(key, rangeEnd), start_revision: String(startRevision) };
    const response = await this.#send('watch', { create_request: create }, signal);
    if (!response.ok || response.body === null) throw await failureOf(response);
    for await (const line of jsonLines(response.body)) {
      const { result, error } = object(line);
      if (error !== undefined) throw failure(object(error));
      yield watchBatch(object(result));
    }
  }

  async #post(path: string, body: Json): Promise<Json> {
    const response = await this.#send(path, body, AbortSignal.timeout(TIMEOUT_MS));
    if (!response.ok) throw await failureOf(response);
    return object(await response.json());
  }

  #send(path: string, body: Json, signal: AbortSignal): Promise<Response> {
    return this.#fetch(`../v3/${path}`, { method: 'POST', body: JSON.stringify(body), signal });
  }

  #fetch(path: string, init: RequestInit): Promise<Response> {
    const headers: Record<string, string> = this.#token === undefined ? {} : { Authorization: this.#token };
    const signal = AbortSignal.any([this.closed, init.signal ?? AbortSignal.timeout(TIMEOUT_MS)]);
    return fetch(path, { ...init, headers, signal, credentials: 'same-origin', cache: 'no-store' });
  }
}

/** Turns an error into a message for the user. */
export function explain(error: unknown): string {
  if (error instanceof ApiError) return error.message;
  if (error instanceof DOMException && error.name === 'TimeoutError') return 'the server did not answer in time';
  if (error instanceof TypeError) return 'the server cannot be reached';
  return error instanceof Error ? error.message : String(error);
}

async function failureOf(response: Response): Promise<ApiError> {
  const text = await response.text();
  try {
    return failure(object(JSON.parse(text)));
  } catch {
    return new ApiError(`the server answered with status ${response.status}`, 0);
  }
}

function failure(body: Json): ApiError {
  const { message, code } = object(body['error'] ?? body);
  return new ApiError(typeof message === 'string' ? message : 'the server answered with an error', number(code));
}

function watchBatch(result: Json): WatchBatch {
  const { created, canceled, cancel_reason: reason, compact_revision: compactRevision, events } = result;
  const isCompacted = number(compactRevision) > 0;
  const why = typeof reason === 'string' && reason !== '' ? reason : 'the server ended the watch';
  return {
    revision: revisionOf(result),
    created: created === true,
    ...(canceled === true && { ended: isCompacted ? 'the start revision has been compacted' : why }),
    compactRevision: number(compactRevision),
    events: list(events).map((event) => ({
      type: event['type'] === 'DELETE' ? 'DELETE' : 'PUT',
      kv: keyValue(object(event['kv'])),
    })),
  };
}

function keyValue(kv: Json): KeyValue {
  const key = bytesOf(kv['key']);
  const value = bytesOf(kv['value']);
  const isHidden = isSecret({ key, value });
  return {
    key,
    value: isHidden ? new Uint8Array() : value,
    isSecret: isHidden,
    createRevision: number(kv['create_revision']),
    modRevision: number(kv['mod_revision']),
    version: number(kv['version']),
    lease: typeof kv['lease'] === 'string' ? BigInt(kv['lease']) : 0n,
  };
}

function addressOf(key: Uint8Array, rangeEnd: Uint8Array | undefined): Record<string, string> {
  return { key: toBase64(key), ...(rangeEnd !== undefined && { end: toBase64(rangeEnd) }) };
}

function interval(key: Uint8Array, rangeEnd: Uint8Array | undefined): Json {
  // The API rejects an empty key. The smallest valid key is one zero byte.
  const first = key.length === 0 ? new Uint8Array(1) : key;
  return { key: toBase64(first), ...(rangeEnd !== undefined && { range_end: toBase64(rangeEnd) }) };
}

function revisionOf(body: Json): number {
  return number(object(body['header'])['revision']);
}

function bytesOf(value: unknown): Uint8Array {
  return typeof value === 'string' ? fromBase64(value) : new Uint8Array();
}

/** The gateway writes 64-bit numbers as text, and leaves out zeros. */
function number(value: unknown): number {
  return typeof value === 'string' || typeof value === 'number' ? Number(value) : 0;
}

function object(value: unknown): Json {
  return typeof value === 'object' && value !== null ? (value as Json) : {};
}

function list(value: unknown): Json[] {
  return Array.isArray(value) ? value.map(object) : [];
}
