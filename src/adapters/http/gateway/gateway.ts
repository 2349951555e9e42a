/**
 * The JSON gateway (etcd-behaviour §5.3): serves gRPC methods as POST requests under /v3/. Its calls go through the
 * same dispatcher as gRPC calls, so the same checks, limits, deadlines and metrics apply.
 */
import { EtcdError, etcdError } from '#core/base/etcd-error.ts';
import { JSON_METHODS } from '#core/gen/json-schema.ts';
import { ALL_SERVICES } from '#core/gen/services.ts';
import type { Permit } from '#server/callers/lane.ts';
import { REQUEST_COPIES, type MemoryPool } from '#server/callers/memory-pool.ts';
import { TIMER_MS_MAX } from '#core/ports/clock.ts';
import type { TimeBudget } from '#core/ports/time-budget.ts';
import type { ExchangeMemory } from '../exchange-memory.ts';
import type { HttpRequest, HttpResponse } from '../http-message.ts';
import { Semaphore } from '#server/semaphore.ts';
import { GatewayCall } from './gateway-call.ts';
import { GrowingBuffer } from '#server/callers/growing-buffer.ts';
import { JsonScanner, JsonSyntaxError } from './json-scanner.ts';
import { GATEWAY_PATHS } from './paths.ts';
import type { GatewayCalls, GatewayReceiver } from './ports.ts';
import { PrintSlices } from './print-slices.ts';
import { decodeRequest, RequestError } from './request-decoder.ts';
import { errorLine, streamBody, unaryBody } from './response-body.ts';
import { messageSchema, type MessageSchema } from './schema.ts';
import {
  httpStatusOf,
  InvalidArgument,
  NotFound,
  ResourceExhausted,
  StatusError,
  Unauthenticated,
  Unimplemented,
  type Status,
} from './status.ts';

const PREFIX = '/v3/';
const JSON_TYPE = { 'Content-Type': 'application/json' };
/** Includes the gRPC response header that etcd's gateway forwards. */
const OK_HEADERS = { ...JSON_TYPE, 'Grpc-Metadata-Content-Type': 'application/grpc' };
/** Base64 adds a third to a message's size. The rest allows for field names, whitespace and escapes. */
const BODY_FACTOR = 2;
const BODY_OVERHEAD_BYTES = 64 * 1024;
/** Bodies above this size need a reservation. They are slow to decode, so only one is decoded per event-loop iteration. */
const LARGE_BODY_BYTES = 64 * 1024;
/** A body's buffer grows by doubling, so it may take twice the body's size. */
const BODY_COPIES = 2;

interface Route {
  readonly path: string;
  readonly request: MessageSchema;
  readonly response: MessageSchema;
  readonly requestStream: boolean;
  readonly responseStream: boolean;
}

export class JsonGateway {
  readonly #calls: GatewayCalls;
  readonly #routes: ReadonlyMap<string, Route>;
  /** Longer bodies are refused. */
  readonly bodyBytesMax: number;
  readonly #pool: MemoryPool;
  readonly #slices: PrintSlices;
  /** --max-concurrent-streams applies to all calls together, because etcd's gateway sends them over one connection. */
  readonly #slots: Semaphore;
  /** Promise chain that admits one large body per event-loop iteration. */
  #decoded: Promise<void> = Promise.resolve();

  /** `callsMax` limits concurrent calls. Further calls wait. */
  constructor(calls: GatewayCalls, pool: MemoryPool, callsMax: number, time: TimeBudget) {
    this.#slices = new PrintSlices(time);
    this.#slots = new Semaphore(callsMax);
    this.#calls = calls;
    this.#pool = pool;
    this.#routes = makeRoutes();
    this.bodyBytesMax = BODY_FACTOR * calls.maxReceiveBytes + BODY_OVERHEAD_BYTES;
  }

  /** Whether the body of a request to this path is a stream of values. */
  takesStream(path: string): boolean {
    return this.#routes.get(path.slice(PREFIX.length))?.requestStream === true;
  }

