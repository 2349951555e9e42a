import { describe, expect, test } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import { isLinearizable, type RegisterOperation } from '../../support/linearizable.ts';

function write(callMs: number, returnMs: number, value: string | undefined): RegisterOperation {
  return { kind: 'write', callMs, returnMs, value };
}

function read(callMs: number, returnMs: number, value: string | undefined): RegisterOperation {
  return { kind: 'read', callMs, returnMs, value };
}

function swap(callMs: number, returnMs: number, from: string, to: string, done?: boolean): RegisterOperation {
  return { kind: 'swap', callMs, returnMs, from, to, done };
}

describe('the linearizability checker', () => {
  test('requires a read to see the last completed write', () => {
    expect(isLinearizable([write(0, 1, 'a'), write(2, 3, 'b'), read(4, 5, 'b')])).toBe(true);
    expect(isLinearizable([write(0, 1, 'a'), write(2, 3, 'b'), read(4, 5, 'a')])).toBe(false);
  });

  test('allows a read concurrent with a write to see either value', () => {
    expect(isLinearizable([write(0, 1, 'a'), write(2, 9, 'b'), read(3, 4, 'a')])).toBe(true);
    expect(isLinearizable([write(0, 1, 'a'), write(2, 9, 'b'), read(3, 4, 'b')])).toBe(true);
  });

  test('rejects a read that goes back to an older value than an earlier read saw', () => {
    expect(isLinearizable([write(0, 1, 'a'), write(2, 9, 'b'), read(3, 4, 'b'), read(5, 6, 'a')])).toBe(false);
  });

  test('allows a write without a response to take effect late or never', () => {
    const lost = write(0, Infinity, 'a');
    expect(isLinearizable([lost, read(5, 6, undefined), read(7, 8, 'a')])).toBe(true);
    expect(isLinearizable([lost, read(5, 6, undefined), read(7, 8, undefined)])).toBe(true);
    expect(isLinearizable([lost, read(5, 6, 'a'), read(7, 8, undefined)])).toBe(false);
  });

  test('treats a deletion as a write of no value', () => {
    expect(isLinearizable([write(0, 1, 'a'), write(2, 3, undefined), read(4, 5, undefined)])).toBe(true);
    expect(isLinearizable([write(0, 1, 'a'), write(2, 3, undefined), read(4, 5, 'a')])).toBe(false);
  });

  test('allows only one of two concurrent swaps from the same value to succeed', () => {
    const first = write(0, 1, 'a');
    const both = [swap(2, 9, 'a', 'b', true), swap(2, 9, 'a', 'c', true)];
    expect(isLinearizable([first, ...both])).toBe(false);
    expect(isLinearizable([first, both[0] as RegisterOperation, swap(2, 9, 'a', 'c', false)])).toBe(true);
  });

  test('accepts a failed swap only if another write, acknowledged or not, may have preceded it', () => {
    expect(isLinearizable([write(0, 1, 'a'), swap(4, 5, 'a', 'b', false)])).toBe(false);
    expect(isLinearizable([write(0, 1, 'a'), write(2, Infinity, 'x'), swap(4, 5, 'a', 'b', false)])).toBe(true);
  });

  test('checks the value that a failed swap reports', () => {
    const failed = { ...swap(4, 5, 'x', 'y', false), found: { value: 'a' } } as RegisterOperation;
    expect(isLinearizable([write(0, 1, 'a'), failed])).toBe(true);
    expect(isLinearizable([write(0, 1, 'b'), failed])).toBe(false);
    expect(isLinearizable([write(0, 1, 'b'), write(2, Infinity, 'a'), failed])).toBe(true);
  });

  test('supports swaps that create or delete the value', () => {
    const create: RegisterOperation = { kind: 'swap', callMs: 0, returnMs: 1, from: undefined, to: 'a', done: true };
    const remove: RegisterOperation = { kind: 'swap', callMs: 2, returnMs: 3, from: 'a', to: undefined, done: true };
    expect(isLinearizable([create, remove, read(4, 5, undefined)])).toBe(true);
    expect(isLinearizable([create, { ...create, callMs: 2, returnMs: 3 }])).toBe(false);
    expect(isLinearizable([create, remove, read(4, 5, 'a')])).toBe(false);
  });
});

/** The history that `clients` clients see of a correct register, with some responses lost. */
function goodHistory(seed: number, count: number, clients: number): RegisterOperation[] {
  const random = new SeededRandom(seed);
  const busyUntil = new Float64Array(clients);
  const calls = Array.from({ length: count }, (_, i) => {
    const client = random.below(clients);
    const callMs = (busyUntil[client] ?? 0) + random.fraction() * 5;
    const happensMs = callMs + random.fraction() * 20;
    busyUntil[client] = happensMs + random.fraction() * 20;
    return { callMs, happensMs, returnMs: busyUntil[client], i, kind: random.below(3), lost: random.below(50) === 0 };
  });
  let value: string | undefined;
  return calls
    .toSorted((a, b) => a.happensMs - b.happensMs)
    .map(({ callMs, returnMs: answeredMs, i, kind, lost }): RegisterOperation => {
      const returnMs = lost && kind > 0 ? Infinity : answeredMs;
      if (kind === 0) return read(callMs, returnMs, value);
      const from = random.below(2) === 0 ? value : `v${random.below(count)}`;
      const done = from === value;
      const found = { value };
      if (kind === 1 || done) value = `v${i}`;
      if (kind === 1) return write(callMs, returnMs, `v${i}`);
      const reported = returnMs === Infinity ? undefined : done;
      return {
        kind: 'swap',
        callMs,
        returnMs,
        from,
        to: `v${i}`,
        done: reported,
        ...(reported === false ? { found } : {}),
      };
    });
}

describe('long histories', () => {
  test('of a correct register pass, and fail if one read is made stale', () => {
    for (let seed = 1; seed <= 5; seed++) {
      const history = goodHistory(seed, 600, 8);
      expect(isLinearizable(history), `seed ${seed}`).toBe(true);
      const at = history.findIndex(({ kind }, i) => kind === 'read' && i > 300);
      const stale = { ...(history[at] as RegisterOperation), value: 'v0' } as RegisterOperation;
      expect(isLinearizable(history.with(at, stale)), `seed ${seed}, read ${at}`).toBe(false);
    }
  });

  test('of 20,000 operations do not overflow the stack', () => {
    const history = Array.from({ length: 20_000 }, (_, i) => write(2 * i, 2 * i + 1, `v${i}`));
    expect(isLinearizable([...history, read(50_000, 50_001, 'v19999')])).toBe(true);
    expect(isLinearizable([...history, read(50_000, 50_001, 'v19998')])).toBe(false);
  });
});
