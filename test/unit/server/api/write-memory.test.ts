import { expect, test, vi } from 'vitest';
import { received, type Proposal } from '#core/apply/proposal.ts';
import { NO_RESPONSE } from '#core/apply/response-memory.ts';
import { Code, etcdError } from '#core/base/etcd-error.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import {
  CompareResult,
  CompareTarget,
  encodeDeleteRangeRequest,
  encodePutRequest,
  encodeTxnRequest,
  SortOrder,
  SortTarget,
  type RequestOpInit,
  type TxnRequestInit,
} from '#core/gen/rpc.ts';
import { WriteMemory, type WriteMemoryDeps } from '#server/api/write-memory.ts';
import { SELF } from '#server/callers/caller.ts';
import { JobRunner } from '#server/job-runner.ts';
import { firstKeys, keyAt, LargeValueRig, MIB, VALUE_BYTES } from '../support/large-value-rig.ts';

type Write = Proposal<'put'> | Proposal<'deleteRange'> | Proposal<'txn'>;

const KEYS = 40;
const MARK: RequestOpInit = { requestPut: { key: utf8Encode('mark') } };
const ALL = firstKeys(KEYS);

class Member extends LargeValueRig {
  readonly linearizable = vi.fn<() => undefined>();
  /** Runs between a write's admission and its applying. */
  readonly onProposed = vi.fn<() => unknown>();
  readonly permit = vi.fn<(caller: unknown, check: (auth: unknown, user: unknown) => void) => void>();
  readonly #memory = new WriteMemory(
    {
      clock: this.clock,
      limits: this.limits,
      store: this.store,
      jobs: new JobRunner(this.clock),
      core: { linearizable: this.linearizable },
      authenticator: { permit: this.permit },
    } as unknown as WriteMemoryDeps,
    this.pool,
  );

  /** Resolves to the error, or to 'ok'. */
  begin(write: Write): Promise<unknown> {
    const written = this.#memory.run(SELF, write, async (memory) => {
      await this.onProposed();
      const { error } = this.apply(write, memory);
      if (error !== undefined) throw error;
      return 'ok';
    });
    return written.catch((error: unknown) => error);
  }

  async write(write: Write): Promise<unknown> {
    const outcome = this.begin(write);
    await this.settle();
    return outcome;
  }
}

function deletion(count: number, prevKv = true): Write {
  return received('deleteRange', encodeDeleteRangeRequest({ ...firstKeys(count), prevKv }));
}

function txn(success: RequestOpInit[], rest: TxnRequestInit = {}): Write {
  return received('txn', encodeTxnRequest({ success: [...success, MARK], ...rest }));
}

function each(count: number, op: (key: Uint8Array) => RequestOpInit): RequestOpInit[] {
  return Array.from({ length: count }, (_, at) => op(keyAt(at)));
}

const keeping = (count: number): Write => txn(each(count, (key) => ({ requestPut: { key, ignoreValue: true } })));
const OWN = { key: utf8Encode('own') };

const HUGE_RESPONSES = Object.entries({
  'a delete with prev_kv': deletion(KEYS),
  'a range': txn([{ requestRange: ALL }]),
  'a nested delete': txn([{ requestTxn: { success: [{ requestDeleteRange: { ...ALL, prevKv: true } }] } }]),
  gets: txn(each(KEYS, (key) => ({ requestRange: { key } }))),
  'gets at a past revision': txn(each(KEYS, (key) => ({ requestRange: { key, revision: KEYS + 1 } }))),
  'puts with prev_kv': txn(each(KEYS, (key) => ({ requestPut: { key, prevKv: true } }))),
  'a sort by value': txn([
    { requestRange: { ...ALL, limit: 1, sortTarget: SortTarget.VALUE, sortOrder: SortOrder.ASCEND } },
  ]),
  'gets of its own put': txn([
    { requestPut: { ...OWN, value: new Uint8Array(VALUE_BYTES) } },
    ...each(KEYS, () => ({ requestRange: OWN })),
  ]),
});

