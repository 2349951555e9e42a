import { setTimeout as sleep } from 'node:timers/promises';
import { ObjectMissing, type ObjectStore, type StoredObject } from '#adapters/backup/object-store.ts';
import { SeededRandom } from '#core/base/random.ts';

/** A store that is sometimes slow, fails before or after an operation takes effect, and can be unreachable. */
export class MemoryStore implements ObjectStore {
  isAway = false;
  /** The store's capacity. */
  bytesMax = Infinity;
  /** Creating an object whose name contains this fails. */
  refused: string | undefined;
  /** Listings omit the objects whose names contain this. */
  unlisted: string | undefined;
  readonly objects = new Map<string, Uint8Array>();
  readonly #random: SeededRandom;
  #isFaulty = true;

  constructor(random: SeededRandom) {
    this.#random = random;
  }

  /** A store without faults. */
  static reliable(): MemoryStore {
    const store = new MemoryStore(new SeededRandom(1));
    store.heal();
    return store;
  }

  get size(): number {
    return this.objects.size;
  }

  get bytes(): number {
    return [...this.objects.values()].reduce((sum, { length }) => sum + length, 0);
  }

  /** Deletes objects as a careless operator would. */
  removeAll(part: string): void {
    for (const name of this.objects.keys()) if (name.includes(part)) this.objects.delete(name);
  }

  heal(): void {
    this.#isFaulty = false;
    this.isAway = false;
  }

  /** Suspends the faults, so that a test can inspect the store. */
  async whileWhole<T>(run: () => Promise<T>): Promise<T> {
    const [isFaulty, isAway] = [this.#isFaulty, this.isAway];
    this.heal();
    try {
      return await run();
    } finally {
      this.#isFaulty = isFaulty;
      this.isAway = isAway;
    }
  }

  async create(name: string, chunks: AsyncIterable<Uint8Array>): Promise<boolean> {
    await this.#maybeFail();
    const all: Uint8Array[] = [];
    for await (const chunk of chunks) all.push(chunk);
    await this.#maybeFail();
    if (this.refused !== undefined && name.includes(this.refused)) throw new Error('refused');
    const isNew = !this.objects.has(name);
    const addedBytes = all.reduce((sum, { length }) => sum + length, 0);
    if (isNew && this.bytes + addedBytes > this.bytesMax) throw new Error('ENOSPC: no space left on device, write');
    if (isNew) this.objects.set(name, Buffer.concat(all));
    await this.#maybeFail();
    return isNew;
  }

  async *read(name: string): AsyncGenerator<Uint8Array> {
    await this.#maybeFail();
    const object = this.objects.get(name);
    if (object === undefined) throw new ObjectMissing(name);
    const middle = Math.floor(object.length / 2);
    yield object.subarray(0, middle);
    await this.#maybeFail();
    yield object.subarray(middle);
  }

  async *list(prefix: string): AsyncGenerator<StoredObject> {
    await this.#maybeFail();
    for (const name of [...this.objects.keys()].sort()) {
      if (this.unlisted !== undefined && name.includes(this.unlisted)) continue;
      const object = this.objects.get(name);
      if (object !== undefined && name.startsWith(prefix)) yield { name, bytes: object.length };
    }
  }

  async remove(name: string): Promise<void> {
    await this.#maybeFail();
    this.objects.delete(name);
    await this.#maybeFail();
  }

  close(): Promise<void> {
    return Promise.resolve();
  }

  async #maybeFail(): Promise<void> {
    if (this.isAway) throw new Error('away');
    if (!this.#isFaulty) return;
    if (this.#random.below(10) === 0) await sleep(this.#random.below(30));
    if (this.#random.below(25) === 0) throw new Error('the response was lost');
  }
}
