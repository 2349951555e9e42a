/** A run's violations by rule, including errors without a fault. Only the first few of each rule are kept in full. */
const DETAILS_PER_RULE_MAX = 5;

export class Findings {
  readonly #counts = new Map<string, number>();
  readonly #details: string[] = [];

  get total(): number {
    return [...this.#counts.values()].reduce((sum, count) => sum + count, 0);
  }

  get details(): readonly string[] {
    return this.#details;
  }

  /** The number of violations of each rule. */
  get counts(): ReadonlyMap<string, number> {
    return this.#counts;
  }

  /** Records a violation of `rule` if `condition` is false. `detail` is only called in that case. */
  hold(condition: boolean, rule: string, detail: () => string): boolean {
    if (condition) return true;
    const count = (this.#counts.get(rule) ?? 0) + 1;
    this.#counts.set(rule, count);
    if (count <= DETAILS_PER_RULE_MAX) this.#details.push(`${rule}: ${detail()}`);
    return false;
  }
}
