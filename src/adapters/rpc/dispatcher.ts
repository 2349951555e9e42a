/**
 * Routes calls from every transport to the handlers. The dispatcher looks up the method, records metrics, runs the
 * admission checks, enforces deadlines, and ends calls when the server stops.
 */

import { Refusals } from '#server/callers/refusals.ts';
import { LimitedLogger } from '#server/limited-logger.ts';
import { Code, EtcdError, etcdError } from '#core/base/etcd-error.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Logger } from '#core/ports/logger.ts';
import { refusalOf } from './admission.ts';
import type { CallEnvironment, AdmissionState } from './call-environment.ts';
import { DeadlineWheel } from './deadline-wheel.ts';
import { LeaderMonitor } from './leader-monitor.ts';
import type { MethodMetrics, RpcMetrics } from './rpc-metrics.ts';
import type { RpcTracer } from './rpc-tracer.ts';
import type { Method, ServiceRegistry } from './service-registry.ts';
import { StreamCallImpl } from './stream-call.ts';
import type { CallOpener, CallReceiver, TransportCall } from './transport.ts';
import { UnaryCall } from './unary-call.ts';

/** The gRPC receive limit is --max-request-bytes plus this overhead (etcd-behaviour §4). */
const RECEIVE_OVERHEAD_BYTES = 512 * 1024;

export interface DispatcherOptions {
  /** Must be complete: methods registered later are not served. */
  readonly registry: ServiceRegistry;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: RpcMetrics;
  /** If absent, calls are not traced. */
  readonly tracer?: RpcTracer | undefined;
  /** Default: refusals are only logged. */
  readonly refusals?: Refusals;
  readonly member: AdmissionState;
  /** --max-request-bytes. */
  readonly maxRequestBytes: number;
  readonly electionTimeoutMs: number;
  /** --warning-unary-request-duration; Infinity = never. */
  readonly warnUnaryMs?: number;
  /** See CallEnvironment. */
  readonly userOf?: CallEnvironment['userOf'];
  /** Validates every request before its handler runs. */
  readonly checkRequest?: CallEnvironment['checkRequest'];
  /** Called when a handler throws an unexpected error. The error is logged, and the client receives Internal. */
  readonly onPanic?: (error: unknown) => void;
}

interface Route {
  readonly method: Method;
  readonly metrics: MethodMetrics;
}

export class Dispatcher implements CallOpener {
  readonly maxReceiveBytes: number;
  readonly #registry: ServiceRegistry;
  readonly #env: CallEnvironment;
  readonly #routes = new Map<string, Route>();
  readonly #openStreams = new Set<StreamCallImpl>();
  #isStopped = false;

  constructor(options: DispatcherOptions) {
    const { clock, member, metrics, registry } = options;
    this.maxReceiveBytes = options.maxRequestBytes + RECEIVE_OVERHEAD_BYTES;
    this.#registry = registry;
    this.#env = {
      clock,
      member,
      metrics,
      tracer: options.tracer,
      logger: options.logger,
      slowCallLogger: new LimitedLogger(options.logger, () => clock.monotonicMs()),
      refusals: options.refusals ?? new Refusals(options.logger),
      deadlines: new DeadlineWheel(clock),
      leaderMonitor: new LeaderMonitor(clock, options.electionTimeoutMs, () => member.hasLeader()),
      warnUnaryMs: options.warnUnaryMs ?? Number.POSITIVE_INFINITY,
      userOf: options.userOf ?? (() => ''),
      onPanic: options.onPanic ?? (() => {}),
      checkRequest: options.checkRequest ?? (() => {}),
    };
    for (const method of registry.methods()) {
      this.#routes.set(method.path, { method, metrics: metrics.method(method.kind, method.service, method.method) });
    }
  }

  /** Number of open streaming calls. */
  get openStreams(): number {
    return this.#openStreams.size;
  }

  /** See MethodOptions. */
  isUrgent(path: string): boolean {
    return this.#routes.get(path)?.method.isUrgent === true;
  }

  open(path: string, transport: TransportCall): CallReceiver {
    const route = this.#routes.get(path);
    if (route === undefined) return refuse(transport, this.#registry.unimplemented(path));
    if (this.#isStopped) return refuse(transport, etcdError('Stopped'));
    const { method, metrics } = route;
    if (method.kind === 'unary') return new UnaryCall(this.#env, method, metrics, transport);
    const call = new StreamCallImpl(this.#env, method, metrics, transport, this.#openStreams);
    call.start();
    return call;
  }

  /** Ends the streams that an unavailable member does not serve, so that their clients move to another endpoint. */
  endStalledStreams(): void {
    for (const call of this.#openStreams) {
      const refusal = refusalOf(this.#env.member, call.path);
      if (refusal !== undefined) call.cancelWith(refusal);
    }
  }

  /**
   * Ends every stream and rejects new calls, both with `etcdserver: server stopped`. In-flight unary calls may finish.
   */
  stop(): void {
    this.#isStopped = true;
    for (const call of this.#openStreams) call.cancelWith(etcdError('Stopped'));
    this.#env.leaderMonitor.stop();
  }
}

function refuse(transport: TransportCall, error: EtcdError): CallReceiver {
  transport.sendStatus(error.code, error.message);
  return deafReceiver;
}

/** Ignores all events. Used for a call that is rejected when it opens. */
export const deafReceiver: CallReceiver = {
  message: () => {},
  halfClosed: () => {},
  reset: () => {},
  drained: () => {},
};

/** The status that a transport sends for a message larger than maxReceiveBytes. */
export function messageTooLarge(bytes: number, maxBytes: number): EtcdError {
  return new EtcdError(Code.ResourceExhausted, `grpc: received message larger than max (${bytes} vs. ${maxBytes})`);
}
