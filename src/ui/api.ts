/** The dashboard's read-only API client. The page's Content-Security-Policy allows only the paths used here. */
import { prefixEnd } from '#core/base/bytes.ts';
import type { ClusterFailure, ClusterView, ObjectView } from './cluster-view.ts';
import { ApiError, isLoginNeeded } from './errors.ts';
import type { UsageReport } from '#core/ports/usage-report.ts';
import { jsonLines } from './json-lines.ts';
import type { KeyValue } from './key-value.ts';
import { isSecret, isSecretKey } from './kubernetes.ts';
import { parseMetrics, type Metrics } from '#core/base/metrics-text.ts';

const TIMEOUT_MS = 10_000;
/** Longer than the member's scan of a prefix may take. */
const USAGE_TIMEOUT_MS = 60_000;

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

/** The range end that covers all keys with this prefix. One zero byte means no end. */
export function endOfPrefix(prefix: Uint8Array): Uint8Array {
  return prefixEnd(prefix) ?? new Uint8Array(1);
}

export class Api {
  /** Ends every request, stream and pause, and fails all later ones. */
  readonly signal: AbortSignal;
  readonly #token: string | undefined;
  readonly #onLoginNeeded: () => void;

  constructor(signal: AbortSignal, token: string | undefined, onLoginNeeded: () => void) {
    this.signal = signal;
    this.#token = token;
    this.#onLoginNeeded = onLoginNeeded;
  }

  async pause(ms: number): Promise<void> {
    await new Promise((resolve) => setTimeout(resolve, ms));
    this.signal.throwIfAborted();
  }

  /** Returns the token. */
  async logIn(name: string, password: string): Promise<string> {
    const { token } = await this.#post('auth/authenticate', { name, password });
    if (typeof token !== 'string') throw new ApiError('the server responded without a token');
    return token;
  }

  async cluster(): Promise<ClusterView> {
    return (await (await this.#fetch('api/cluster', {})).json()) as ClusterView;
  }

  async usage(query: Readonly<Record<string, string>>): Promise<UsageReport> {
    const signal = AbortSignal.timeout(USAGE_TIMEOUT_MS);
    const response = await this.#fetch(`api/usage?${new URLSearchParams(query).toString()}`, { signal });
    return (await response.json()) as UsageReport;
  }

  async metrics(): Promise<Metrics> {
    return parseMetrics(await (await this.#fetch('../metrics', {})).text());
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

  /** Metadata of the Kubernetes objects in the range, by base64 key. */
  async objects({ key, rangeEnd, limit = 1, revision = 0 }: RangeRequest): Promise<ReadonlyMap<string, ObjectView>> {
    const query = new URLSearchParams({
      ...addressOf(key, rangeEnd),
      limit: String(limit),
      revision: String(revision),
    });
    const response = await this.#fetch(`api/objects?${query.toString()}`, {});
    const objects = (await response.json()) as ObjectView[];
    return new Map(objects.map((object) => [object.key, object]));
  }

  /** Seconds left; undefined: the lease is gone. */
  async timeToLive(lease: bigint): Promise<number | undefined> {
    const body = await this.#post('lease/timetolive', { ID: String(lease) });
    const ttl = number(body['TTL']);
    return ttl < 0 ? undefined : ttl;
  }

  /** Streams until `signal` aborts or the server ends the watch. */
  async *watch(request: WatchRequest, signal = this.signal): AsyncGenerator<WatchBatch> {
    const { key, rangeEnd, startRevision = 0 } = request;
    const create = { ...interval(key, rangeEnd), start_revision: String(startRevision), progress_notify: true };
    const response = await this.#send('watch', { create_request: create }, signal);
    for await (const line of jsonLines(response.body as ReadableStream<Uint8Array>)) {
      // An aborted stream still yields the lines that it has read.
      this.signal.throwIfAborted();
      const { result, error } = object(line);
      if (error !== undefined) throw failure(object(line), response);
      yield watchBatch(object(result));
    }
  }

  async #post(path: string, body: Json): Promise<Json> {
    const response = await this.#send(path, body, AbortSignal.timeout(TIMEOUT_MS));
    return object(await response.json());
  }

  #send(path: string, body: Json, signal: AbortSignal): Promise<Response> {
    return this.#fetch(`../v3/${path}`, { method: 'POST', body: JSON.stringify(body), signal });
  }

  async #fetch(path: string, init: RequestInit): Promise<Response> {
    const headers: Record<string, string> = this.#token === undefined ? {} : { Authorization: this.#token };
    const signal = AbortSignal.any([this.signal, init.signal ?? AbortSignal.timeout(TIMEOUT_MS)]);
    const response = await fetch(path, { ...init, headers, signal, credentials: 'same-origin', cache: 'no-store' });
    if (response.ok) return response;
    // A proxy's error page is not JSON.
    const error = failure(object(await response.json().catch(() => undefined)), response);
    this.signal.throwIfAborted();
    if (isLoginNeeded(error)) this.#onLoginNeeded();
    throw error;
  }
}

/** `body` is an error of the gateway, or a ClusterFailure. */
function failure(body: Json, { status }: Response): ApiError {
  const { gateway, lostQuorum } = body as Partial<ClusterFailure>;
  const text = [body['message'], object(body['error'])['message'], body['error']].find(
    (one) => typeof one === 'string',
  );
  const hint = gateway === false ? '; users can log in only where the JSON gateway is served' : '';
  return new ApiError(`${text ?? `the server responded with HTTP status ${status}`}${hint}`, lostQuorum);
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
  return { key: key.toBase64(), ...(rangeEnd !== undefined && { end: rangeEnd.toBase64() }) };
}

function interval(key: Uint8Array, rangeEnd: Uint8Array | undefined): Json {
  // The API rejects an empty key. The smallest valid key is one zero byte.
  const first = key.length === 0 ? new Uint8Array(1) : key;
  return { key: first.toBase64(), ...(rangeEnd !== undefined && { range_end: rangeEnd.toBase64() }) };
}

function revisionOf(body: Json): number {
  return number(object(body['header'])['revision']);
}

function bytesOf(value: unknown): Uint8Array {
  return typeof value === 'string' ? Uint8Array.fromBase64(value) : new Uint8Array();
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
