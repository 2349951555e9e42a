/**
 * The JSON gateway (etcd-behaviour §5.3): serves gRPC methods as POST requests under /v3/. Its calls go through the
 * same dispatcher as gRPC calls, so the same checks, limits, deadlines and metrics apply.
 */
import { EtcdError, etcdError } from '#core/base/etcd-error.ts';
import { JSON_METHODS } from '#core/gen/json-schema.ts';
import { ALL_SERVICES } from '#core/gen/services.ts';
import { SMALL_RESPONSE_BYTES, type MemoryBudget } from '#server/callers/memory-budget.ts';
import { TIMER_MS_MAX } from '#core/ports/clock.ts';
import { RequestMemory } from '../request-memory.ts';
import { goJson, type HttpRequest, type HttpResponse } from '../http-message.ts';
import { Semaphore } from '#server/semaphore.ts';
import { GatewayCall } from './gateway-call.ts';
import { GrowingBuffer } from '#server/callers/growing-buffer.ts';
import { JsonScanner, JsonSyntaxError } from './json-scanner.ts';
import { GATEWAY_PATHS } from './paths.ts';
import type { GatewayCalls, GatewayReceiver, ResponseMessage } from './ports.ts';
import { PRINTED_COPIES, PrintGate } from './print-gate.ts';
import { decodeRequest, RequestError } from './request-decoder.ts';
import { ResponsePrinter, type TimeSlices } from './response-printer.ts';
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
/** Bodies above this size are slow to decode, so only one is decoded per event-loop iteration. */
const LARGE_BODY_BYTES = 64 * 1024;
/** Responses up to this length are sent as one string. Longer ones are streamed. */
const SHORT_RESPONSE_CHARS = 64 * 1024;
/** How long printing may block the event loop before it yields. */
const SLICE_MS = 5;

/** Prints a space after each comma, as some etcd builds do. Go's protojson does not guarantee its whitespace. */
const unaryPrinter = new ResponsePrinter({ separator: ', ', quote: (text) => JSON.stringify(text) });
/** etcd re-encodes stream results with Go's JSON encoder, which removes spaces and escapes HTML characters. */
const streamPrinter = new ResponsePrinter({ separator: ',', quote: goJson });

interface Route {
  readonly path: string;
  readonly request: MessageSchema;
  readonly response: MessageSchema;
  readonly requestStream: boolean;
  readonly responseStream: boolean;
}

/** The memory of the large message that a streamed response is sending. */
interface Sending {
  held?: RequestMemory;
}

export class JsonGateway {
  readonly #calls: GatewayCalls;
  readonly #routes: ReadonlyMap<string, Route>;
  /** Longer bodies are refused. */
  readonly bodyBytesMax: number;
  readonly #held: MemoryBudget;
  readonly #printGate: PrintGate;
  /** --max-concurrent-streams applies to all calls together, because etcd's gateway sends them over one connection. */
  readonly #slots: Semaphore;
  /** Promise chain that admits one large body per event-loop iteration. */
  #decoded: Promise<void> = Promise.resolve();

  /** `callsMax` limits concurrent calls. Further calls wait. */
  constructor(calls: GatewayCalls, held: MemoryBudget, callsMax: number) {
    this.#slots = new Semaphore(callsMax);
    this.#calls = calls;
    this.#held = held;
    this.#printGate = new PrintGate(held);
    this.#routes = makeRoutes();
    this.bodyBytesMax = BODY_FACTOR * calls.maxReceiveBytes + BODY_OVERHEAD_BYTES;
  }

  /** Whether the body of a request to this path is a stream of values. */
  takesStream(path: string): boolean {
    return this.#routes.get(path.slice(PREFIX.length))?.requestStream === true;
  }

