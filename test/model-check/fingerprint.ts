/** Hashes an object graph to 53 bits. Every field counts unless it is listed here, so a new field cannot be missed. */

const IGNORED: ReadonlySet<string> = new Set([
  // Constant, or reached by another path.
  'scope',
  'limits',
  'logger',
  '$random',
  '$log',
  '$raft',
  // Timeouts are actions, and check-quorum is off, so no decision reads these.
  'electionElapsed',
  'heartbeatElapsed',
  'randomizedElectionTicks',
  // Only the order of the pending writes matters.
  'sequence',
  '$sequence',
  // No scope fills these windows.
  'inflights',
  '$unsynced',
]);

let low = 0;
let high = 0;

/** `alsoIgnored` names a field that has no meaning in this value. */
export function fingerprint(value: unknown, alsoIgnored = ''): number {
  low = 1;
  high = 2;
  add(value, alsoIgnored);
  return (high >>> 11) * 2 ** 32 + (low >>> 0);
}

function mix(word: number): void {
  low = Math.imul(low ^ word, 0x9e3779b1) + 1;
  low ^= low >>> 15;
  high = Math.imul(high + low + word, 0x85ebca6b);
  high ^= high >>> 13;
}

/** Negative words are tags, which keep the encoding unambiguous. */
function add(value: unknown, alsoIgnored: string): void {
  if (typeof value === 'number') return mix(value === Infinity ? -1 : value);
  if (typeof value === 'boolean') return mix(value ? -2 : -3);
  if (typeof value === 'bigint') return mix(Number(value));
  if (value === undefined || typeof value === 'function') return mix(-4);
  mix(-5);
  if (typeof value === 'string') for (let at = 0; at < value.length; at++) mix(value.charCodeAt(at));
  else if (Array.isArray(value)) for (let at = 0; at < value.length; at++) add(value[at], alsoIgnored);
  else if (value instanceof Uint8Array) for (let at = 0; at < value.length; at++) mix(value[at] as number);
  else if (value instanceof Map || value instanceof Set) for (const item of value) add(item, alsoIgnored);
  else {
    const fields = value as Record<string, unknown>;
    for (const key in fields) if (key !== alsoIgnored && !IGNORED.has(key)) add(fields[key], alsoIgnored);
  }
  mix(-6);
}

/** Numbers values from 0. Values with the same fingerprint get the same number. */
export class Numbering<T> {
  readonly #ids = new Map<number, number>();
  readonly #values: T[] = [];

  get size(): number {
    return this.#values.length;
  }

  at(id: number): T {
    return this.#values[id] as T;
  }

  idOf(value: T): number {
    return this.idFor(fingerprint(value), () => value);
  }

  idFor(key: number, create: () => T): number {
    let id = this.#ids.get(key);
    if (id === undefined) {
      id = this.#values.push(create()) - 1;
      this.#ids.set(key, id);
    }
    return id;
  }
}
