/**
 * Checks `copy` against a model, with interruptions, lost responses, compactions, expiring leases and other clients.
 * The model says when a refusal is due, so a needless one fails too.
 */
import { expect, test } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import type { KeyValue } from '#core/gen/mvccpb.ts';
import { compareCopy, copyPrefix } from '#tools/copy/copy.ts';
import type { CopyRequest } from '#tools/copy/request.ts';
import { MemoryCluster } from '../../support/memory-cluster.ts';
import { campaignSeed, sampleSize } from '../../support/test-length.ts';
import { text } from '../../support/values.ts';

const FROM = '/a/';
const MARKER = 'quorate-copy-incomplete';
const NAMES = ['', 'a', 'a/b', 'pods/x/y', 'quorate', 'quorate-copy-incomplete2', 'z', 'é'];
const LEASES = [1n, 2n, -3n];

class Round {
  readonly #random: SeededRandom;
  readonly #source = new MemoryCluster();
  readonly #destination: MemoryCluster;
  readonly #mode: CopyRequest['mode'];
  readonly #to: string;
  /** Runs before each request of the command. */
  #disturb: () => void = () => {};
  #commits = 0;

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
    this.#mode = this.#oneIn(2) ? 'move' : 'clone';
    this.#destination = this.#oneIn(3) ? this.#source : new MemoryCluster();
    this.#to = this.#destination === this.#source || this.#oneIn(2) ? '/longer/b/' : FROM;
    this.#destination.txnOpsMax = this.#pick([2, 5, 128]);
    for (const id of LEASES) this.#source.leases.set(id, 60);
    const bulk = Array.from({ length: this.#oneIn(40) ? 140 : 0 }, (_, i) => `bulk/${i}`);
    for (const name of [...NAMES.filter(() => this.#oneIn(2)), ...bulk]) {
      const value = this.#pick(['', 'x', 'y', 'k8s:enc:aescbc:v1:k:x']);
      this.#source.put(FROM + name, value, this.#oneIn(3) ? this.#pick(LEASES) : 0n);
    }
    this.#source.put(`${FROM}always`, 'x');
    for (const key of ['/a', '/a0', '/longer/b', '/longer/b0']) this.#source.put(key, 'source');
    for (const key of ['/a', '/a0', '/longer/b', '/longer/b0']) this.#destination.put(key, 'neighbour');
    // Far ahead, because the source's other tenants keep writing.
    this.#destination.revision += 100_000;
  }

  /** Resolves to the kind of round. */
  check(): Promise<string> {
    if (this.#oneIn(3)) return this.#interruptions();
    return this.#pick([() => this.#obstacle(), () => this.#writer(), () => this.#intruder()])();
  }

  async #obstacle(): Promise<string> {
    const [source, destination, isMove] = [this.#source, this.#destination, this.#mode === 'move'];
    const obstacles: Record<string, () => boolean> = {
      'is not empty': () => destination.put(this.#to + this.#pick(NAMES), 'other') > 0,
      'is itself an incomplete copy': () => source.put(FROM + MARKER, '') > 0,
      'would silently get nothing': () => {
        source.revision = destination.revision + this.#random.below(2);
        return isMove && source.revision > destination.revision;
      },
      'binds the value to its key': () => {
        source.put(`${FROM}secrets/s`, this.#pick(['k8s:enc:aesgcm:v1:k:x', 'k8s:enc:kms:v2:p:x']));
        return this.#to !== FROM;
      },
      'has another lease with the ID': () => {
        source.put(`${FROM}leased`, 'x', 1n);
        destination.leases.set(1n, 60);
        destination.put('/other', 'x', 1n);
        return isMove && source !== destination;
      },
    };
    const [reason, create] = this.#pick(Object.entries(obstacles));
    if (!create()) {
      await this.#expectSuccess(this.#under(source, FROM));
      return `not: ${reason}`;
    }
    const before = [destination.revision, destination.leases.size];
    await expect(this.#copy()).rejects.toThrow(new RegExp(`${reason}.*Nothing was written`));
    expect([destination.revision, destination.leases.size]).toEqual(before);
    return reason;
  }

  /** Whatever the source's other tenants and its leases do, a repeated copy finishes. */
  async #interruptions(): Promise<string> {
    const state = this.#under(this.#source, FROM);
    let isFailing = true;
    this.#disturb = () => {
      if (this.#oneIn(4)) this.#source.put('/a0', 'source');
      if (this.#mode === 'move' && this.#oneIn(4)) this.#source.compactRevision = this.#source.revision;
      if (isFailing && this.#oneIn(12)) throw new Error('injected');
    };
    for (let run = 0; run < 3; run++) {
      const error = await this.#copy().then(() => undefined, String);
      const left = this.#under(this.#destination, this.#to);
      if (error !== undefined) expect(error).toContain('injected');
      // Without the marker, the copy is either absent or complete.
      if (!left.has(MARKER) && left.size > 0) return (this.#expectCopy(state), 'completed at once');
      expect(error).toBeDefined();
      if (!left.has(MARKER)) continue;
      expect(error).not.toContain('Nothing was written');
      await expect(compareCopy(this.#request(false))).rejects.toThrow('incomplete copy');
      if (this.#mode === 'clone') this.#source.put(`${FROM}always`, `later ${run}`);
      else if (this.#oneIn(2)) this.#source.expire(this.#pick(LEASES));
    }
    isFailing = false;
    await this.#expectSuccess(state);
    return 'continued';
  }

  /** A client changes the source once, after the first write and before the verification. */
  async #writer(): Promise<string> {
    const state = this.#under(this.#source, FROM);
    const change = this.#pick(['put', 'rewrite', 'delete', 'expire'] as const);
    this.#atFirstWrite(
      () => {
        if (change === 'put') this.#source.put(FROM + this.#pick(NAMES), 'later');
        if (change === 'rewrite') this.#source.put(`${FROM}always`, 'x');
        if (change === 'delete') this.#source.delete(`${FROM}always`);
        if (change === 'expire') this.#source.expire(1n);
      },
      change === 'delete' && this.#mode === 'move',
    );
    if (this.#mode === 'clone' || change === 'expire') await this.#expectSuccess(state);
    else await this.#expectIncomplete(/source has (?:changed|deleted)/);
    return `${this.#mode} beside ${change}`;
  }

  /** A client writes into the destination, or clears it. */
  async #intruder(): Promise<string> {
    const key = this.#to + this.#pick(['always', 'foreign']);
    if (this.#oneIn(2)) {
      this.#atFirstWrite(() => this.#destination.put(key, 'intruder'));
      await this.#expectIncomplete(/etcdctl del/);
      expect(this.#destination.value(key)).toEqual(Buffer.from('intruder'));
      return 'intruder';
    }
    this.#atFirstWrite(() => this.#destination.delete(this.#to + MARKER));
    await expect(this.#copy()).rejects.toThrow('another client');
    expect(this.#under(this.#destination, this.#to).size).toBe(0);
    return 'cleared';
  }

  /** `waitsForKey`: until a key is copied, because its deletion before that leaves an exact copy. */
  #atFirstWrite(action: () => void, waitsForKey = false): void {
    if (waitsForKey) this.#destination.txnOpsMax = 128;
    this.#disturb = () => {
      if (waitsForKey ? this.#destination.value(`${this.#to}always`) === undefined : this.#commits === 0) return;
      this.#disturb = () => {};
      action();
    };
  }

  async #expectIncomplete(reason: RegExp): Promise<void> {
    await expect(this.#copy()).rejects.toThrow(reason);
    expect(this.#under(this.#destination, this.#to).has(MARKER)).toBe(true);
  }

  async #expectSuccess(state: ReadonlyMap<string, KeyValue>): Promise<void> {
    await this.#copy();
    this.#expectCopy(state);
  }

  #expectCopy(state: ReadonlyMap<string, KeyValue>): void {
    const copies = this.#under(this.#destination, this.#to);
    const leases = new Map<bigint, bigint>();
    for (const [name, { value, lease }] of state) {
      const copy = copies.get(name);
      copies.delete(name);
      if (copy === undefined && lease !== 0n && !this.#source.leases.has(lease)) continue;
      expect(copy && text(copy.value), name).toBe(text(value));
      const id = copy?.lease ?? 0n;
      expect(id === lease, `the lease of ${name}`).toBe(lease === 0n || this.#mode === 'move');
      expect(this.#destination.leases.get(id)).toBe(lease === 0n ? undefined : 60);
      expect(leases.get(lease) ?? id).toBe(id);
      leases.set(lease, id);
    }
    expect(new Set(leases.values()).size).toBe(leases.size);
    expect([...copies.keys()]).toEqual([]);
  }

  #copy(): Promise<unknown> {
    return copyPrefix(this.#request(true));
  }

  #request(isDisturbed: boolean): CopyRequest {
    const [source, destination] = [this.#source, this.#destination];
    const call = async <T>(request: () => Promise<T>): Promise<T> => {
      if (isDisturbed) this.#disturb();
      return request();
    };
    const reader = (cluster: MemoryCluster): Omit<CopyRequest['source'], 'isLive'> => ({
      currentRevision: () => call(() => cluster.currentRevision()),
      read: (...request) => call(() => cluster.read(...request)),
      leaseTtl: (id) => call(() => cluster.leaseTtl(id)),
    });
    return {
      mode: this.#mode,
      prefix: utf8Encode(FROM),
      destinationPrefix: utf8Encode(this.#to),
      revision: undefined,
      keepAlive: (id) => expect(destination.leases.has(id)).toBe(true),
      source: { ...reader(source), isLive: true },
      destination: {
        ...reader(destination),
        leaseKeys: (id) => call(() => destination.leaseKeys(id)),
        grantLease: (id, ttl) => call(() => destination.grantLease(id, ttl)),
        commit: async (writes, fence) => {
          for (const { key, value, guard } of writes.filter((write) => text(write.key) !== this.#to + MARKER))
            expect([text(key).startsWith(this.#to), value !== undefined, guard], 'only creates').toEqual([
              true,
              true,
              0,
            ]);
          const isCommitted = await call(() => destination.commit(writes, fence));
          // The client repeats a txn whose response was lost.
          const response = await call(async () => (this.#oneIn(8) ? destination.commit(writes, fence) : isCommitted));
          this.#commits++;
          return response;
        },
      },
    };
  }

  #under(cluster: MemoryCluster, prefix: string): Map<string, KeyValue> {
    const kvs = cluster.kvs.filter(({ key }) => text(key).startsWith(prefix));
    return new Map(kvs.map((kv) => [text(kv.key).slice(prefix.length), kv]));
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#random.below(choices.length)] as T;
  }

  #oneIn(count: number): boolean {
    return this.#random.below(count) === 0;
  }
}

test('copy matches a model, and refuses only what the model refuses', async () => {
  const first = campaignSeed('copy', 1_112_001);
  const kinds = new Set<string>();
  for (let seed = first; seed < first + sampleSize(1000); seed++) {
    const kind = await new Round(seed).check().catch((error: unknown) => {
      throw new Error(`seed ${seed} failed`, { cause: error });
    });
    kinds.add(kind);
  }
  expect(kinds.size, 'the rounds differ').toBeGreaterThan(10);
});
