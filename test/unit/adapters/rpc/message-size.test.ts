import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import { WireError, WireReader } from '#core/base/wire.ts';
import {
  decodeTxnRequest,
  encodePutRequest,
  encodeTxnRequest,
  type RequestOpInit,
  type TxnRequest,
  type TxnRequestInit,
} from '#core/gen/rpc.ts';
import { checkFields, checkRequestSize, checkTxnSize } from '#adapters/rpc/message-size.ts';

const OPS_MAX = 128;
const TOO_MANY = 'etcdserver: too many operations in txn request';

/** Lists of up to five operations, mostly fewer. Three levels of them stay below the total limit. */
function randomTxn(random: SeededRandom, depth: number): TxnRequestInit {
  const count = (): number => random.below(random.below(4) === 0 ? 6 : 3);
  const ops = (): RequestOpInit[] =>
    Array.from({ length: count() }, (_, i) =>
      depth > 0 && random.below(3) === 0 ? { requestTxn: randomTxn(random, depth - 1) } : put(i),
    );
  return {
    compare: Array.from({ length: count() }, () => ({ key: Buffer.from('k') })),
    success: ops(),
    failure: ops(),
  };
}

function longestList({ compare, success, failure }: TxnRequest): number {
  const nested = [...success, ...failure].map(({ requestTxn }) =>
    requestTxn === undefined ? 0 : longestList(requestTxn),
  );
  return Math.max(compare.length, success.length, failure.length, ...nested);
}

const put = (i: number): RequestOpInit => ({ requestPut: { key: Buffer.from(`key ${i}`), value: Buffer.alloc(10) } });
const puts = (count: number): RequestOpInit[] => Array.from({ length: count }, (_, i) => put(i));
const check = (txn: TxnRequestInit): void => checkTxnSize(encodeTxnRequest(txn), OPS_MAX);

describe('the size check of a txn before decoding', () => {
  it('accepts the maximum number of operations in each list', () => {
    expect(() => check({ success: puts(128), failure: puts(128) })).not.toThrow();
    const nested = { requestTxn: { success: puts(60), failure: puts(60) } };
    expect(() => check({ success: [...puts(30), nested] })).not.toThrow();
  });

  it('rejects one operation more, in a top-level or a nested list', () => {
    expect(() => check({ success: puts(129) })).toThrow(TOO_MANY);
    expect(() => check({ failure: puts(129) })).toThrow(TOO_MANY);
    expect(() => check({ compare: Array.from({ length: 129 }, () => ({ key: Buffer.from('k') })) })).toThrow(TOO_MANY);
    expect(() => check({ success: [{ requestTxn: { success: puts(129) } }] })).toThrow(TOO_MANY);
  });

  it('accepts the largest txn of two levels that etcd accepts', () => {
    const compare = Array.from({ length: 64 }, () => ({ key: Buffer.from('k') }));
    const inner = { requestTxn: { compare, success: puts(64), failure: puts(64) } };
    expect(() =>
      check({ success: Array.from({ length: 64 }, () => inner), failure: Array.from({ length: 64 }, () => inner) }),
    ).not.toThrow();
  });

  it('rejects too many operations in total, even if each list is within the limit', () => {
    const inner = { requestTxn: { success: puts(100), failure: puts(100) } };
    const many = Array.from({ length: 100 }, () => inner);
    expect(() => check({ success: many, failure: many })).toThrow(TOO_MANY);
  });

  it('rejects a million empty operations without reading them all', () => {
    const bytes = Buffer.alloc(2_000_000);
    for (let i = 0; i < bytes.length; i += 2) bytes[i] = 0x12;
    const tag = vi.spyOn(WireReader.prototype, 'tag');
    onTestFinished(() => tag.mockRestore());
    expect(() => checkTxnSize(bytes, OPS_MAX)).toThrow(TOO_MANY);
    expect(tag).toHaveBeenCalledTimes(OPS_MAX + 1);
  });

  it('rejects an operation with an excessive number of fields', () => {
    const op = Buffer.alloc(200_000);
    for (let i = 0; i < op.length; i += 2) op[i] = 0x22;
    const txn = Buffer.concat([Buffer.from([0x12, 0xc0, 0x9a, 0x0c]), op]);
    expect(() => checkTxnSize(txn, OPS_MAX)).toThrow(TOO_MANY);
  });

  it('agrees with counting the operations after decoding', () => {
    const random = new SeededRandom(20_261);
    const outcomes = { passed: 0, refused: 0 };
    for (let round = 0; round < 2000; round++) {
      const bytes = encodeTxnRequest(randomTxn(random, 2));
      const isTooLong = longestList(decodeTxnRequest(bytes)) > 4;
      let isRefused = false;
      try {
        checkTxnSize(bytes, 4);
      } catch {
        isRefused = true;
      }
      if (isTooLong !== isRefused) throw new Error(`seed 20261, round ${round}: ${isRefused ? 'refused' : 'passed'}`);
      outcomes[isRefused ? 'refused' : 'passed']++;
    }
    expect(Math.min(outcomes.passed, outcomes.refused)).toBeGreaterThan(100);
  });

  it('throws only "too many operations" or a wire error for random bytes', () => {
    const random = new SeededRandom(20_262);
    const tags = [0x0a, 0x12, 0x1a, 0x22, 0x08];
    const outcomes = { refused: 0, malformed: 0 };
    for (let round = 0; round < 3000; round++) {
      const bytes = Uint8Array.from({ length: 20 + random.below(200) }, (_, i) =>
        i % 2 === 0 ? (tags[random.below(tags.length)] ?? 0) : random.below(random.below(8) === 0 ? 12 : 3),
      );
      try {
        checkTxnSize(bytes, 4);
      } catch (error) {
        if (error instanceof WireError) outcomes.malformed++;
        else if (error instanceof Error && error.message === TOO_MANY) outcomes.refused++;
        else throw new Error(`seed 20262, round ${round}`, { cause: error });
      }
    }
    expect(Math.min(outcomes.refused, outcomes.malformed)).toBeGreaterThan(5);
  });

  it('throws a wire error, not "too many operations", for an invalid varint', () => {
    const bytes = Buffer.alloc(1000, 0xff);
    expect(() => checkTxnSize(bytes, OPS_MAX)).toThrow(/truncated|varint/);
  });
});

describe('the limit on the number of fields in a request', () => {
  it('does not affect large values', () => {
    expect(() =>
      checkFields(encodePutRequest({ key: Buffer.from('k'), value: Buffer.alloc(1_500_000) })),
    ).not.toThrow();
  });

  it('covers the nested lists of a txn, which its span and the log would otherwise decode', () => {
    const compare = Array.from({ length: 70_000 }, () => ({}));
    const nested = encodeTxnRequest({ success: [{ requestTxn: { compare } }] });
    expect(() => checkRequestSize('/etcdserverpb.KV/Txn', nested, OPS_MAX)).toThrow(TOO_MANY);
    expect(() => checkRequestSize('/etcdserverpb.KV/Put', nested, OPS_MAX)).not.toThrow();
  });

  it('rejects more than 20,000 fields', () => {
    const bytes = Buffer.alloc(2_000_000);
    for (let i = 0; i < bytes.length; i += 2) bytes[i] = 0x0a;
    expect(() => checkFields(bytes)).toThrow('more than 20000 fields');
  });
});
