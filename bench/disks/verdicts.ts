/** Judges quorate's figures. A goal whose reference was not measured is unknown, never met. */
import type { Contender } from '../servers/server.ts';
import type { Requests } from './device.ts';

const P99_FACTOR_MAX = 3;
const DURATION_FACTOR_MAX = 1.5;
/** Allows for the noise of ten samples. */
const RETAINED_SHARE_MAX = 0.1;

/** `latency` is the goal of a job that no caller awaits, and `duration` that of an awaited one. */
export type Goal = 'reference' | 'latency' | 'duration' | 'size';

export interface Percentiles {
  readonly p50: number;
  readonly p99: number;
}

export interface Growth {
  readonly writesPerSecond: number;
  /** At the end of each compaction's interval: the live values and their history, and the file. */
  readonly usedBytes: readonly number[];
  readonly fileBytes: readonly number[];
  /** See retainedShare(). */
  readonly share: number;
}

export interface ClientFigures {
  readonly writeMs: Percentiles;
  readonly readMs: Percentiles;
  readonly sent: number;
  /** One for each failed request. */
  readonly errors: readonly string[];
  /** The requests that failed or took over a second. */
  readonly failedOrSlow: number;
}

export interface Figures extends ClientFigures {
  readonly seconds: number;
  readonly requests: Requests;
  readonly elections: number;
  readonly growth?: Growth;
}

export interface Row extends Figures {
  readonly server: Contender;
  readonly profile: string;
  readonly job: string;
  readonly goal: Goal;
}

export interface Verdict {
  readonly check: 'availability' | Goal;
  readonly result: 'ok' | 'FAILED' | 'unknown';
  readonly detail: string;
}

/** The share of the written bytes by which the peak size grew from the first half of the samples to the second. */
export function retainedShare(usedBytes: readonly number[], writtenBytesPerSample: number): number {
  const half = Math.floor(usedBytes.length / 2);
  const grownBytes = Math.max(...usedBytes.slice(half)) - Math.max(...usedBytes.slice(0, half));
  return grownBytes / (half * writtenBytesPerSample);
}

export function verdictsOf(row: Row, all: readonly Row[]): Verdict[] {
  const { errors, elections, goal, growth } = row;
  const detail = [`${elections} elections, ${errors.length} failed requests`, ...new Set(errors)].join('; ');
  const verdicts = [verdict('availability', elections === 0 && errors.length === 0, detail)];
  const others = all.filter(({ profile }) => profile === row.profile);
  if (goal === 'latency') {
    const usual = others.find((other) => other.server === row.server && other.goal === 'reference');
    verdicts.push(compare(goal, row.writeMs.p99, usual?.writeMs.p99, P99_FACTOR_MAX, 'the ordinary p99'));
  } else if (goal === 'duration') {
    const etcd = others.find(({ server, job }) => server === 'etcd' && job === row.job);
    verdicts.push(compare(goal, row.seconds, etcd?.seconds, DURATION_FACTOR_MAX, "etcd's time"));
  } else if (growth !== undefined) {
    const list = (all: readonly number[]): string => all.map((bytes) => (bytes / 1e6).toFixed(1)).join(' ');
    const sizes = `data ${list(growth.usedBytes)} MB, file ${list(growth.fileBytes)}`;
    verdicts.push(
      verdict(goal, growth.share <= RETAINED_SHARE_MAX, `${sizes} MB at ${growth.writesPerSecond} writes/s`),
    );
  }
  return verdicts;
}

function compare(check: Goal, value: number, reference: number | undefined, factorMax: number, name: string): Verdict {
  if (reference === undefined) return { check, result: 'unknown', detail: `${name} was not measured` };
  const factor = value / reference;
  return verdict(check, factor <= factorMax, `${factor.toFixed(2)} times ${name}, limit ${factorMax}`);
}

function verdict(check: Verdict['check'], isMet: boolean, detail: string): Verdict {
  return { check, result: isMet ? 'ok' : 'FAILED', detail };
}
