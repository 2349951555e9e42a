/**
 * The oracle of the accident rounds. Every write puts a new key, so a state is a set of keys. The ledger knows nothing of
 * histories or their order: it knows what each generation restores, and which keys the operator has chosen to give up.
 */
export type Keys = ReadonlySet<string>;

export const KEY_PREFIX = 'written/';

export function keyOf(number: number): string {
  return `${KEY_PREFIX}${String(number).padStart(6, '0')}`;
}

/** Finds the keys in a bbolt file, or in any other bytes. */
export function keysIn(bytes: Buffer): Keys {
  return new Set(bytes.toString('latin1').match(new RegExp(`${KEY_PREFIX}\\d{6}`, 'g')));
}

export class Violation extends Error {
  override readonly name = 'Violation';
}

export function ensure(condition: boolean, problem: string): asserts condition {
  if (!condition) throw new Violation(problem);
}

export function ensureHas(what: string, found: Keys, wanted: Keys): void {
  const missing = [...wanted.difference(found)].sort();
  ensure(missing.length === 0, `${what} lacks ${missing.length} of ${wanted.size} keys, such as ${missing[0]}`);
}

export function unionOf(states: Iterable<Keys>): Keys {
  return new Set([...states].flatMap((keys) => [...keys]));
}

export class Ledger {
  /** The last state of each generation. */
  #states: ReadonlyMap<string, Keys> = new Map();
  #givenUp: Keys = new Set();
  /** The operator chose a state while nothing could relate it to the backup. Readers may take it, or ask. */
  isUnordered = false;

  /** The keys that every successful reader must have. */
  get wanted(): Keys {
    return unionOf(this.#states.values()).difference(this.#givenUp);
  }

  /** Only then may a reader refuse a backup that is reachable and intact. */
  get mayRefuse(): boolean {
    return this.isUnordered || this.isAmbiguous;
  }

  get isAmbiguous(): boolean {
    const { wanted } = this;
    return wanted.size > 0 && !this.holds(wanted);
  }

  /** Whether one generation has all of these keys. */
  holds(keys: Keys): boolean {
    return this.#states.values().some((state) => state.isSupersetOf(keys));
  }

  hasGivenUpAnyOf(keys: Keys): boolean {
    return !this.#givenUp.isDisjointFrom(keys);
  }

  /** Takes the destination's present content, which must still have every wanted key. */
  observe(states: ReadonlyMap<string, Keys>): void {
    ensureHas('the destination, which had them all,', unionOf(states.values()), this.wanted);
    this.#states = states;
  }

  /** The operator has chosen this state over all that the destination holds now. */
  choose(state: Keys): void {
    this.#givenUp = this.#givenUp.union(this.wanted).difference(state);
  }

  /** The operator has chosen this generation's last state. */
  keep(generation: string): void {
    const state = this.#states.get(generation);
    ensure(state !== undefined, `a message names ${generation}, which \`backups\` does not list`);
    this.choose(state);
    this.isUnordered = false;
  }

  /** The destination was destroyed. */
  forget(): void {
    this.#states = new Map();
    this.isUnordered = false;
  }
}
