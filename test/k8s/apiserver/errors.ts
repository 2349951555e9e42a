import { RpcError } from '../../support/raw-client.ts';
import type { Figures } from './figures.ts';
import type { Findings } from './findings.ts';

const OUT_OF_RANGE = 11;
const COMPACTED = 'etcdserver: mvcc: required revision has been compacted';
const NOT_FOUND = 5;
const LEASE_NOT_FOUND = 'etcdserver: requested lease not found';
/** The time for reconnects and elections after a server restarts. */
const RECOVERY_MS = 30_000;

/** Decides which errors are expected: those while a server is down or has just restarted. */
export class Errors {
  readonly #findings: Findings;
  readonly #figures: Figures;
  #excusedUntilMs = 0;

  constructor(findings: Findings, figures: Figures) {
    this.#findings = findings;
    this.#figures = figures;
  }

  /** Marks the start of a fault, which lasts until faultEnds(). */
  faultBegins(): void {
    this.#excusedUntilMs = Infinity;
  }

  faultEnds(): void {
    this.#excusedUntilMs = performance.now() + RECOVERY_MS;
  }

  get isFault(): boolean {
    return performance.now() < this.#excusedUntilMs;
  }

  /** Records a request whose outcome is unknown. */
  note(what: string, error: unknown): void {
    if (this.isFault) this.#figures.excused++;
    else this.#findings.hold(false, 'no errors without a fault', () => `${what}: ${String(error)}`);
  }

  noteWatch(error: unknown): void {
    this.note('watch', error);
  }
}

/** Matches the error exactly as Kubernetes does to return 410 Gone. */
export function isCompacted(error: unknown): boolean {
  return error instanceof RpcError && error.code === OUT_OF_RANGE && error.message === COMPACTED;
}

export function isLeaseNotFound(error: unknown): boolean {
  return error instanceof RpcError && error.code === NOT_FOUND && error.message === LEASE_NOT_FOUND;
}

/** Resolves to undefined if the revision was compacted, which can happen to any historical read. */
export async function unlessCompacted<T>(read: () => Promise<T>): Promise<T | undefined> {
  try {
    return await read();
  } catch (error) {
    if (isCompacted(error)) return undefined;
    throw error;
  }
}
