/**
 * One accident happens among updates and intended deletions under other parent paths. Undoing the accident's rows must
 * restore its keys with their last values, apart from the reported skips, and change no other key.
 */
import { expect, test } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import { applyPlan } from '#tools/undo/apply.ts';
import { ALL_KEYS, NOW } from '#tools/undo/history.ts';
import { MemoryCluster } from '../../support/memory-cluster.ts';
import { sampleSize } from '../../support/test-length.ts';
import { deletionsIn, planRow } from '../../support/undo-requests.ts';
import { text } from '../../support/values.ts';

const SEEDS = sampleSize(40);
const DEFINITION = 'apiextensions.k8s.io/customresourcedefinitions/widgets.example.com';
const TYPES = ['configmaps', 'secrets', 'example.com/widgets', 'example.com/gadgets'];
const PLAIN_PARENTS = ['', '/app/', '/app/routes/', '/app/routes/old/', '/app/routes2/', '/app/users/'];

interface Accident {
  readonly victims: RegExp;
  readonly isOneRequest?: boolean;
  /** The path of the container that terminates. */
  readonly container?: string;
}

const ACCIDENTS: Readonly<Record<string, Accident>> = {
  'one request': { victims: /^\/app\/routes/, isOneRequest: true },
  'one request in several clusters': { victims: /^k|\/secrets\//, isOneRequest: true },
  'single deletes': { victims: /^\/app\/(?:routes\/)?k/ },
  'single deletes without a parent': { victims: /^k/ },
  'single objects': { victims: /^ROOT(?:secrets|configmaps)\/shop\// },
  'a namespace': { victims: /^ROOT.*\/shop\//, container: 'namespaces/shop' },
  'a definition': { victims: /^ROOTexample.com\/widgets\//, container: DEFINITION },
};

class Round {
  readonly #cluster = new MemoryCluster();
  readonly #random: SeededRandom;
  readonly #accident: Accident;
  readonly #root: string;
  readonly #keys: string[];
  /** The store as it would be without the accident. */
  readonly #expected = new Map<string, string>();
  /** The keys whose accidental deletion has begun. */
  readonly #lost = new Set<string>();

  constructor(seed: number, accident: Accident) {
    this.#random = new SeededRandom(seed);
    this.#accident = accident;
    const roots = ['/registry/', '/hosted/one/'];
    this.#root = roots[seed % 2]!;
    const parents = roots.flatMap((root) => TYPES.flatMap((type) => [`${root}${type}/shop/`, `${root}${type}/shop2/`]));
    this.#keys = [...PLAIN_PARENTS, ...parents].flatMap((parent) =>
      ['k0', 'k1', 'k10', 'k2'].map((name) => parent + name),
    );
    const containers = roots.flatMap((root) =>
      ['namespaces/shop', 'namespaces/shop2', DEFINITION].map((path) => root + path),
    );
    for (const key of [...containers, ...this.#keys]) this.#update(key);
  }

  async check(): Promise<void> {
    const cluster = this.#cluster;
    this.#otherWork(30);
    this.#happen();
    this.#otherWork(30);
    const rows = (await deletionsIn(cluster)).filter(({ events }) => events.some(({ key }) => this.#lost.has(key)));
    if (this.#accident.container !== undefined) expect(rows).toHaveLength(1);
    // A row means the same keys after further deletes and a compaction.
    this.#otherWork(10);
    if (this.#accident.container !== undefined) cluster.compactRevision = rows[0]!.selector.first - 1;
    let skips = 0;
    for (const row of rows.toReversed()) {
      const plan = await planRow(cluster, row);
      expect([plan.problems, plan.blockers]).toEqual([[], []]);
      skips += plan.skipped.get('lease') ?? 0;
      await applyPlan(cluster, plan.groups);
    }
    const leased = [...this.#lost].filter(isLeased);
    // By itself, the delete of a leased key is taken for its expiry, and belongs to no row.
    if (this.#accident.container ?? this.#accident.isOneRequest) expect(skips).toBe(leased.length);
    for (const key of leased) this.#expected.delete(key);
    const stored = await cluster.read(ALL_KEYS, NOW, Infinity);
    expect(Object.fromEntries(stored.map(({ key, value }) => [text(key), text(value)]))).toEqual(
      Object.fromEntries(this.#expected),
    );
  }

  #happen(): void {
    const { container, isOneRequest } = this.#accident;
    const victims = this.#keys.filter((key) => this.#isVictim(key));
    if (isOneRequest === true) {
      for (const key of victims) this.#lost.add(key);
      this.#cluster.deleteAtOnce(...victims.sort());
      return;
    }
    if (container !== undefined) this.#terminate(this.#root + container);
    while (victims.length > 0) {
      const [key] = victims.splice(this.#random.below(victims.length), 1) as [string];
      while (key.startsWith(this.#root) && this.#random.below(3) === 0) this.#terminate(key);
      this.#otherWork(this.#random.below(8));
      this.#lost.add(key);
      this.#cluster.delete(key);
    }
    if (container !== undefined) this.#cluster.delete(this.#root + container);
  }

  #otherWork(count: number): void {
    for (let i = 0; i < count; i++) {
      const keys = [0, 1].map(() => this.#keys[this.#random.below(this.#keys.length)]!).slice(this.#random.below(2));
      const deletable = new Set(keys.filter((key) => !this.#isVictim(key) && this.#expected.has(key)));
      if (deletable.size > 0 && this.#random.below(2) === 0) {
        this.#cluster.deleteAtOnce(...deletable);
        for (const key of deletable) this.#expected.delete(key);
      } else {
        for (const key of keys) if (!this.#lost.has(key)) this.#update(key);
      }
    }
  }

  #isVictim(key: string): boolean {
    return this.#accident.victims.test(key.replace(this.#root, 'ROOT'));
  }

  #update(key: string): void {
    this.#expected.set(key, this.#put(key, undefined));
  }

  #terminate(key: string): void {
    this.#lost.add(key);
    this.#put(key, '2026-01-01T00:00:00Z');
  }

  #put(key: string, deletionTimestamp: string | undefined): string {
    const metadata = { uid: key, generation: this.#cluster.revision, deletionTimestamp };
    const isObject = /^\/(?:registry|hosted)/.test(key);
    const value = JSON.stringify(isObject ? { apiVersion: 'example.com/v1', kind: 'Thing', metadata } : metadata);
    this.#cluster.put(key, value, isLeased(key) ? 1n : 0n);
    return value;
  }
}

function isLeased(key: string): boolean {
  return key.endsWith('k2');
}

test.each(Object.entries(ACCIDENTS))(
  'undo restores the keys that an accident deleted, except leased ones, and changes no other key: %s',
  async (_, accident) => {
    for (let seed = 1; seed <= SEEDS; seed++) {
      await new Round(seed, accident).check().catch((error: unknown) => {
        throw new Error(`seed ${seed} failed`, { cause: error });
      });
    }
  },
);
