/**
 * Checks undo against a model while another client writes between any two of its requests, and while its txns fail or
 * lose their responses. The model is a map that follows every committed write.
 */
import { expect, test } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import { Connection } from '#tools/cli/client/connection.ts';
import { connectionSettings } from '#tools/cli/client/options.ts';
import { LiveCluster } from '#tools/cli/undo/live-cluster.ts';
import { applyPlan, type Outcome } from '#tools/undo/apply.ts';
import { keyAt, NOW, withPrefix, type Cluster, type Write } from '#tools/undo/history.ts';
import { MemoryCluster } from '../../support/memory-cluster.ts';
import { describeTargets } from '../../support/target.ts';
import { sampleSize } from '../../support/test-length.ts';
import { DEFAULT_ROOT, planOn } from '../../support/undo-requests.ts';
import { text } from '../../support/values.ts';

type State = ReadonlyMap<string, string>;

const TXN_OPS_MAX = 3;
/** The last two are outside the scope, on either side of it. */
const NAMES = ['in/', 'in/a', 'in/a/b', 'in/b', 'in/c', 'in/d', 'in/e', 'in/é', 'in', 'in0'];

class Round {
  readonly #cluster: Cluster;
  readonly #random: SeededRandom;
  readonly #base: string;
  readonly #mode: { revertModified: boolean; removeNewer: boolean };
  readonly #model = new Map<string, string>();
  /** The keys that the other client has written since the current run began. */
  readonly #touched = new Set<string>();
  /** Those among them to which it gave the target's state. */
  readonly #agreed = new Set<string>();
  /** The keys that the current run has written. */
  readonly #written = new Set<string>();
  #target: State = new Map();
  #revision = 0;

  constructor(cluster: Cluster, seed: number) {
    this.#cluster = cluster;
    this.#random = new SeededRandom(seed);
    this.#base = `seed-${seed}/`;
    this.#mode = { revertModified: this.#oneIn(2), removeNewer: this.#oneIn(2) };
  }

