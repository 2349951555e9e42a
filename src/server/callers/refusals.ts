/** Counts and logs the requests that a limit refuses and the connections that it closes. docs/limits.md lists the limits. */
import { EtcdError } from '#core/base/etcd-error.ts';
import { silentLogger, type LogFields, type Logger } from '#core/ports/logger.ts';
import { LimitedLogger } from '../limited-logger.ts';

/** The log message of each limit. The keys are the values of the metric's label. */
const MESSAGES = {
  connections: 'closed a connection because too many are open',
  handshake: 'closed a connection that did not complete its handshake',
  keepalive: 'closed a connection that did not respond to a ping',
  protocol: 'closed a connection that violated the protocol',
  flood: 'closed a connection that exceeded a limit on frames or queued requests',
  memory: 'closed a stalled connection because the memory budget for clients is exhausted',
  headers: 'refused a request whose headers are too large or too slow',
  streams: 'refused a stream because its connection has too many',
  'request-size': 'refused a request that is too large',
  'response-size': 'refused a response that does not fit into the memory',
  'pending-requests': 'refused a request because too many of its kind are pending',
  watches: "refused a watch because the watches or their keys exceed the limit, or its user's share of it",
  leases:
    "refused a lease because the leases, or its user's share of them, have reached their limit: revoke unused ones, or raise the memory limit " +
    "(the container's, or systemd's MemoryMax), which allows up to 1,000,000",
  'slow-snapshot': 'ended a snapshot because its client stopped reading',
} as const;

export type Limit = keyof typeof MESSAGES;

export const LIMITS = Object.keys(MESSAGES) as readonly Limit[];

/** Gives the client one of etcd's errors, and names the limit for the log and the metric. */
export class LimitError extends EtcdError {
  readonly limit: Limit;

  constructor(limit: Limit, { code, message, reason }: EtcdError) {
    super(code, message, reason);
    this.limit = limit;
  }
}

export class Refusals {
  readonly #logger: Logger;
  readonly #nowMs: (() => number) | undefined;
  /** Each limit has its own log rate, so that a flood against one does not hide the others. */
  readonly #loggers = new Map<Limit, LimitedLogger>();
  readonly #counts = new Map<Limit, number>();
  readonly #startMs: number;
  readonly #lastMs = new Map<Limit, number>();

  constructor(logger: Logger = silentLogger, nowMs?: () => number) {
    this.#logger = logger;
    this.#nowMs = nowMs;
    this.#startMs = nowMs?.() ?? 0;
  }

  record(limit: Limit, fields: LogFields = {}): void {
    this.add(limit);
    const logger = this.#loggers.get(limit) ?? new LimitedLogger(this.#logger, this.#nowMs);
    this.#loggers.set(limit, logger);
    logger.warn(MESSAGES[limit], () => ({ limit, ...fields }));
  }

  /** Counts a refusal that the caller has logged itself. */
  add(limit: Limit): void {
    this.#counts.set(limit, this.count(limit) + 1);
    this.#lastMs.set(limit, this.#nowMs?.() ?? 0);
  }

  /** The time since the last refusal. Without one, the time since the start. */
  ageMs(limit: Limit): number {
    return (this.#nowMs?.() ?? 0) - (this.#lastMs.get(limit) ?? this.#startMs);
  }

  count(limit: Limit): number {
    return this.#counts.get(limit) ?? 0;
  }
}