test.for([...HUGE_RESPONSES, ['ignore_value', keeping(11)] as const])(
  'a write that cannot fit is refused before its proposal, and served with more memory: %s',
  async ([, write]) => {
    const small = new Member().fill(KEYS);
    const message = expect.stringMatching(/was not applied.*does not fit/) as string;
    expect(await small.write(write)).toMatchObject({ code: Code.ResourceExhausted, message });
    expect(small.onProposed).not.toHaveBeenCalled();
    expect(small.pool.refusals.count('response-size')).toBe(1);

    small.pool.resize(1024 * MIB);
    small.limits.writeBytesMax = 256 * MIB;
    small.linearizable.mockClear();
    expect(await small.write(write)).toBe('ok');
    expect(small.linearizable).not.toHaveBeenCalled();
    expect(small.pool.usedBytes).toBe(0);
  },
);

test.for(HUGE_RESPONSES)('a member without the client applies the same, and builds no response: %s', ([, write]) => {
  const [waiting, other] = [new Member().fill(KEYS), new Member().fill(KEYS)];
  expect(waiting.apply(write).response).toBeDefined();
  expect(other.apply(write, NO_RESPONSE).response).toBeUndefined();
  expect(other.store.buffer.bytes).toBe(waiting.store.buffer.bytes);
  expect(other.store.totals).toEqual(waiting.store.totals);
});

const NEVER = [{ key: keyAt(0), target: CompareTarget.VERSION, result: CompareResult.EQUAL, version: 7 }];

test.for(
  Object.entries({
    'a delete without prev_kv': deletion(KEYS, false),
    'a delete near the limit': deletion(26),
    'a branch that is not taken': txn([{ requestRange: ALL }], { compare: NEVER }),
    'a comparison of all values': txn([], { compare: [{ ...ALL, target: CompareTarget.VALUE }] }),
    'keys only': txn([{ requestRange: { ...ALL, keysOnly: true } }]),
    'a page in reverse': txn([{ requestRange: { ...ALL, limit: 20, sortOrder: SortOrder.DESCEND } }]),
    'a filter': txn([{ requestRange: { ...ALL, minModRevision: 30 } }]),
    'a past revision': txn([{ requestRange: { ...ALL, revision: 10 } }]),
    'a range after its delete': txn([{ requestDeleteRange: ALL }, { requestRange: ALL }]),
    'ignore_value within the plan': keeping(10),
    ignore_lease: txn(each(KEYS, (key) => ({ requestPut: { key, ignoreLease: true } }))),
  }),
)('a write that fits is served: %s', async ([, write]) => {
  expect(await new Member().fill(KEYS).write(write)).toBe('ok');
});

test('a write that has grown since its admission applies, and its error says so', async () => {
  const member = new Member().fill(2);
  member.onProposed.mockImplementation(() => member.fill(KEYS));
  expect(await member.write(deletion(KEYS))).toMatchObject({
    code: Code.FailedPrecondition,
    message: expect.stringContaining(`was applied at revision ${KEYS + 4}`) as string,
  });
  expect(member.store.keyCount).toBe(0);
  expect(member.pool.usedBytes).toBe(0);
});

test('a write that has grown is answered while the memory is free', async () => {
  const member = new Member().fill(2);
  member.onProposed.mockImplementation(() => member.fill(24));
  expect(await member.write(deletion(KEYS))).toBe('ok');
});

test('a write waits for the memory of its response before its proposal', async () => {
  const member = new Member().fill(KEYS);
  const list = member.pool.longReads.charge(10 * MIB);
  const outcome = member.begin(deletion(20));
  await member.settle();
  expect(member.onProposed).not.toHaveBeenCalled();
  list.release();
  await member.settle();
  expect(await outcome).toBe('ok');
});

test('a huge response waits for the flush of a large write, whose memory the pool does not count', async () => {
  const member = new Member().fill(KEYS);
  const { buffer } = member.store;
  const batch = buffer.beginFlush()!;
  member.pool.isProcessFull = () => buffer.flushing;
  expect(await member.write(txn([{ requestRange: firstKeys(8) }]))).toBe('ok');
  const outcome = member.begin(deletion(20));
  await member.settle();
  expect(member.onProposed).toHaveBeenCalledOnce();
  await new Promise((resolve) => member.backend.commit(batch, resolve));
  buffer.endFlush();
  await member.settle();
  expect(await outcome).toBe('ok');
});