  async handle(request: HttpRequest): Promise<HttpResponse> {
    let call: GatewayCall | undefined;
    try {
      const route = this.#routes.get(request.path.slice(PREFIX.length));
      if (route === undefined) throw new StatusError(NotFound, 'Not Found');
      if (request.method !== 'POST') throw new StatusError(Unimplemented, 'Method Not Allowed');
      call = new GatewayCall(request, this.#pool, this.#slices, route.requestStream);
      await this.#begin(route, request, call);
      return await responseOf(route, call);
    } catch (error) {
      call?.close();
      return errorResponse(statusOf(error));
    }
  }

  async #begin(route: Route, request: HttpRequest, call: GatewayCall): Promise<void> {
    const message = route.requestStream ? undefined : await this.#readRequest(route, request, call.memory);
    await this.#takeSlot(request, call);
    const receiver = call.open(this.#calls, route.path, () => this.#slots.release());
    if (message === undefined) return void this.#pump(route, request, call, receiver);
    if (route.responseStream || receiver.awaitsClients === true) {
      // No write may wait for a call that stays open for any time.
      call.memory.releaseRequest();
      call.memory.bufferBytes = REQUEST_COPIES * message.length;
    }
    receiver.message(message);
    receiver.halfClosed();
  }

  async #takeSlot({ signal }: HttpRequest, { timeoutMs }: GatewayCall): Promise<void> {
    if (this.#slots.tryAcquire()) return;
    // AbortSignal.timeout() and any() would keep their signals until the timeout, long after the call.
    const waiting = new AbortController();
    const giveUp = (): void => waiting.abort();
    const timer = setTimeout(giveUp, Math.min(Math.ceil(timeoutMs ?? Infinity), TIMER_MS_MAX)).unref();
    signal.addEventListener('abort', giveUp);
    const isAcquired = !signal.aborted && (await this.#slots.acquire(waiting.signal));
    clearTimeout(timer);
    signal.removeEventListener('abort', giveUp);
    if (isAcquired) return;
    const { code, message } = signal.aborted ? GONE : LATE;
    throw new StatusError(code, message);
  }

  /** Forwards the client's messages to the handler. An invalid message is treated as the end of the request stream. */
  async #pump(route: Route, request: HttpRequest, call: GatewayCall, receiver: GatewayReceiver): Promise<void> {
    const scanner = new JsonScanner(this.bodyBytesMax);
    const take = async (json: Buffer): Promise<void> => {
      const message = this.#decode(route, json);
      await call.readable();
      receiver.message(message);
    };
    try {
      for await (const chunk of request.body) {
        for (const json of scanner.push(chunk)) await take(json);
        if (call.status !== undefined) return;
      }
      const last = scanner.end();
      if (last !== undefined) await take(last);
    } catch {
      // The client does not see this error. Responses to its earlier messages continue.
    }
    if (call.status === undefined) receiver.halfClosed();
  }

  /** Reads a non-streaming request: the first JSON value in the body. An empty body is an empty message. */
  async #readRequest(route: Route, request: HttpRequest, memory: ExchangeMemory): Promise<Uint8Array> {
    const declaredBytes = Math.min(Number(request.header('content-length')), this.bodyBytesMax);
    let reservation =
      declaredBytes > LARGE_BODY_BYTES ? await this.#reserve(request, memory, declaredBytes) : undefined;
    const body = new GrowingBuffer();
    for await (const chunk of request.body) {
      body.push(chunk);
      this.#pool.noteGarbage(chunk.length);
      if (body.length > this.bodyBytesMax) throw tooLarge(body.length, this.#calls.maxReceiveBytes);
      memory.movedBytes += chunk.length;
      memory.bufferBytes = Math.max(0, body.capacity - (reservation?.bytes ?? 0));
      if (body.length > LARGE_BODY_BYTES) reservation ??= await this.#reserve(request, memory, this.bodyBytesMax);
    }
    memory.isWaiting = true;
    if (body.length > LARGE_BODY_BYTES) await this.#awaitDecodeSlot();
    const scanner = new JsonScanner(this.bodyBytesMax);
    const [json = scanner.end()] = scanner.push(body.bytes);
    const message = json === undefined ? new Uint8Array() : this.#decode(route, json);
    reservation?.resize(Math.min(reservation.bytes, REQUEST_COPIES * message.length));
    memory.bufferBytes = REQUEST_COPIES * message.length - (reservation?.bytes ?? 0);
    return message;
  }

  /** The rest of the body is not read meanwhile. What has arrived counts among the calls, which bounds the queue. */
  async #reserve(request: HttpRequest, memory: ExchangeMemory, bodyBytes: number): Promise<Permit> {
    if (!this.#pool.admitsCall(memory.connection, BODY_COPIES * bodyBytes)) {
      this.#pool.refusals.record('pending-requests', { remote: memory.remote });
      throw etcdError('TooManyRequests');
    }
    memory.bufferBytes += BODY_COPIES * LARGE_BODY_BYTES;
    const reservation = await memory.reserve(BODY_COPIES * bodyBytes);
    request.expectBody?.(bodyBytes);
    return reservation;
  }