  async handle(request: HttpRequest): Promise<HttpResponse> {
    let bodyMemory: RequestMemory | undefined;
    try {
      const route = this.#routes.get(request.path.slice(PREFIX.length));
      if (route === undefined) throw new StatusError(NotFound, 'Not Found');
      if (request.method !== 'POST') throw new StatusError(Unimplemented, 'Method Not Allowed');
      const call = new GatewayCall(request, () => this.#slots.release());
      if (route.requestStream) {
        await this.#takeSlot(request, call);
        return await this.#bidi(route, request, call);
      }
      bodyMemory = new RequestMemory(this.#held, () => request.abort());
      const message = await this.#readRequest(route, request, bodyMemory);
      bodyMemory.complete();
      await this.#takeSlot(request, call);
      const receiver = call.open(this.#calls, route.path);
      receiver.message(message);
      receiver.halfClosed();
      if (route.responseStream) return await this.#streamResponse(route, request, call);
      return await this.#unaryResponse(route, request, call);
    } catch (error) {
      return errorResponse(statusOf(error));
    } finally {
      bodyMemory?.over();
    }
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

  async #bidi(route: Route, request: HttpRequest, call: GatewayCall): Promise<HttpResponse> {
    const receiver = call.open(this.#calls, route.path);
    void this.#pump(route, request, call, receiver);
    return this.#streamResponse(route, request, call);
  }

  async #unaryResponse(route: Route, request: HttpRequest, call: GatewayCall): Promise<HttpResponse> {
    const message = await call.next();
    if (message === undefined) return errorResponse(call.status ?? UNKNOWN);
    const held = new RequestMemory(this.#held, () => request.abort());
    let body: HttpResponse['body'] | undefined;
    try {
      // The client of a write must learn that it was applied.
      if (message.isOwn === true) this.#checkPrintable(message);
      const isLarge = message.length > SMALL_RESPONSE_BYTES;
      held.isAdmitted = isLarge && message.isOwn === true;
      held.retain(message.segments);
      if (isLarge && !(await this.#printGate.reserve(held, message.length, request.signal))) return errorResponse(GONE);
      // Printing may take many checks of the budget, and the client has nothing to read meanwhile.
      held.isPaused = true;
      const segments = await unaryPrinter.printInSlices(route.response, joined(message), new EventLoopSlices());
      held.isPaused = false;
      held.releaseSegments();
      const chars = segments.reduce((sum, segment) => sum + segment.length, 0);
      body = chars <= SHORT_RESPONSE_CHARS ? segments.join('') : inChunks(segments, held);
      held.changed(chars - held.heldBytes);
      if (typeof body === 'string') return { status: 200, headers: OK_HEADERS, body };
      return { status: 200, headers: OK_HEADERS, body, onProgress: (bytes) => held.noteProgress(bytes) };
    } finally {
      if (typeof body !== 'object') held.over();
    }
  }

  /** Throws if the message does not fit into the memory as JSON. Any one key or event is within the limit on a body. */
  #checkPrintable({ length }: ResponseMessage): void {
    if (length > this.bodyBytesMax) this.#held.checkResponse(length * (1 + PRINTED_COPIES), 'gateway');
  }

  /** Resolves once the first message arrives, or when the call ends without one. */
  async #streamResponse(route: Route, request: HttpRequest, call: GatewayCall): Promise<HttpResponse> {
    const first = await call.next();
    if (first !== undefined) {
      const sending: Sending = {};
      const body = this.#results(route, request, call, first, sending);
      return { status: 200, headers: OK_HEADERS, body, onProgress: (bytes) => sending.held?.noteProgress(bytes) };
    }
    const status = call.status ?? UNKNOWN;
    if (status.code === 0) return { status: 200, headers: {}, body: nothing() };
    return { ...headOf(status), body: only(errorLine(status)) };
  }

  /** Yields one line per message, and a final line if the call ends with an error. */
  async *#results(
    route: Route,
    request: HttpRequest,
    call: GatewayCall,
    first: ResponseMessage,
    sending: Sending,
  ): AsyncGenerator<string> {
    try {
      for (let message: ResponseMessage | undefined = first; message !== undefined; message = await call.next()) {
        if (message.length > SMALL_RESPONSE_BYTES) {
          this.#checkPrintable(message);
          sending.held = new RequestMemory(this.#held, () => request.abort());
          if (!(await this.#printGate.reserve(sending.held, message.length, request.signal))) return;
        }
        yield `{"result":${streamPrinter.print(route.response, joined(message))}}\n`;
        sending.held?.over();
      }
      const { status } = call;
      if (status !== undefined && status.code !== 0) yield errorLine(status);
    } catch (error) {
      yield errorLine(statusOf(error));
    } finally {
      sending.held?.over();
      call.cancel();
    }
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
  async #readRequest(route: Route, request: HttpRequest, held: RequestMemory): Promise<Uint8Array> {
    const body = new GrowingBuffer();
    for await (const chunk of request.body) {
      const wasSmall = body.length <= LARGE_BODY_BYTES;
      body.push(chunk);
      this.#held.noteGarbage(chunk.length);
      if (body.length > this.bodyBytesMax) throw tooLarge(body.length, this.#calls.maxReceiveBytes);
      const addedBytes = Math.max(0, body.capacity - held.heldBytes);
      held.changed(addedBytes);
      if (!wasSmall) held.noteProgress(chunk.length);
      if (body.length > LARGE_BODY_BYTES && (wasSmall || addedBytes > 0)) await this.#reserve(request, held);
    }
    if (body.length > LARGE_BODY_BYTES) await this.#awaitDecodeSlot();
    const scanner = new JsonScanner(this.bodyBytesMax);
    for (const json of scanner.push(body.bytes)) return this.#decode(route, json);
    const last = scanner.end();
    return last === undefined ? new Uint8Array() : this.#decode(route, last);
  }

  /** The buffer grows by doubling, so it may take twice the body's size. One that cannot wait reserves as it grows. */
  async #reserve(request: HttpRequest, held: RequestMemory): Promise<void> {
    const declaredBytes = Number(request.header('content-length'));
    const mayWait = request.isMultiplexed !== true;
    const assumedBytes = mayWait ? this.bodyBytesMax : 0;
    const bodyBytes = declaredBytes > LARGE_BODY_BYTES ? Math.min(declaredBytes, this.bodyBytesMax) : assumedBytes;
    if (await held.reserve(Math.max(2 * bodyBytes, held.heldBytes), request.signal, mayWait)) return;
    if (request.signal.aborted) throw new StatusError(GONE.code, GONE.message);
    this.#held.refusals.record('pending-requests', { remote: 'gateway' });
    throw etcdError('TooManyRequests');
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

function joined({ segments }: ResponseMessage): Uint8Array {
  return segments.length === 1 ? (segments[0] as Uint8Array) : Buffer.concat(segments);
}

async function* nothing(): AsyncGenerator<string> {}

async function* only(text: string): AsyncGenerator<string> {
  yield text;
}

async function* inChunks(segments: string[], held: RequestMemory): AsyncGenerator<string> {
  try {
    let chunk = '';
    for (const [at, segment] of segments.entries()) {
      chunk += segment;
      segments[at] = '';
      if (chunk.length < SHORT_RESPONSE_CHARS) continue;
      yield chunk;
      held.changed(-chunk.length);
      chunk = '';
    }
    yield chunk;
  } finally {
    held.over();
  }
}

class EventLoopSlices implements TimeSlices {
  #beganMs = performance.now();

  isOver(): boolean {
    return performance.now() - this.#beganMs > SLICE_MS;
  }

  async next(): Promise<void> {
    await new Promise<void>((resolve) => setImmediate(resolve));
    this.#beganMs = performance.now();
  }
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

function errorLine({ code, message }: Status): string {
  return `{"error":{"code":${code},"message":${goJson(message)}}}\n`;
}

function headOf({ code, message }: Status): Pick<HttpResponse, 'status' | 'headers'> {
  const headers = code === Unauthenticated ? { ...JSON_TYPE, 'Www-Authenticate': message } : JSON_TYPE;
  return { status: httpStatusOf(code), headers };
}

function tooLarge(bytes: number, maxBytes: number): StatusError {
  return new StatusError(ResourceExhausted, `grpc: received message larger than max (${bytes} vs. ${maxBytes})`);
}
