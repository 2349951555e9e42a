/** The fault type `operators`: restores and membership changes under write load, while members are killed. */
import { setTimeout as sleep } from 'node:timers/promises';
import { SeededRandom } from '#core/base/random.ts';
import { pick } from '../../support/pick.ts';
import type { RawClient } from '../../support/raw-client.ts';
import { etcdBinDir, etcdIsAtLeast, NO_ETCD } from '../../support/real-etcd.ts';
import type { ServerKind } from '../../support/server-process.ts';
import { eventually, until } from '../../support/until.ts';
import type { FaultType, Round } from '../campaign.ts';
import { hold } from '../checks/violation.ts';
import { saveSnapshot } from '../initial-snapshot.ts';
import { Fleet, TIMEOUT_MS } from './fleet.ts';
import { INITIAL_MEMBERS, NEEDS_ETCD, type StepName, STEPS } from './steps.ts';
import { Writer } from '../../support/test-cluster.ts';

export interface OperatorOptions {
  /** The size of the data with which each round starts. */
  readonly megabytes: number;
  /** The steps of each round, or how many to draw. */
  readonly steps: number | readonly StepName[];
}

const VALUE_BYTES = 100_000;
const LOADERS = 8;
const WRITES_MIN = 100;
const AGREE_MS = 120_000;
/** A membership change is only accepted once all members have been connected for 5 s. */
const REST_MS = 9000;

/** Why etcd cannot be a member, or undefined if it can. A quorate cluster has version 3.7. */
function etcdMissing(): string | undefined {
  if (etcdBinDir() === undefined) return NO_ETCD;
  return etcdIsAtLeast('3.7') ? undefined : 'the real etcd is older than 3.7, and cannot join a cluster of 3.7';
}

export class OperatorFaults implements FaultType {
  acknowledged = 0;
  readonly #options: OperatorOptions;
  #snapshot = '';

  constructor(options: OperatorOptions) {
    this.#options = options;
  }

  async prepare(directory: string): Promise<void> {
    const reason = etcdMissing();
    if (reason !== undefined) console.info(`without etcd as a member: ${reason}`);
    this.#snapshot = await saveSnapshot('quorate', directory, (client) => load(client, this.#options.megabytes));
  }

  async run({ random, directory, note }: Round): Promise<string> {
    const kinds: readonly ServerKind[] = etcdMissing() === undefined ? ['quorate', 'quorate', 'etcd'] : ['quorate'];
    const steps = chooseSteps(this.#options.steps, random, kinds);
    const fleet = new Fleet(directory, note);
    const traffic = new Writer('written/', () => fleet.running.map(({ client }) => client), { loops: 3, pauseMs: 10 });
    let kills = 0;
    try {
      await fleet.restore(
        this.#snapshot,
        Array.from({ length: INITIAL_MEMBERS }, () => pick(random, kinds)),
      );
      note('the cluster is restored');
      traffic.start();
      for (const name of steps) {
        const killer = new Killer(fleet, random, note);
        note(name);
        try {
          await STEPS[name]({ fleet, traffic, random, kinds });
        } finally {
          kills += await killer.stop();
        }
        await Promise.all(fleet.members.map((member) => fleet.serve(member)));
        await expectAgreement(fleet, traffic);
        note(`${name}: all have the same data`);
      }
      await until('enough writes', () => traffic.acknowledged.length > WRITES_MIN, TIMEOUT_MS);
      await traffic.stop();
      await expectAgreement(fleet, traffic);
      this.acknowledged += traffic.acknowledged.length;
      return `${steps.join(', ')}: ${traffic.acknowledged.length} writes acknowledged, ${kills} kills`;
    } finally {
      await traffic.stop();
      await fleet.stop();
    }
  }
}

function chooseSteps(
  wanted: OperatorOptions['steps'],
  random: SeededRandom,
  kinds: readonly ServerKind[],
): readonly StepName[] {
  if (typeof wanted !== 'number') return wanted;
  const possible = (Object.keys(STEPS) as StepName[]).filter((name) => kinds.includes('etcd') || !NEEDS_ETCD.has(name));
  return Array.from({ length: wanted }, () => pick(random, possible));
}

async function load(client: RawClient, megabytes: number): Promise<void> {
  const count = Math.ceil((megabytes * 1e6) / VALUE_BYTES);
  let next = 0;
  const put = async (): Promise<void> => {
    while (next < count) {
      const number = next++;
      const value = Buffer.alloc(VALUE_BYTES, `${number} `);
      await client.put({ key: `loaded/${number}`, value }, { timeoutMs: 60_000 });
    }
  };
  await Promise.all(Array.from({ length: LOADERS }, put));
}

/** Kills members at random times, one at a time, and starts them again. */
class Killer {
  readonly #fleet: Fleet;
  readonly #random: SeededRandom;
  readonly #note: (what: string) => void;
  readonly #running: Promise<void>;
  #kills = 0;
  #stopped = false;

