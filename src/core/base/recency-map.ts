/**
 * A bounded map in the order of last use, with constant cost for each operation.
 *
 * A plain Map does not give that. V8 keeps a deleted entry in its hash chain until the table is rebuilt, so moving one
 * key to the end repeatedly, or finding the first key after deletions, costs time in proportion to the map's size.
 */
interface Link<K, V> {
  readonly key: K;
  value: V;
  older: Link<K, V> | undefined;
  newer: Link<K, V> | undefined;
}

export class RecencyMap<K, V> {
  readonly #sizeMax: number;
  readonly #links = new Map<K, Link<K, V>>();
  #oldest: Link<K, V> | undefined;
  #newest: Link<K, V> | undefined;

  constructor(sizeMax: number) {
    this.#sizeMax = sizeMax;
  }

  get size(): number {
    return this.#links.size;
  }

  /** Returns the key's value, and makes its entry the newest. */
  use(key: K): V | undefined {
    const link = this.#links.get(key);
    if (link === undefined) return undefined;
    this.#unlink(link);
    this.#append(link);
    return link.value;
  }

  /** Makes the entry the newest. Above the size limit, evicts the oldest. */
  set(key: K, value: V): void {
    const known = this.#links.get(key);
    const link = known ?? { key, value, older: undefined, newer: undefined };
    if (known === undefined) this.#links.set(key, link);
    else this.#unlink(known);
    link.value = value;
    this.#append(link);
    if (this.size > this.#sizeMax && this.#oldest !== undefined) this.delete(this.#oldest.key);
  }

  delete(key: K): void {
    const link = this.#links.get(key);
    if (link === undefined) return;
    this.#links.delete(key);
    this.#unlink(link);
  }

  clear(): void {
    this.#links.clear();
    this.#oldest = undefined;
    this.#newest = undefined;
  }

  /** Oldest first. The caller may delete the current entry, and make no other change. */
  *[Symbol.iterator](): Generator<[K, V]> {
    for (let link = this.#oldest; link !== undefined; link = link.newer) yield [link.key, link.value];
  }

  #unlink({ older, newer }: Link<K, V>): void {
    if (older === undefined) this.#oldest = newer;
    else older.newer = newer;
    if (newer === undefined) this.#newest = older;
    else newer.older = older;
  }

  #append(link: Link<K, V>): void {
    link.older = this.#newest;
    link.newer = undefined;
    if (this.#newest === undefined) this.#oldest = link;
    else this.#newest.newer = link;
    this.#newest = link;
  }
}
