/** Applying the same entries in one step and in slices must give identical responses and the same database, also without responses. */
import { expect, test } from 'vitest';
import { Applier, type ApplyResult } from '#core/apply/applier.ts';
import type { Command } from '#core/apply/command.ts';
import { NO_RESPONSE, ResponseDropped, type ResponseMemory } from '#core/apply/response-memory.ts';
import { responseBytes } from '#core/apply/segmented-response.ts';
import { SimpleTokens } from '#core/auth/simple-tokens.ts';
import { EMPTY, fromBinaryString, toBinaryString } from '#core/base/bytes.ts';
import { SeededRandom } from '#core/base/random.ts';
import { readStateMachines } from '#server/state/state-machines.ts';
import {
  decodeTxnRequest,
  encodeDeleteRangeResponse,
  encodeLeaseRevokeResponse,
  encodeTxnRequest,
  encodeTxnResponse,
  type RequestOpInit,
  type TxnRequestInit,
} from '#core/gen/rpc.ts';
import type { MvccEvent } from '#core/mvcc/event.ts';
import { WriteBuffer } from '#core/mvcc/write-buffer.ts';
import { MemoryBackend } from '../../support/memory-backend.ts';
import { KEYS, pick, randomRangeEnd, runJob } from '../../model/mvcc-rig.ts';
import { sampleSize } from '../../support/test-length.ts';

const SEEDS = sampleSize(40);
const COMMANDS = 80;
const LEASES = [1n, 2n, 3n];