  /** Resolves to the number of conflicts that the disturbed run reported. */
  async check(): Promise<number> {
    for (let i = 0; i < 10; i++) await this.#otherWrite();
    await this.#otherWrite('in/a', 'at least one key');
    this.#target = new Map(this.#model);
    this.#revision = await this.#cluster.currentRevision();
    for (let i = 0; i < 12; i++) await this.#otherWrite();
    const { problems } = await this.#checkRun(true);
    await this.#checkRun(false);
    expect((await this.#checkRun(false)).done, 'a finished undo leaves nothing to repeat').toBe(0);
    const stored = await this.#cluster.read(withPrefix(utf8Encode(this.#base)), NOW, 100);
    expect(new Map(stored.map(({ key, value }) => [this.#nameOf(key), text(value)]))).toEqual(this.#model);
    return problems.length;
  }

  async #checkRun(isDisturbed: boolean): Promise<Outcome> {
    const before = new Map(this.#model);
    this.#touched.clear();
    this.#agreed.clear();
    this.#written.clear();
    const cluster = this.#observed(isDisturbed);
    const scope = { root: DEFAULT_ROOT, prefix: utf8Encode(`${this.#base}in/`), namespaces: [] };
    const plan = await planOn(cluster, { ...this.#mode, scope, revision: this.#revision });
    const outcome = await applyPlan(cluster, plan.groups);
    if (outcome.error !== undefined) {
      expect(outcome.error.message).toBe('injected');
      return outcome;
    }
    for (const name of NAMES.filter((each) => !this.#touched.has(each))) {
      expect(this.#model.get(name), name).toBe(this.#expected(name, before));
    }
    const reported = outcome.problems.map(({ key }) => this.#nameOf(key));
    const steps = plan.groups.flat().map(({ key }) => this.#nameOf(key));
    expect(outcome.done + reported.length).toBe(steps.length);
    expect(
      reported.filter((name) => this.#written.has(name) || !this.#touched.has(name)),
      'false conflicts',
    ).toEqual([]);
    // A key counts as done without a write only if the other client gave it the planned state.
    expect(
      steps.filter((name) => !this.#written.has(name) && !reported.includes(name) && !this.#agreed.has(name)),
    ).toEqual([]);
    return outcome;
  }

  /** The value that an undisturbed undo leaves. */
  #expected(name: string, before: State): string | undefined {
    const [then, now] = [this.#target.get(name), before.get(name)];
    if (!name.startsWith('in/')) return now;
    if (then === undefined) return this.#mode.removeNewer ? undefined : now;
    return now === undefined || this.#mode.revertModified ? then : now;
  }

  /** The cluster as undo sees it. Each committed write is checked against the model. */
  #observed(isDisturbed: boolean): Cluster {
    const inner = this.#cluster;
    const disturb = async (): Promise<void> => {
      while (isDisturbed && this.#oneIn(2)) await this.#otherWrite();
    };
    // Undo reads concurrently, and the other client must not conflict with itself.
    let disturbed = Promise.resolve();
    const fail = (): void => {
      if (isDisturbed && this.#oneIn(25)) throw new Error('injected');
    };
    return {
      currentRevision: () => inner.currentRevision(),
      isAtHand: () => true,
      changes: (query, visit) => inner.changes(query, visit),
      read: (...request) => (disturbed = disturbed.then(disturb)).then(() => inner.read(...request)),
      commit: async (writes) => {
        await disturb();
        if (isDisturbed && this.#oneIn(3))
          await this.#otherWrite(this.#nameOf(writes[this.#random.below(writes.length)]!.key));
        fail();
        const isCommitted = await inner.commit(writes);
        if (isCommitted) for (const write of writes) this.#checkWrite(write);
        fail();
        return isCommitted;
      },
    };
  }

  #checkWrite({ key, value }: Write): void {
    const name = this.#nameOf(key);
    expect(this.#touched.has(name) && this.#model.has(name), `${name} changed meanwhile`).toBe(false);
    expect(value && text(value), name).toBe(this.#expected(name, this.#model));
    expect(value && text(value), `${name} needed no write`).not.toBe(this.#model.get(name));
    this.#written.add(name);
    this.#record(name, value && text(value));
  }

  async #otherWrite(name = NAMES[this.#random.below(NAMES.length)]!, value = this.#randomValue()): Promise<void> {
    const key = utf8Encode(this.#base + name);
    const guard = (await keyAt(this.#cluster, key, NOW))?.modRevision ?? 0;
    expect(await this.#cluster.commit([{ key, guard, value: value === undefined ? value : utf8Encode(value) }])).toBe(
      true,
    );
    this.#touched.add(name);
    if (value === this.#target.get(name)) this.#agreed.add(name);
    this.#record(name, value);
  }

  /** Few values, so that keys often return to an earlier one. undefined deletes. */
  #randomValue(): string | undefined {
    return [undefined, undefined, '', 'x', 'y'][this.#random.below(5)];
  }

  #record(name: string, value: string | undefined): void {
    if (value === undefined) this.#model.delete(name);
    else this.#model.set(name, value);
  }

  #nameOf(key: Uint8Array): string {
    return text(key).slice(this.#base.length);
  }

  #oneIn(count: number): boolean {
    return this.#random.below(count) === 0;
  }
}

async function checkSeeds(count: number, clusterFor: () => Cluster): Promise<void> {
  let conflicts = 0;
  for (let seed = 1; seed <= count; seed++) {
    conflicts += await new Round(clusterFor(), seed).check().catch((error: unknown) => {
      throw new Error(`seed ${seed} failed`, { cause: error });
    });
  }
  expect(conflicts, 'the writes really collided').toBeGreaterThan(0);
}

test('undo matches a model despite concurrent writes and failing txns', () =>
  checkSeeds(sampleSize(500), () => Object.assign(new MemoryCluster(), { txnOpsMax: TXN_OPS_MAX })));

describeTargets(
  'undo',
  (target) => {
    test('matches a model despite concurrent writes and failing txns', async () => {
      const connection = await Connection.open(
        connectionSettings({ endpoints: target().server.endpoint, 'dial-timeout': '30s' }),
      );
      try {
        await checkSeeds(12, () => new LiveCluster(connection, utf8Encode('any')));
      } finally {
        connection.close();
      }
    });
  },
  { flags: [`--max-txn-ops=${TXN_OPS_MAX}`] },
);