test('a flush that does not end holds up a huge response for 5 s', async () => {
  const member = new Member().fill(KEYS);
  member.store.buffer.beginFlush();
  const outcome = member.begin(deletion(20));
  await member.settle();
  expect(member.onProposed).not.toHaveBeenCalled();
  member.clock.advance(5000);
  await member.settle();
  expect(await outcome).toBe('ok');
});

const READ_BACK = txn([], { failure: [{ requestRange: { key: keyAt(0) } }] });

test.for(
  Object.entries({
    'a put with prev_kv': received('put', encodePutRequest({ key: keyAt(0), prevKv: true })),
    'a delete with prev_kv': received('deleteRange', encodeDeleteRangeRequest({ key: keyAt(0), prevKv: true })),
    'an update that may lose a race': READ_BACK,
    'a page of one key': txn([{ requestRange: { ...ALL, limit: 1 } }]),
  }),
)('a crowd of small writes is proposed only as far as its responses fit: %s', async ([, write]) => {
  const member = new Member().fill(1);
  const commit = Promise.withResolvers<void>();
  member.onProposed.mockReturnValue(commit.promise);
  const outcomes = Array.from({ length: 100 }, () => member.begin(write));
  await member.settle();
  expect(member.onProposed.mock.calls.length * VALUE_BYTES).toBeLessThan(member.pool.sizeBytes);
  commit.resolve();
  await member.settle();
  expect(new Set(await Promise.all(outcomes))).toEqual(new Set(['ok']));
  expect(member.pool.usedBytes).toBe(0);
});

test('a crowd of small writes takes no permit while the memory is plentiful, or its values are small', () => {
  for (const member of [new Member(4096 * MIB).fill(1), new Member()]) {
    for (let i = 0; i < 100; i++) void member.begin(READ_BACK);
    expect(member.onProposed).toHaveBeenCalledTimes(100);
    expect(member.pool.usedBytes).toBe(0);
  }
});

const KEYS_ONLY: RequestOpInit = { requestRange: { key: keyAt(0), rangeEnd: Uint8Array.of(0), keysOnly: true } };

function withKeys(count: number, keyBytes: number): Member {
  const member = new Member();
  for (let at = 0; at < count; at++) {
    member.apply(received('put', encodePutRequest({ key: utf8Encode(`k1${at}`.padEnd(keyBytes)) })));
  }
  return member;
}

test('a short list of keys is measured only in a shortage', async () => {
  const member = withKeys(500, 10);
  expect(await member.write(txn([KEYS_ONLY]))).toBe('ok');
  expect(member.permit).not.toHaveBeenCalled();
  member.pool.noteProcessUse(0.65);
  expect(await member.write(txn([KEYS_ONLY]))).toBe('ok');
  expect(member.permit).toHaveBeenCalled();
});

test('a list of many keys that cannot fit is refused before its proposal', async () => {
  const outcome = await withKeys(1000, 1000).write(txn(each(20, () => KEYS_ONLY)));
  expect(outcome).toMatchObject({ code: Code.ResourceExhausted });
});

test('a list of a few huge keys is built only within the memory', async () => {
  const [member, write] = [withKeys(4, MIB), txn(each(20, () => KEYS_ONLY))];
  expect(await member.write(write)).toMatchObject({ code: Code.FailedPrecondition });
  expect(member.apply(write, NO_RESPONSE).response).toBeUndefined();
});

test('a member that lags catches up before it refuses', async () => {
  const member = new Member().fill(KEYS);
  member.linearizable.mockImplementation(() => void member.apply(deletion(30, false)));
  expect(await member.write(deletion(KEYS))).toBe('ok');
});

test('a member that lags catches up before it lets a txn keep many values', async () => {
  const member = new Member();
  member.linearizable.mockImplementation(() => void member.fill(KEYS));
  expect(await member.write(keeping(KEYS))).toMatchObject({ code: Code.ResourceExhausted });
});

test('a caller without permission learns nothing about the size of the keys', async () => {
  const member = new Member().fill(KEYS);
  const deny = (): never => {
    throw etcdError('PermissionDenied');
  };
  member.permit.mockImplementation((_, check) => check({ checkRead: deny, checkWrite: deny }, {}));
  member.onProposed.mockImplementation(deny);
  expect(await member.write(deletion(KEYS))).toMatchObject({ reason: 'PermissionDenied' });
});
