/**
 * Linearizability checker for one register: searches for a sequential order in which each operation takes effect
 * between its call and its response, with the results that clients saw. It uses only the history, not revisions or the
 * log. Like Porcupine, it uses Wing and Gong's search with Lowe's cache of visited states.
 */

export type RegisterOperation = {
  readonly callMs: number;
  /** Infinity if the outcome is unknown: the operation may take effect at any later time, or never. */
  readonly returnMs: number;
} & (
  | { readonly kind: 'write'; readonly value: string | undefined }
  | { readonly kind: 'read'; readonly value: string | undefined }
  /** Compare-and-swap: writes if the value is `from`. `done` is the outcome, or undefined if unknown. */
  | {
      readonly kind: 'swap';
      readonly from: string | undefined;
      readonly to: string | undefined;
      readonly done: boolean | undefined;
      /** The value that a failed swap found, if the response included it. */
      readonly found?: { readonly value: string | undefined };
    }
);

/** The operations are on one initially empty register, and their times come from one clock. */
export function isLinearizable(operations: readonly RegisterOperation[]): boolean {
  const completed = operations.filter(({ returnMs }) => returnMs < Infinity).toSorted(byCall);
  const open = operations.filter((operation) => operation.returnMs === Infinity && matters(operation, operations));
  return new Search(completed, open.toSorted(byCall)).run();
}

/**
 * Whether an operation without a response could have been observed. If not, the search assumes that it had no effect.
 */
function matters(operation: RegisterOperation, operations: readonly RegisterOperation[]): boolean {
  if (operation.kind === 'read') return false;
  const written = operation.kind === 'write' ? operation.value : operation.to;
  return operations.some((other) => {
    if (other === operation || other.returnMs <= operation.callMs) return false;
    // A failed swap that does not report the value it found could have observed any write.
    return other.kind === 'swap'
      ? other.from === written || (other.done === false && (other.found === undefined || other.found.value === written))
      : other.kind === 'read' && other.value === written;
  });
}

function byCall(a: RegisterOperation, b: RegisterOperation): number {
  return a.callMs - b.callMs;
}

/** An operation that may come next, and what the register holds after it. */
interface Move {
  readonly done: Uint8Array;
  readonly at: number;
  readonly value: string | undefined;
}

/** A node of the search: the moves that remain to be tried from it, and the current one. */
interface SearchNode {
  readonly first: number;
  readonly moves: Move[];
  move: Move | undefined;
}

class Search {
  /** Sorted by call time, as are the operations with an unknown outcome. */
  readonly #completed: readonly RegisterOperation[];
  readonly #open: readonly RegisterOperation[];
  readonly #completedDone: Uint8Array;
  readonly #openDone: Uint8Array;
  readonly #seen = new Set<string>();

  constructor(completed: readonly RegisterOperation[], open: readonly RegisterOperation[]) {
    this.#completed = completed;
    this.#open = open;
    this.#completedDone = new Uint8Array(completed.length);
    this.#openDone = new Uint8Array(open.length);
  }

  /** Depth-first search with an explicit stack, because a long history would overflow the call stack. */
  run(): boolean {
    const start = this.#reach(0, undefined);
    if (start === 'end') return true;
    const path: SearchNode[] = start === undefined ? [] : [start];
    for (;;) {
      const node = path.at(-1);
      if (node === undefined) return false;
      if (node.move !== undefined) node.move.done[node.move.at] = 0;
      node.move = node.moves.pop();
      if (node.move === undefined) {
        path.pop();
        continue;
      }
      node.move.done[node.move.at] = 1;
      const next = this.#reach(node.first, node.move.value);
      if (next === 'end') return true;
      if (next !== undefined) path.push(next);
    }
  }

  /**
   * Returns the node in which the register holds `value`, or undefined if it was already visited. All completed
   * operations before `from` are linearized.
   */
  #reach(from: number, value: string | undefined): SearchNode | 'end' | undefined {
    let first = from;
    while (this.#completedDone[first] === 1) first++;
    if (first === this.#completed.length) return 'end';
    /** No operation that is called after another one has returned can come before it. */
    let callsUntilMs = Infinity;
    let end = first;
    for (; end < this.#completed.length; end++) {
      const { callMs, returnMs } = this.#completed[end] as RegisterOperation;
      if (callMs > callsUntilMs) break;
      if (this.#completedDone[end] === 0) callsUntilMs = Math.min(callsUntilMs, returnMs);
    }
    const name = `${first} ${this.#completedDone.subarray(first, end).join('')} ${this.#openDone.join('')} ${value}`;
    if (this.#seen.has(name)) return undefined;
    this.#seen.add(name);
    const moves: Move[] = [];
    collect(this.#open, this.#openDone, 0, callsUntilMs, value, moves);
    collect(this.#completed, this.#completedDone, first, callsUntilMs, value, moves);
    return { first, moves, move: undefined };
  }
}

/** Appends the possible next moves, with the most likely (the earliest call) last. */
function collect(
  operations: readonly RegisterOperation[],
  done: Uint8Array,
  from: number,
  callsUntilMs: number,
  value: string | undefined,
  moves: Move[],
): void {
  const begin = moves.length;
  for (let at = from; at < operations.length; at++) {
    const operation = operations[at] as RegisterOperation;
    if (operation.callMs > callsUntilMs) break;
    if (done[at] === 1) continue;
    const after = outcome(operation, value);
    if (after !== undefined) moves.push({ done, at, value: after.value });
  }
  moves.push(...moves.splice(begin).toReversed());
}

/** What the register holds after the operation; undefined where the operation cannot happen now. */
function outcome(operation: RegisterOperation, value: string | undefined): { value: string | undefined } | undefined {
  switch (operation.kind) {
    case 'write':
      return { value: operation.value };
    case 'read':
      return operation.value === value ? { value } : undefined;
    case 'swap': {
      const holds = operation.from === value;
      if (operation.done !== undefined && operation.done !== holds) return undefined;
      if (!holds && operation.found !== undefined && operation.found.value !== value) return undefined;
      return { value: holds ? operation.to : value };
    }
  }
}
