import { expect, it } from 'vitest';
import type { Compare, CompareResult } from '../../support/api-messages.ts';
import { describeTargets } from '../../support/target.ts';
import { OPEN_END, under } from '../../support/values.ts';

describeTargets('txn compares', (target) => {
  async function holds(...compare: Compare[]): Promise<boolean> {
    const txn = await target().client.txn({ compare });
    expect(txn.responses).toEqual([]);
    return txn.succeeded;
  }

  /** For each operator, the result of comparing the stored number with a lower, an equal and a higher one. */
  const operators: Record<CompareResult, [boolean, boolean, boolean]> = {
    EQUAL: [false, true, false],
    NOT_EQUAL: [true, false, true],
    GREATER: [true, false, false],
    LESS: [false, false, true],
  };

  it('a txn without compares succeeds', async () => {
    expect(await holds()).toBe(true);
  });

  it('evaluates every compare target with every operator', async () => {
    const { client } = target();
    const key = target().prefix();
    // Servers issue IDs of this size. As doubles, neighbouring ones are equal.
    const { ID } = await client.leaseGrant({ TTL: 60, ID: 2n ** 63n - 2000n + BigInt(Date.now() % 1000) });
    const created = (await client.put({ key, value: 'm' })).header.revision;
    await client.put({ key, value: 'm' });
    const modified = (await client.put({ key, value: 'm', lease: ID })).header.revision;
    const at = (result: CompareResult, delta: -1 | 0 | 1): Compare[] => {
      const d = BigInt(delta);
      return [
        { key, result, target: 'VERSION', version: 3n + d },
        { key, result, target: 'CREATE', create_revision: created + d },
        { key, result, target: 'MOD', mod_revision: modified + d },
        { key, result, target: 'LEASE', lease: ID + d },
        { key, result, target: 'VALUE', value: delta < 0 ? 'lz' : delta > 0 ? 'ma' : 'm' },
      ];
    };
    for (const [result, expected] of Object.entries(operators) as [CompareResult, [boolean, boolean, boolean]][]) {
      for (const delta of [-1, 0, 1] as const) {
        for (const compare of at(result, delta)) {
          const outcome = { result, target: compare.target, delta, holds: await holds(compare) };
          expect(outcome).toEqual({ ...outcome, holds: expected[delta + 1] });
        }
      }
    }
  });

  it('compares values as bytes', async () => {
    const key = target().prefix();
    await target().client.put({ key, value: Uint8Array.of(0x80) });
    expect(await holds({ key, target: 'VALUE', result: 'GREATER', value: Uint8Array.of(0x7f, 0xff) })).toBe(true);
    expect(await holds({ key, target: 'VALUE', result: 'LESS', value: Uint8Array.of(0x80, 0x00) })).toBe(true);
    expect(await holds({ key, target: 'VALUE', result: 'GREATER', value: '' })).toBe(true);
  });

  it('treats a missing key as having version, revisions and lease 0', async () => {
    const key = `${target().prefix()}missing`;
    expect(await holds({ key, target: 'VERSION', version: 0 })).toBe(true);
    expect(await holds({ key, target: 'CREATE', create_revision: 0 })).toBe(true);
    expect(await holds({ key, target: 'MOD', mod_revision: 0 })).toBe(true);
    expect(await holds({ key, target: 'LEASE', lease: 0 })).toBe(true);
    expect(await holds({ key, target: 'MOD', result: 'LESS', mod_revision: 1 })).toBe(true);
    expect(await holds({ key, target: 'VERSION', result: 'GREATER', version: 0 })).toBe(false);
    expect(await holds({ key, target: 'VERSION', result: 'NOT_EQUAL', version: 0 })).toBe(false);
    expect(await holds({ key, target: 'CREATE', result: 'GREATER', create_revision: -1 })).toBe(true);
  });

  it('a value comparison on a missing key is false for every operator', async () => {
    const key = `${target().prefix()}missing`;
    for (const result of Object.keys(operators) as CompareResult[]) {
      expect(await holds({ key, target: 'VALUE', result, value: '' })).toBe(false);
      expect(await holds({ key, target: 'VALUE', result, value: 'x' })).toBe(false);
    }
  });

  it('treats a deleted key as missing', async () => {
    const { client } = target();
    const key = target().prefix();
    await client.put({ key });
    await client.deleteRange({ key });
    expect(await holds({ key, target: 'MOD', mod_revision: 0 })).toBe(true);
  });

  it('compares with 0 or an empty value when the operand is omitted', async () => {
    const { client } = target();
    const key = target().prefix();
    expect(await holds({ key, target: 'MOD' })).toBe(true);
    await client.put({ key, value: 'v' });
    expect(await holds({ key, target: 'VERSION', result: 'GREATER' })).toBe(true);
    expect(await holds({ key, target: 'LEASE' })).toBe(true);
    expect(await holds({ key, target: 'VALUE' })).toBe(false);
    expect(await holds({ key, target: 'VALUE', result: 'GREATER' })).toBe(true);
    // The operand is a version but the target is MOD, so mod_revision defaults to 0.
    expect(await holds({ key, target: 'MOD', result: 'GREATER', version: 2n ** 40n })).toBe(true);
  });

  it('a compare with an unknown operator is true', async () => {
    const key = target().prefix();
    await target().client.put({ key, value: 'v' });
    expect(await holds({ key, target: 'VERSION', result: 9, version: 77 })).toBe(true);
  });

  it('a txn succeeds only if all its compares are true', async () => {
    const { client } = target();
    const key = target().prefix();
    await client.put({ key, value: 'v' });
    const yes: Compare = { key, target: 'VERSION', version: 1 };
    const no: Compare = { key, target: 'VERSION', version: 2 };
    expect(await holds(yes, yes)).toBe(true);
    expect(await holds(yes, no)).toBe(false);
    expect(await holds(no, yes)).toBe(false);
  });

  it('a compare over a range is true only if it holds for every key', async () => {
    const { client } = target();
    const prefix = target().prefix();
    for (const name of ['a', 'b', 'c']) await client.put({ key: prefix + name, value: 'v' });
    const all = { ...under(prefix), target: 'VERSION', version: 1 } as const;
    expect(await holds(all)).toBe(true);
    expect(await holds({ ...under(prefix), target: 'VALUE', value: 'v' })).toBe(true);
    await client.put({ key: `${prefix}b`, value: 'w' });
    expect(await holds(all)).toBe(false);
    expect(await holds({ ...under(prefix), target: 'VALUE', value: 'v' })).toBe(false);
    expect(await holds({ ...all, result: 'LESS', version: 3 })).toBe(true);
    expect(await holds({ key: `${prefix}c`, range_end: `${prefix}d`, target: 'VERSION', version: 1 })).toBe(true);
    expect(await holds({ key: `${prefix}a`, range_end: OPEN_END, target: 'VERSION', result: 'GREATER' })).toBe(true);
  });

  it('treats an empty range like a single missing key', async () => {
    const prefix = target().prefix();
    expect(await holds({ ...under(prefix), target: 'VERSION', version: 0 })).toBe(true);
    expect(await holds({ ...under(prefix), target: 'VERSION', result: 'GREATER', version: 0 })).toBe(false);
    expect(await holds({ ...under(prefix), target: 'VALUE', value: '' })).toBe(false);
    expect(await holds({ key: `${prefix}b`, range_end: `${prefix}a`, target: 'MOD', mod_revision: 0 })).toBe(true);
  });
});
