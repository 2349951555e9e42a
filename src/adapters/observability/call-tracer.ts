/**
 * Distributed tracing (etcd-behaviour §6.4): one span per gRPC call, with etcd's names and attributes, sent to an
 * OpenTelemetry collector in batches. Implements the RPC dispatcher's tracing port. Its dependencies are large, so
 * import it only when tracing is enabled.
 *
 * No request waits for the collector. While it is unresponsive, spans beyond QUEUE_SPANS_MAX are dropped.
 */
import {
  createTraceState,
  diag,
  DiagLogLevel,
  ROOT_CONTEXT,
  SpanKind,
  SpanStatusCode,
  TraceFlags,
  trace,
  type Attributes,
  type Context,
  type Span,
  type Tracer,
} from '@opentelemetry/api';
import { credentials } from '@grpc/grpc-js';
import { OTLPTraceExporter } from '@opentelemetry/exporter-trace-otlp-grpc';
import { resourceFromAttributes } from '@opentelemetry/resources';
import {
  AlwaysOffSampler,
  BatchSpanProcessor,
  ParentBasedSampler,
  TraceIdRatioBasedSampler,
  TracerProvider,
} from '@opentelemetry/sdk-trace';
import { Code, etcdError } from '#core/base/etcd-error.ts';
import type { Logger } from '#core/ports/logger.ts';
import { responseAttributes, innerSpan } from './inner-spans.ts';

export interface TracingOptions {
  /** `host:port` of the collector. The connection is plaintext. */
  readonly address: string;
  readonly serviceName: string;
  /** Empty: none. */
  readonly instanceId: string;
  /** Sampling rate for calls that carry no trace context. */
  readonly samplesPerMillion: number;
}

const MILLION = 1_000_000;
const QUEUE_SPANS_MAX = 2048;
const BATCH_SPANS_MAX = 512;
const BATCH_DELAY_MS = 5000;
const EXPORT_TIMEOUT_MS = 10_000;
/** The most spans for pending requests of one call. */
const INNER_SPANS_MAX = 64;
/** Time allowed for exporting the queued spans at shutdown. It is short because the process must exit promptly. */
const STOP_MS = 500;
/** Version, trace id, parent's span id, flags; later versions may append more. */
const TRACEPARENT = /^(?!ff)[0-9a-f]{2}-(?!0{32})([0-9a-f]{32})-(?!0{16})([0-9a-f]{16})-([0-9a-f]{2})(?:$|-)/;
/** Codes that mean a server fault. Spans that end with other codes have no status. */
const SERVER_FAULTS: ReadonlySet<Code> = new Set([
  Code.Unknown,
  Code.DeadlineExceeded,
  Code.Unimplemented,
  Code.Internal,
  Code.Unavailable,
  Code.DataLoss,
]);

interface Headers {
  get(name: string): string | undefined;
}

interface Connection {
  /** `host:port` of the client, or a path. */
  readonly address: string;
  readonly server?: { readonly address: string; readonly port: number } | undefined;
}

export class CallTracer {
  readonly #provider: TracerProvider;
  readonly #tracer: Tracer;
  /** Only calls that carry a trace context are traced. */
  readonly #onlyWithParent: boolean;