  #awaitDecodeSlot(): Promise<void> {
    this.#decoded = this.#decoded.then(() => new Promise((resolve) => setImmediate(resolve)));
    return this.#decoded;
  }

  #decode(route: Route, json: Buffer): Uint8Array {
    const message = decodeRequest(route.request, json);
    const { maxReceiveBytes } = this.#calls;
    if (message.length > maxReceiveBytes) throw tooLarge(message.length, maxReceiveBytes);
    return message;
  }
}

function makeRoutes(): Map<string, Route> {
  const streams = new Map(
    ALL_SERVICES.flatMap((service) =>
      Object.values(service.methods).map(({ path, requestStream, responseStream }) => [
        path as string,
        { requestStream: requestStream as boolean, responseStream: responseStream as boolean },
      ]),
    ),
  );
  return new Map(
    Object.entries(GATEWAY_PATHS).map(([gatewayPath, path]) => {
      const [request, response] = JSON_METHODS[path] ?? [];
      const kind = streams.get(path);
      if (request === undefined || response === undefined || kind === undefined) throw new Error(`no method ${path}`);
      return [gatewayPath, { path, request: messageSchema(request), response: messageSchema(response), ...kind }];
    }),
  );
}

/** Resolves once the first message arrives, or when the call ends without one. A streamed body closes the call later. */
async function responseOf({ response, responseStream }: Route, call: GatewayCall): Promise<HttpResponse> {
  const first = await call.next();
  const { memory, status = UNKNOWN } = call;
  memory.releaseRequest();
  if (first !== undefined) {
    const body = (responseStream ? streamBody : unaryBody)(response, call, first);
    const head = { status: 200, headers: OK_HEADERS };
    if (typeof body !== 'string') return { ...head, body, onProgress: (bytes) => void (memory.movedBytes += bytes) };
    call.close();
    return { ...head, body };
  }
  call.close();
  if (!responseStream) return errorResponse(status);
  if (status.code === 0) return { status: 200, headers: {}, body: nothing() };
  return { ...headOf(status), body: only(errorLine(status)) };
}

async function* nothing(): AsyncGenerator<string> {}

async function* only(text: string): AsyncGenerator<string> {
  yield text;
}

const GONE: Status = { code: 1, message: 'context canceled' };
const LATE: Status = { code: 4, message: 'context deadline exceeded' };
const UNKNOWN: Status = { code: 2, message: 'no answer' };

function statusOf(error: unknown): Status {
  if (error instanceof StatusError) return error.status;
  if (error instanceof EtcdError) return { code: error.code, message: error.message };
  if (error instanceof JsonSyntaxError || error instanceof RequestError) {
    return { code: InvalidArgument, message: error.message };
  }
  // The connection broke while the body was being read, so the client will not see the response.
  if (error instanceof Error && 'code' in error && error.code === 'ECONNRESET') return GONE;
  throw error;
}

function errorResponse(status: Status): HttpResponse {
  return { ...headOf(status), body: `{"code":${status.code}, "message":${JSON.stringify(status.message)}}` };
}

function headOf({ code, message }: Status): Pick<HttpResponse, 'status' | 'headers'> {
  const headers = code === Unauthenticated ? { ...JSON_TYPE, 'Www-Authenticate': message } : JSON_TYPE;
  return { status: httpStatusOf(code), headers };
}

function tooLarge(bytes: number, maxBytes: number): StatusError {
  return new StatusError(ResourceExhausted, `grpc: received message larger than max (${bytes} vs. ${maxBytes})`);
}
