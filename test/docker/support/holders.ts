/** The leadership terms that the contenders believed they held, on one clock. */

export interface Term {
  readonly holder: string;
  readonly fromMs: number;
  /** Undefined while the term lasts. */
  readonly untilMs: number | undefined;
}

interface Current {
  readonly term: number;
  /** The holder's own deadline. Its term ends then, even if it has not checked the clock yet. */
  untilMs: number;
}

export class Holders {
  readonly terms: Term[] = [];
  /** Overlapping terms. Empty if there are none. */
  readonly violations: string[] = [];
  readonly #current = new Map<string, Current>();
  readonly #nowMs: () => number;

  constructor(nowMs: () => number = () => performance.now()) {
    this.#nowMs = nowMs;
  }

  /** Starts or extends the holder's term until `untilMs`. */
  holds(holder: string, untilMs: number): void {
    const nowMs = this.#nowMs();
    const current = this.#current.get(holder);
    if (current !== undefined && nowMs < current.untilMs) {
      current.untilMs = untilMs;
      return;
    }
    this.released(holder);
    for (const [other, { untilMs: otherUntilMs }] of this.#current) {
      if (nowMs < otherUntilMs) this.violations.push(`${holder} holds while ${other} does`);
    }
    this.#current.set(holder, { term: this.terms.length, untilMs });
    this.terms.push({ holder, fromMs: nowMs, untilMs: undefined });
  }

  /** Does nothing unless `holder` has a current term. */
  released(holder: string): void {
    const current = this.#current.get(holder);
    if (current === undefined) return;
    this.#current.delete(holder);
    const term = this.terms[current.term] as Term;
    this.terms[current.term] = { ...term, untilMs: Math.min(this.#nowMs(), current.untilMs) };
  }

  /** Undefined unless there is exactly one holder. */
  get holder(): string | undefined {
    const nowMs = this.#nowMs();
    const [one, ...more] = [...this.#current].filter(([, { untilMs }]) => nowMs < untilMs);
    return more.length === 0 ? one?.[0] : undefined;
  }
}
