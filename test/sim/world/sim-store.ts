/** One process's access to the run's object store. Calls have latency, and some fail before or after taking effect. */
import { ObjectMissing, type ObjectStore, type StoredObject } from '#adapters/backup/object-store.ts';
import type { Random } from '#core/base/random.ts';
import type { Clock } from '#core/ports/clock.ts';

const LATENCY_MS = 10;
const SLOW_MS = 800;
const SLOW_EVERY = 150;
const FAILS_EVERY = 100;

export class SimStore implements ObjectStore {
  readonly #objects: Map<string, Uint8Array>;
  readonly #clock: Clock;
  readonly #random: Random;

  /** A call of a dead process never ends, because its clock's timers do not fire. */
  constructor(objects: Map<string, Uint8Array>, clock: Clock, random: Random) {
    this.#objects = objects;
    this.#clock = clock;
    this.#random = random;
  }

  async create(name: string, chunks: AsyncIterable<Uint8Array>): Promise<boolean> {
    const all: Uint8Array[] = [];
    for await (const chunk of chunks) all.push(chunk);
    await this.#travel();
    const isNew = !this.#objects.has(name);
    if (isNew) this.#objects.set(name, Buffer.concat(all));
    await this.#travel();
    return isNew;
  }

  async *read(name: string): AsyncGenerator<Uint8Array> {
    await this.#travel();
    const object = this.#objects.get(name);
    if (object === undefined) throw new ObjectMissing(name);
    yield object;
  }

  async *list(): AsyncGenerator<StoredObject> {
    await this.#travel();
    const listed = [...this.#objects].map(([name, { length }]) => ({ name, bytes: length }));
    await this.#travel();
    yield* listed;
  }

  async remove(name: string): Promise<void> {
    await this.#travel();
    this.#objects.delete(name);
  }

  close(): Promise<void> {
    return Promise.resolve();
  }

  async #travel(): Promise<void> {
    const random = this.#random;
    const delayMs = random.fraction() * (random.below(SLOW_EVERY) === 0 ? SLOW_MS : LATENCY_MS);
    await new Promise<void>((resolve) => void this.#clock.after(delayMs, resolve));
    if (random.below(FAILS_EVERY) === 0) throw new Error('the connection to the store broke');
  }
}
