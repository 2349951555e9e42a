/**
 * Decides how much of a large write's response is built. This is local to a member: the write's checks and changes are
 * the same whether or not its response is kept.
 */
import { Code, EtcdError } from '../base/etcd-error.ts';
import type { ValueVisitor } from '../mvcc/backend.ts';

/** The memory for one response. */
export interface ResponseMemory {
  /** Whether the response may take this much in all. It is not asked again after a refusal. */
  tryGrow(bytes: number): boolean;
}

/** For a write whose client does not wait at this member. */
export const NO_RESPONSE: ResponseMemory = { tryGrow: () => false };
export const ANY_RESPONSE: ResponseMemory = { tryGrow: () => true };

/** The memory is asked once per this much growth, because it may have to ask the kernel. */
const STEP_BYTES = 256 * 1024;

/** Clients and HTTP proxies retry ResourceExhausted, which would apply the write twice. */
export class ResponseDropped extends EtcdError {
  constructor(revision: number) {
    super(
      Code.FailedPrecondition,
      `etcdserver: the write was applied at revision ${revision}, but its response does not fit into the member's ` +
        'memory: do not repeat the write; read the earlier revision in pages, or raise the memory limit',
    );
  }
}

/** Counts a response while it is built. Once the memory has refused it, it stays dropped. */
export class ResponseBudget {
  readonly #memory: ResponseMemory;
  #isKept: boolean;
  #bytes = 0;
  #grantedBytes = 0;

  constructor(memory: ResponseMemory) {
    this.#memory = memory;
    this.#isKept = memory.tryGrow(0);
  }

  get isKept(): boolean {
    return this.#isKept;
  }

  /** Counts a part of the response, and returns isKept. */
  add(bytes: number): boolean {
    this.#bytes += bytes;
    return this.borrow(0);
  }

  /** As add(), for memory that the current operation frees at its end. */
  borrow(bytes: number): boolean {
    if (this.#isKept && this.#bytes + bytes > this.#grantedBytes + STEP_BYTES) {
      this.#grantedBytes = this.#bytes + bytes;
      this.#isKept = this.#memory.tryGrow(this.#grantedBytes);
    }
    return this.#isKept;
  }

  /** Counts KeyValues, and passes them on while the response is kept. */
  counting(visitor: ValueVisitor): ValueVisitor {
    return {
      take: (bytes, start, end) => {
        if (this.add(end - start)) visitor.take(bytes, start, end);
      },
    };
  }
}
