/**
 * Logging in etcd's format: JSON lines on stderr with `level`, `ts`, `caller`, `msg`, then the fields. Write errors are
 * ignored, because a failed log must not stop the server.
 */

import { performance } from 'node:perf_hooks';
import { pino } from 'pino';
import type { Logger as PinoLogger } from 'pino';
import type { LogFields, Logger } from '#core/ports/logger.ts';
import { consoleOutput, openLogOutput, teeOutput } from './log-output.ts';
import type { LogOutput } from './log-output.ts';
import type { RotationOptions } from './rotating-file.ts';

export type LogLevel = 'debug' | 'info' | 'warn' | 'error' | 'panic' | 'fatal';

export interface LoggerOptions {
  readonly level?: LogLevel;
  /** --log-format. */
  readonly format?: 'json' | 'console';
  /** --log-outputs: `default` and `stderr`, `stdout`, or a file path. */
  readonly outputs?: readonly string[];
  /** Applies to the outputs that are files (--enable-log-rotation). */
  readonly rotation?: RotationOptions | undefined;
}

export interface RootLogger extends Logger {
  /** The minimum level that is logged. It is shared by a logger and all its children. */
  level: LogLevel;
  panic(message: string, fields?: LogFields): void;
  fatal(message: string, fields?: LogFields): void;
  /** The same log for a component, such as `raft` or `backup`. Its name goes into the `caller` field. */
  child(caller: string): RootLogger;
}

const LEVELS: Record<LogLevel, number> = { debug: 20, info: 30, warn: 40, error: 50, panic: 55, fatal: 60 };

/** Throws what opening an output throws. */
export function createLogger(options: LoggerOptions = {}, destination?: LogOutput): RootLogger {
  const output =
    destination ?? teeOutput((options.outputs ?? ['default']).map((output) => openLogOutput(output, options.rotation)));
  const shaped = options.format === 'console' ? consoleOutput(output) : output;
  const root = makePino(shaped);
  const threshold: Threshold = { level: options.level ?? 'info' };
  return new JsonLogger(root, root.child({ caller: 'server' }), { output: shaped, threshold });
}

/** A pino child keeps the level that it was created with, so the current level is shared through this object instead. */
interface Threshold {
  level: LogLevel;
}

function makePino(target: LogOutput) {
  return pino(
    {
      level: 'debug',
      customLevels: LEVELS,
      useOnlyCustomLevels: true,
      base: null,
      timestamp: () => `,"ts":"${timestamp()}"`,
      formatters: { level: (label) => ({ level: label }) },
    },
    target,
  );
}

type Pino = PinoLogger<LogLevel>;

interface Shared {
  readonly output: LogOutput;
  readonly threshold: Threshold;
}

class JsonLogger implements RootLogger {
  /** The logger without a `caller` field, from which children are created. */
  readonly #root: Pino;
  readonly #pino: Pino;
  readonly #shared: Shared;

  constructor(root: Pino, own: Pino, shared: Shared) {
    this.#root = root;
    this.#pino = own;
    this.#shared = shared;
  }

  get level(): LogLevel {
    return this.#shared.threshold.level;
  }

  set level(level: LogLevel) {
    this.#shared.threshold.level = level;
  }

  debug(message: string, fields?: LogFields): void {
    this.#write('debug', message, fields);
  }

  info(message: string, fields?: LogFields): void {
    this.#write('info', message, fields);
  }

  warn(message: string, fields?: LogFields): void {
    this.#write('warn', message, fields);
  }

  error(message: string, fields?: LogFields): void {
    this.#write('error', message, fields);
  }

  panic(message: string, fields?: LogFields): void {
    this.#write('panic', message, fields);
    this.#shared.output.flush();
  }

  fatal(message: string, fields?: LogFields): void {
    this.#write('fatal', message, fields);
    this.#shared.output.flush();
  }

  child(caller: string): RootLogger {
    return new JsonLogger(this.#root, this.#root.child({ caller }), this.#shared);
  }

  #write(level: LogLevel, message: string, fields: LogFields | undefined): void {
    if (LEVELS[level] >= LEVELS[this.#shared.threshold.level]) this.#pino[level](entry(message, fields));
  }
}

/** The message goes in as the first field, so that it stands before the others. Errors become their text. */
function entry(message: string, fields: LogFields | undefined): LogFields {
  const out: LogFields = { msg: message };
  if (fields === undefined) return out;
  for (const [name, value] of Object.entries(fields)) out[name] = value instanceof Error ? value.message : value;
  return out;
}

/** Offset of the wall clock from the monotonic clock, in ms. Recomputed when the wall clock jumps. */
let wallOffsetMs = Date.now() - performance.now();
const CLOCK_JUMP_MS = 2;

/** UTC with microseconds. */
function timestamp(): string {
  const wallMs = Date.now();
  let nowMs = performance.now() + wallOffsetMs;
  if (Math.abs(nowMs - wallMs) > CLOCK_JUMP_MS) {
    wallOffsetMs += wallMs - nowMs;
    nowMs = wallMs;
  }
  const micros = Math.floor((nowMs % 1) * 1000);
  return `${new Date(nowMs).toISOString().slice(0, -1)}${String(micros).padStart(3, '0')}Z`;
}