/** A database and its applier. Writes of more than `keysMax` keys are applied in slices. */
class Side {
  readonly #later: (() => void)[] = [];
  readonly #backend = new MemoryBackend({ later: (run) => void this.#later.push(run) });
  readonly #buffer = new WriteBuffer(this.#backend);
  readonly machines = readStateMachines(this.#buffer, {
    electionMs: 1000,
    leaseCheckpointMs: 0,
    featureGates: { LeaseCheckpointPersist: false },
  });
  readonly #applier: Applier;
  readonly #random: SeededRandom;
  /** The events that watchers received by revision; undefined where they must read the revision from history. */
  readonly events = new Map<number, readonly MvccEvent[] | undefined>();
  sliced = 0;

  constructor(keysMax: number, seed: number) {
    this.#random = new SeededRandom(seed);
    this.#applier = new Applier({
      ...this.machines,
      auth: {
        store: this.machines.auth,
        tokens: new SimpleTokens({ ttlMs: 1000, tokensMax: 1 }),
        hashOf: () => EMPTY,
        hashNow: () => EMPTY,
      },
      hasRoom: () => true,
      onEvents: (revision, events) => this.events.set(revision, events),
      onLargeRevision: (revision) => this.events.set(revision, undefined),
      largeWriteKeys: keysMax,
      onCompaction: () => {},
      onAlarmsChanged: () => {},
      onVersionChanged: () => {},
    });
  }

  apply(command: Command, index: number, memory?: ResponseMemory): ApplyResult {
    const result = this.#applier.apply(command, index, index, undefined, memory);
    if (!('step' in result)) return result;
    this.sliced++;
    return runJob(result, this.#random, () => this.#flushSome(), 3);
  }

  #flushSome(): void {
    if (this.#random.below(2) === 0) this.#later.shift()?.();
    if (this.#buffer.flushing) return;
    const batch = this.#buffer.beginFlush();
    if (batch !== undefined) this.#backend.commit(batch, () => this.#buffer.endFlush());
  }

  /** The database's contents, and all client-visible state. */
  get state(): unknown {
    const { store, lessor } = this.machines;
    const { ranges, puts, deletes, txns, putBytes, versionSum } = store.totals;
    const random = new SeededRandom(1);
    return {
      revision: store.currentRev,
      hashKv: runJob(store.hashKvJob(0), random, () => {}, 1000).hash,
      hash: runJob(store.hashJob(), random, () => {}, 1000).hash,
      keys: store.keyCount,
      totals: { ranges, puts, deletes, txns, putBytes, versionSum },
      leases: lessor.leases().map((id) => [id, lessor.keysOf(id).map(toBinaryString)]),
    };
  }
}

function bytesOf(command: Command, { response, error }: ApplyResult): string {
  if (response === undefined) return String(error);
  const encode: Partial<Record<Command['kind'], (response: object) => Uint8Array>> = {
    deleteRange: encodeDeleteRangeResponse,
    txn: encodeTxnResponse,
  };
  return Buffer.from(responseBytes(response, encode[command.kind] ?? encodeLeaseRevokeResponse)).toString('hex');
}

function key(random: SeededRandom): Uint8Array {
  return fromBinaryString(pick(random, KEYS));
}

function range(random: SeededRandom): { key: Uint8Array; rangeEnd: Uint8Array } {
  return { key: key(random), rangeEnd: fromBinaryString(randomRangeEnd(random)) };
}

function randomOp(random: SeededRandom, depth: number): RequestOpInit {
  const choice = random.below(10);
  if (choice < 4) {
    const ignoreValue = random.below(8) === 0;
    const ignoreLease = random.below(8) === 0;
    const lease = ignoreLease || random.below(2) === 0 ? 0n : pick(random, [...LEASES, 9n]);
    const value = ignoreValue ? EMPTY : fromBinaryString('v'.repeat(random.below(40)));
    return { requestPut: { key: key(random), value, lease, ignoreValue, ignoreLease, prevKv: random.below(3) === 0 } };
  }
  if (choice < 6) return { requestDeleteRange: { ...range(random), prevKv: random.below(2) === 0 } };
  if (choice < 9 || depth === 0) {
    const [sortOrder, sortTarget, limit] = [random.below(3), random.below(5), random.below(4)];
    const revision = random.below(6) === 0 ? random.below(60) : 0;
    return { requestRange: { ...range(random), sortOrder, sortTarget, limit, revision, countOnly: limit === 3 } };
  }
  return { requestTxn: randomTxn(random, depth - 1) };
}

function randomTxn(random: SeededRandom, depth = 2): TxnRequestInit {
  const ops = (): RequestOpInit[] => Array.from({ length: random.below(5) }, () => randomOp(random, depth));
  const compare = Array.from({ length: random.below(3) }, () => ({
    ...range(random),
    result: random.below(4),
    target: random.below(4),
    ...pick(random, [
      { version: random.below(3) },
      { value: fromBinaryString('v') },
      { modRevision: random.below(40) },
    ]),
  }));
  return { compare, success: ops(), failure: ops() };
}

function randomCommand(random: SeededRandom): Command {
  const choice = random.below(12);
  if (choice === 0) return { kind: 'leaseGrant', request: { ID: pick(random, LEASES), TTL: 100 } };
  if (choice === 1) return { kind: 'leaseRevoke', request: { ID: pick(random, LEASES) } };
  if (choice < 4) return { kind: 'deleteRange', request: { ...range(random), prevKv: random.below(2) === 0 } };
  return { kind: 'txn', request: decodeTxnRequest(encodeTxnRequest(randomTxn(random))) };
}

test(`applying writes in slices gives the same responses and state as in one step: ${SEEDS} runs of ${COMMANDS} commands`, () => {
  let sliced = 0;
  let refused = 0;
  for (let seed = 1; seed <= SEEDS; seed++) {
    const random = new SeededRandom(seed);
    const whole = new Side(Infinity, seed);
    const slices = new Side(random.below(3), seed);
    const follower = new Side(0, seed);
    for (let index = 1; index <= COMMANDS; index++) {
      const command = randomCommand(random);
      const expected = whole.apply(command, index);
      const note = `seed ${seed}, command ${index}, ${command.kind}`;
      expect(bytesOf(command, slices.apply(command, index)), note).toBe(bytesOf(command, expected));
      const { error } = follower.apply(command, index, NO_RESPONSE);
      expect(error instanceof ResponseDropped ? undefined : error, note).toEqual(expected.error);
      if (expected.error !== undefined) refused++;
      expect(slices.machines.store.currentRev, note).toBe(whole.machines.store.currentRev);
    }
    expect(slices.state, `seed ${seed}`).toEqual(whole.state);
    expect(follower.state, `seed ${seed}`).toEqual(whole.state);
    expect([...slices.events.keys()], `seed ${seed}`).toEqual([...whole.events.keys()]);
    sliced += slices.sliced;
  }
  expect(sliced).toBeGreaterThan((SEEDS * COMMANDS) / 2);
  expect(refused).toBeGreaterThan(sampleSize(100));
});