  constructor(fleet: Fleet, random: SeededRandom, note: (what: string) => void) {
    this.#fleet = fleet;
    this.#random = new SeededRandom(random.below(2 ** 32));
    this.#note = note;
    this.#running = this.#run();
  }

  async stop(): Promise<number> {
    this.#stopped = true;
    await this.#running;
    return this.#kills;
  }

  async #run(): Promise<void> {
    // The first kill comes early, while a member is being added or first started.
    for (
      let pauseMs = this.#random.below(4000);
      await this.#rest(pauseMs);
      pauseMs = this.#random.below(REST_MS) + REST_MS
    ) {
      const { running } = this.#fleet;
      if (running.length === 0) continue;
      const victim = pick(this.#random, running);
      this.#note(`killed ${victim.name}`);
      this.#kills++;
      await victim.server.kill();
      await sleep(this.#random.below(1500));
      await this.#fleet.serve(victim);
    }
  }

  /** Resolves to false if the killer is stopped meanwhile. */
  async #rest(ms: number): Promise<boolean> {
    const untilMs = Date.now() + ms;
    while (!this.#stopped && Date.now() < untilMs) await sleep(50);
    return !this.#stopped;
  }
}

/** Checks that every member has all acknowledged writes, and that their hashes are equal at a common revision. */
async function expectAgreement(fleet: Fleet, traffic: Writer): Promise<void> {
  const deadlineMs = Date.now() + AGREE_MS;
  for (;;) {
    try {
      const revisions = await Promise.all(
        fleet.members.map(
          async ({ client }) => (await client.range({ key: 'any' }, { timeoutMs: 5000 })).header.revision,
        ),
      );
      const revision = revisions.reduce((a, b) => (a < b ? a : b));
      const hashResponses = await Promise.all(
        fleet.members.map(({ client }) => client.hashKv(revision, { timeoutMs: 60_000 })),
      );
      const hashes = fleet.members.map(({ name, kind }, i) => `${name} (${kind}) ${hashResponses[i]?.hash}`);
      hold(
        new Set(hashResponses.map(({ hash }) => hash)).size === 1,
        'HashKV',
        () => `at ${revision}: ${hashes.join(', ')}`,
      );
      break;
    } catch (error) {
      if (error instanceof Error && error.name === 'Violation') throw error;
      if (Date.now() > deadlineMs) throw new Error('the members did not converge', { cause: error });
      await sleep(500);
    }
  }
  for (const { name, kind, client } of fleet.members) {
    const before = traffic.acknowledged.length;
    const missing = await eventually('reading the acknowledged writes', () => traffic.missing(client), TIMEOUT_MS);
    hold(
      missing.length === 0,
      'an acknowledged write is lost',
      () => `${name} (${kind}) of ${before}: ${missing.slice(0, 5).join()}`,
    );
  }
}
