import { expect, test } from 'vitest';
import { ClientPool } from '#server/callers/client-pool.ts';

const MIB = 1024 ** 2;

test('connections and watches shrink the budget, and exhaust the pool at a quarter of it', () => {
  const pool = new ClientPool(32 * MIB, 128 * MIB);
  const state = (): [number, boolean] => [pool.budgetBytes / MIB, pool.isExhausted];
  pool.connectionsChanged(64 * MIB);
  expect(state()).toEqual([32, false]);
  pool.setWatchBytes(48 * MIB);
  expect(state()).toEqual([8, false]);
  pool.connectionsChanged(1);
  expect(state()).toEqual([8, true]);
  expect(pool.isExhaustedForWatches).toBe(false);
  pool.setWatchBytes(56 * MIB);
  expect(pool.isExhaustedForWatches).toBe(true);
  pool.setWatchBytes(0);
  pool.connectionsChanged(-64 * MIB);
  expect(state()).toEqual([32, false]);
});

test('half of the memory for large writers is kept for preferred ones', () => {
  const pool = new ClientPool(8 * MIB, 32 * MIB);
  const added = [false, false, false, true, true, true].map((isPreferred) => pool.tryAddLargeWriter(isPreferred));
  expect(added).toEqual([true, true, false, true, true, false]);
  pool.removeLargeWriter();
  expect([pool.usedBytes, pool.tryAddLargeWriter(true)]).toEqual([3 * MIB, true]);
});

test('streaming calls shrink the budget, and cannot exhaust the pool alone', () => {
  const pool = new ClientPool(32 * MIB, 128 * MIB);
  expect([pool.tryAddStream(64 * MIB), pool.tryAddStream(1), pool.isExhausted]).toEqual([true, false, false]);
  pool.connectionsChanged(32 * MIB);
  expect(pool.budgetBytes).toBe(16 * MIB);
  pool.removeStream(64 * MIB);
  pool.connectionsChanged(90 * MIB);
  expect(pool.tryAddStream(1)).toBe(false);
});