  constructor({ address, serviceName, instanceId, samplesPerMillion }: TracingOptions, logger: Logger) {
    logExports(logger);
    const exporter = new OTLPTraceExporter({
      url: `http://${address}`,
      credentials: credentials.createInsecure(),
      timeoutMillis: EXPORT_TIMEOUT_MS,
    });
    const root =
      samplesPerMillion === 0 ? new AlwaysOffSampler() : new TraceIdRatioBasedSampler(samplesPerMillion / MILLION);
    this.#provider = new TracerProvider({
      resource: resourceFromAttributes({
        'service.name': serviceName,
        ...(instanceId !== '' && { 'service.instance.id': instanceId }),
      }),
      sampler: new ParentBasedSampler({ root }),
      spanProcessors: [
        new BatchSpanProcessor({
          exporter,
          maxQueueSize: QUEUE_SPANS_MAX,
          maxExportBatchSize: BATCH_SPANS_MAX,
          scheduledDelayMillis: BATCH_DELAY_MS,
          exportTimeoutMillis: EXPORT_TIMEOUT_MS,
        }),
      ],
    });
    this.#tracer = this.#provider.getTracer('quorate');
    this.#onlyWithParent = samplesPerMillion === 0;
  }

  start(path: string, metadata: Headers, peer: Connection): CallSpan | undefined {
    const traceparent = metadata.get('traceparent');
    if (traceparent === undefined && this.#onlyWithParent) return undefined;
    const parent = traceparent === undefined ? ROOT_CONTEXT : parentContext(traceparent, metadata.get('tracestate'));
    const name = path.slice(1);
    const span = this.#tracer.startSpan(name, { kind: SpanKind.SERVER, attributes: attributesOf(name, peer) }, parent);
    return span.isRecording() ? new CallSpan(this.#tracer, span, path) : undefined;
  }

  /** Resolves when the queued spans have been sent, or after `graceMs`. */
  async stop(graceMs = STOP_MS): Promise<void> {
    let timer: NodeJS.Timeout | undefined;
    const over = new Promise<void>((resolve) => (timer = setTimeout(resolve, graceMs)));
    await Promise.race([this.#provider.shutdown().catch(() => {}), over]);
    clearTimeout(timer);
  }
}

/** Errors of requests that are rejected before any work starts. Such requests get no inner span. */
const NOT_BEGUN: ReadonlySet<string> = new Set(
  (
    [
      'EmptyKey',
      'ValueProvided',
      'LeaseProvided',
      'TooManyOps',
      'DuplicateKey',
      'InvalidSortOption',
      'NoSpace',
    ] as const
  ).map((name) => etcdError(name).message),
);

export class CallSpan {
  readonly #tracer: Tracer;
  readonly #span: Span;
  readonly #path: string;
  /** The spans of requests that have no response yet, oldest first. */
  readonly #inner: Span[] = [];

  constructor(tracer: Tracer, span: Span, path: string) {
    this.#tracer = tracer;
    this.#span = span;
    this.#path = path;
  }

  request(message: Uint8Array): void {
    const inner = innerSpan(this.#path, message);
    if (inner === undefined || this.#inner.length >= INNER_SPANS_MAX) return;
    const { name, attributes } = inner;
    this.#inner.push(this.#tracer.startSpan(name, { attributes }, trace.setSpan(ROOT_CONTEXT, this.#span)));
  }

  response(message: Uint8Array): void {
    this.#inner.shift()?.setAttributes(responseAttributes(this.#path, message)).end();
  }

  end(code: Code, message: string): void {
    if (!NOT_BEGUN.has(message)) for (const inner of this.#inner) inner.end();
    this.#span.setAttributes({ 'rpc.grpc.status_code': code, 'rpc.response.status_code': statusName(code) });
    if (SERVER_FAULTS.has(code)) this.#span.setStatus({ code: SpanStatusCode.ERROR, message });
    this.#span.end();
  }
}

/** Returns the canonical name, such as `NOT_FOUND`. Only Canceled is spelled differently there. */
function statusName(code: Code): string {
  if (code === Code.Canceled) return 'CANCELLED';
  const name = Object.entries(Code).find(([, value]) => value === code)?.[0] ?? String(code);
  return name === 'OK' ? name : name.replace(/(?<!^)[A-Z]/g, (letter) => `_${letter}`).toUpperCase();
}

/**
 * Sets the attributes of both etcd 3.7 and earlier releases. `rpc.method` exists in both with different meanings, so
 * only one of them can be used.
 */
function attributesOf(name: string, { address, server }: Connection): Attributes {
  const colon = address.lastIndexOf(':');
  const port = Number(address.slice(colon + 1));
  return {
    'rpc.system': 'grpc',
    'rpc.system.name': 'grpc',
    'rpc.service': name.slice(0, name.lastIndexOf('/')),
    'rpc.method': name,
    ...(colon > 0 && { 'net.sock.peer.addr': withoutBrackets(address.slice(0, colon)), 'net.sock.peer.port': port }),
    ...(server !== undefined && { 'server.address': server.address, 'server.port': server.port }),
  };
}

function withoutBrackets(address: string): string {
  return address.replace(/^\[|\]$/g, '');
}

/** Parses the W3C Trace Context headers. An invalid header counts as absent. */
function parentContext(traceparent: string, tracestate: string | undefined): Context {
  const [, traceId, spanId, flags] = TRACEPARENT.exec(traceparent) ?? [];
  if (traceId === undefined || spanId === undefined) return ROOT_CONTEXT;
  const traceFlags = Number.parseInt(flags ?? '00', 16) & TraceFlags.SAMPLED;
  return trace.setSpanContext(ROOT_CONTEXT, {
    traceId,
    spanId,
    traceFlags,
    isRemote: true,
    ...(tracestate !== undefined && { traceState: createTraceState(tracestate) }),
  });
}

/** OpenTelemetry reports failed exports through a single process-wide logger. */
function logExports(logger: Logger): void {
  const warn = (message: string): void => logger.warn('distributed tracing', { error: message });
  diag.setLogger(
    { error: warn, warn, info: () => {}, debug: () => {}, verbose: () => {} },
    { logLevel: DiagLogLevel.WARN, suppressOverrideMessage: true },
  );
}
