/** The states of a search in the order of their discovery, with a hash table over them. States are compared exactly. */

/** A row holds the cluster state, the remaining budgets, the parent row and the action that led here. */
export class Visited {
  size = 0;
  readonly #stateWidth: number;
  readonly #rowWidth: number;
  #rows: Int32Array;
  /** Row numbers plus 1, with linear probing. At most half full. */
  #table = new Int32Array(2048);

  constructor(stateWidth: number, budgets: number) {
    this.#stateWidth = stateWidth;
    this.#rowWidth = stateWidth + budgets + 2;
    this.#rows = new Int32Array((this.#table.length / 2) * this.#rowWidth);
  }

  /** Skips a state that was reached before with at least these budgets, because nothing new can follow from it. */
  add(state: Int32Array, budgets: Int32Array, parent: number, action: number): void {
    const table = this.#table;
    const mask = table.length - 1;
    let slot = this.#hash(state, 0) & mask;
    for (; table[slot] !== 0; slot = (slot + 1) & mask)
      if (this.#covers((table[slot] as number) - 1, state, budgets)) return;
    const start = this.size * this.#rowWidth;
    this.#rows.set(state, start);
    this.#rows.set(budgets, start + state.length);
    this.#rows[start + this.#rowWidth - 2] = parent;
    this.#rows[start + this.#rowWidth - 1] = action;
    table[slot] = ++this.size;
    if (2 * this.size === table.length) this.#grow();
  }

  load(row: number, state: Int32Array, budgets: Int32Array): void {
    const rows = this.#rows;
    let from = row * this.#rowWidth;
    for (let at = 0; at < state.length; at++) state[at] = rows[from++] as number;
    for (let at = 0; at < budgets.length; at++) budgets[at] = rows[from++] as number;
  }

  /** The actions that lead from the first state to this one. */
  pathTo(row: number): number[] {
    const end = (row + 1) * this.#rowWidth;
    return row === 0 ? [] : [...this.pathTo(this.#rows[end - 2] as number), this.#rows[end - 1] as number];
  }

  #covers(row: number, state: Int32Array, budgets: Int32Array): boolean {
    const rows = this.#rows;
    let from = row * this.#rowWidth;
    for (let at = 0; at < state.length; at++) if (rows[from++] !== state[at]) return false;
    for (let at = 0; at < budgets.length; at++) if ((rows[from++] as number) < (budgets[at] as number)) return false;
    return true;
  }

  #hash(words: Int32Array, start: number): number {
    let hash = 0;
    for (let at = start; at < start + this.#stateWidth; at++) {
      hash = Math.imul(hash ^ (words[at] as number), 0x9e3779b1);
      hash ^= hash >>> 15;
    }
    return hash;
  }

  #grow(): void {
    const rows = new Int32Array(2 * this.#rows.length);
    const table = new Int32Array(2 * this.#table.length);
    const mask = table.length - 1;
    rows.set(this.#rows);
    for (let row = 0; row < this.size; row++) {
      let slot = this.#hash(rows, row * this.#rowWidth) & mask;
      while (table[slot] !== 0) slot = (slot + 1) & mask;
      table[slot] = row + 1;
    }
    this.#rows = rows;
    this.#table = table;
  }
}
