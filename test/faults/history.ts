/** The clients' requests and responses, with their times. The checks compare them with the store's history. */
import type { KeyValue } from '../support/api-messages.ts';
import { text } from '../support/values.ts';
import { nameOf } from './padding.ts';

/** A key with its value, as text. */
export interface Entry {
  readonly key: string;
  readonly value: string;
  readonly create: number;
  readonly mod: number;
  readonly version: number;
  readonly lease: bigint;
}

export function entryOf(kv: KeyValue): Entry {
  return {
    key: text(kv.key),
    value: nameOf(kv.value),
    create: Number(kv.create_revision),
    mod: Number(kv.mod_revision),
    version: Number(kv.version),
    lease: kv.lease,
  };
}

/** Every put has a unique value. */
export type Change =
  | { readonly kind: 'put'; readonly key: string; readonly value: string; readonly lease?: bigint }
  | { readonly kind: 'delete'; readonly key: string };

/** The compare of a transaction. 0 stands for a missing key. */
export interface Guard {
  readonly key: string;
  readonly target: 'mod' | 'create';
  readonly equals: number;
}

export interface RangeQuery {
  readonly key: string;
  /** The exclusive range end. Undefined for a single key. */
  readonly end?: string;
  readonly limit?: number;
  readonly revision?: number;
  readonly serializable?: boolean;
}

export type Request =
  | { readonly kind: 'change'; readonly change: Change }
  /** Applies the change if the guard holds, and otherwise reads the change's key. */
  | { readonly kind: 'guarded'; readonly guard: Guard; readonly change: Change }
  | ({ readonly kind: 'range' } & RangeQuery)
  /** May delete any key that is attached to the lease. */
  | { readonly kind: 'revoke'; readonly lease: bigint };

export interface OperationResult {
  /** The revision in the response header. */
  readonly revision: number;
  /** Set for a guarded change. */
  readonly succeeded?: boolean;
  /** Set for a deletion. */
  readonly deleted?: number;
  /** Set for a range, and for a guarded change that failed. */
  readonly entries?: readonly Entry[];
  readonly count?: number;
  readonly more?: boolean;
}

/** Times are those of this process's monotonic clock. */
export interface Operation {
  readonly client: string;
  readonly member: string;
  readonly request: Request;
  readonly callMs: number;
  /** Infinity until the response arrives. */
  returnMs: number;
  result: OperationResult | undefined;
  /** The server rejected the request, so it had no effect. */
  refused: boolean;
  error: string | undefined;
}

/** A compaction request. */
export interface Compaction {
  readonly revision: number;
  readonly callMs: number;
  /** Infinity without a response: the outcome is unknown. */
  returnMs: number;
}

/** A lease as its holder sees it. */
export interface LeaseRecord {
  readonly id: bigint;
  readonly ttlMs: number;
  readonly keys: Set<string>;
  /** When the grant or the last acknowledged renewal was sent. The lease lasts at least one TTL from then. */
  protectedFromMs: number;
  /** Each renewal that was granted. */
  readonly renewals: { readonly callMs: number; readonly returnMs: number; readonly member: string }[];
  /** When the revocation was sent, or Infinity if it never was. */
  revokedMs: number;
}

/** An interval in which a client certainly held a lock. */
export interface Holding {
  readonly lock: string;
  readonly holder: string;
  /** Grows from holder to holder. */
  readonly token: number;
  readonly fromMs: number;
  untilMs: number;
}

export interface WatchedEvent {
  readonly type: 'PUT' | 'DELETE';
  readonly entry: Entry;
  readonly prev: Entry | undefined;
}

/** Everything that a watch received, across reconnects. */
export interface WatchRecord {
  readonly name: string;
  readonly key: string;
  readonly end: string;
  readonly prevKv: boolean;
  readonly fromRevision: number;
  readonly deliveries: Delivery[];
}

export type Delivery =
  | {
      readonly kind: 'events';
      readonly events: readonly WatchedEvent[];
      readonly revision: number;
      readonly member: string;
    }
  | { readonly kind: 'progress'; readonly revision: number; readonly member: string }
  /** The watch resumed on a new connection at this revision. */
  | { readonly kind: 'resumed'; readonly revision: number; readonly member: string };

export class History {
  readonly operations: Operation[] = [];
  readonly leases: LeaseRecord[] = [];
  readonly holdings: Holding[] = [];
  readonly compactions: Compaction[] = [];
  readonly watches: WatchRecord[] = [];
  /** When a client first observed each new highest revision. */
  readonly seen: { readonly atMs: number; readonly revision: number }[] = [];
  #values = 0;
  readonly #suffix: () => string;

  /** `suffix`: see padding.ts. */
  constructor(suffix: () => string = () => '') {
    this.#suffix = suffix;
  }

  /** A value that no client has written yet. */
  newValue(): string {
    return `v${++this.#values}${this.#suffix()}`;
  }

  begin(client: string, member: string, request: Request): Operation {
    const operation: Operation = {
      client,
      member,
      request,
      callMs: performance.now(),
      returnMs: Infinity,
      result: undefined,
      refused: false,
      error: undefined,
    };
    this.operations.push(operation);
    return operation;
  }

  end(operation: Operation, result: OperationResult): void {
    operation.returnMs = performance.now();
    operation.result = result;
    this.saw(result.revision);
  }

  saw(revision: number): void {
    if (revision > (this.seen.at(-1)?.revision ?? 0)) this.seen.push({ atMs: performance.now(), revision });
  }

  /** When a client first observed the revision; Infinity if none did. */
  knownMs(revision: number): number {
    return this.seen.find((seen) => seen.revision >= revision)?.atMs ?? Infinity;
  }
}
