/**
 * Estimates how long a connection's writes take to apply. The size of a request says little about that: a txn of 50
 * bytes can scan thousands of keys.
 */
import type { Command } from '#core/apply/command.ts';
import type { RequestOp, TxnRequest } from '#core/gen/rpc.ts';

/** The weight of the latest sample in an estimate. */
const SAMPLE_WEIGHT = 1 / 4;
/** One very large write must not hold back the writes that follow it. */
const SAMPLE_MS_MAX = 250;
/** Until a connection's first scan is applied, each further one is presumed to take this much longer. */
const PRESUMED_STEP_MS = 0.5;
/** A connection without writes is forgotten after one to two such intervals. */
const FORGET_MS = 30_000;

/** The apply time of one kind of write of one connection. */
export class ApplyCost {
  ms = 0;
  #stepMs: number;

  constructor(stepMs: number) {
    this.#stepMs = stepMs;
  }

  /** The rising presumption keeps a first burst of slow writes out of the log, and costs a single write nothing. */
  noteAdmitted(): void {
    this.ms = Math.min(this.ms + this.#stepMs, SAMPLE_MS_MAX);
  }

  noteApplied(applyMs: number): void {
    this.ms += (Math.min(applyMs, SAMPLE_MS_MAX) - this.ms) * (this.#stepMs > 0 ? 1 : SAMPLE_WEIGHT);
    this.#stepMs = 0;
  }
}

interface ConnectionCosts {
  readonly plain: ApplyCost;
  readonly scan: ApplyCost;
}

export class ApplyCosts {
  #recent = new Map<unknown, ConnectionCosts>();
  #older = new Map<unknown, ConnectionCosts>();
  #rotatedMs = 0;

  of(connection: unknown, command: Command): ApplyCost {
    let costs = this.#recent.get(connection);
    if (costs === undefined) {
      costs = this.#older.get(connection) ?? { plain: new ApplyCost(0), scan: new ApplyCost(PRESUMED_STEP_MS) };
      this.#recent.set(connection, costs);
    }
    return isScan(command) ? costs.scan : costs.plain;
  }

  tick(nowMs: number): void {
    if (nowMs - this.#rotatedMs < FORGET_MS) return;
    this.#rotatedMs = nowMs;
    this.#older = this.#recent;
    this.#recent = new Map();
  }
}

/** Whether the write may touch any number of keys. */
function isScan(command: Command): boolean {
  if (command.kind === 'txn') return hasRange(command.request);
  if (command.kind === 'deleteRange') return command.request.rangeEnd.length > 0;
  return command.kind === 'leaseRevoke';
}

function hasRange({ compare, success, failure }: TxnRequest): boolean {
  return compare.some(({ rangeEnd }) => rangeEnd.length > 0) || success.some(isRangeOp) || failure.some(isRangeOp);
}

function isRangeOp({ requestRange, requestDeleteRange, requestTxn }: RequestOp): boolean {
  if (requestTxn !== undefined) return hasRange(requestTxn);
  return ((requestRange ?? requestDeleteRange)?.rangeEnd.length ?? 0) > 0;
}
