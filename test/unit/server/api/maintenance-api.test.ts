import { expect, test } from 'vitest';
import { silentLogger } from '#core/ports/logger.ts';
import type { Caller } from '#server/callers/caller.ts';
import type { Flusher } from '#server/state/flusher.ts';
import { MaintenanceApi, type MaintenanceApiDeps } from '#server/api/maintenance-api.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

test.each([undefined, new Error('no space left')])(
  'a requested defragmentation reports its start and end to the health service, and an automatic one does not (error: %s)',
  async (error) => {
    const seen: unknown[] = [];
    const flusher = { flush: (done: () => void) => done(), hold: (ready: () => void) => ready(), release: () => {} };
    const parts = {
      authenticator: { requireAdmin: () => Promise.resolve() },
      backend: {
        sizeBytes: () => 1,
        defragment: (done: (error: Error | undefined) => void) => {
          seen.push('defragment');
          done(error);
        },
      },
      store: { buffer: { refreshBase: () => {} } },
      logger: silentLogger,
      clock: new ManualClock(),
    };
    const api = new MaintenanceApi(parts as unknown as MaintenanceApiDeps, flusher as unknown as Flusher);
    api.onDefragment = (isUnderWay) => void seen.push(isUnderWay);
    const outcome = await api.defragment({} as Caller).then(
      () => undefined,
      (failure: unknown) => failure,
    );
    expect(outcome).toBe(error);
    await Promise.resolve();
    expect(seen).toEqual([true, 'defragment', false]);
    // An automatic defragmentation is not reported to the health service.
    await api.rewriteDatabase().catch(() => {});
    expect(seen.slice(3)).toEqual(['defragment']);
  },
);

test('four hashes run at a time, and a waiting one is dropped once its client has left', async () => {
  const { promise, resolve } = Promise.withResolvers();
  let begun = 0;
  const parts = {
    authenticator: { requireAdmin: () => Promise.resolve() },
    core: { header: () => ({}) },
    store: { hashJob: () => begun++ },
    jobs: { run: () => promise },
    clock: new ManualClock(),
  };
  const api = new MaintenanceApi(parts as unknown as MaintenanceApiDeps, {} as Flusher);
  const [staying, leaving] = [{ cancelled: false }, { cancelled: false }];
  const calls = [staying, staying, staying, staying, leaving, staying].map((caller) => api.hash(caller as Caller));
  await new Promise(setImmediate);
  expect(begun).toBe(4);
  leaving.cancelled = true;
  resolve({ hash: 1 });
  const results = await Promise.allSettled(calls);
  expect([begun, results[4]?.status, results[5]?.status]).toEqual([5, 'rejected', 'fulfilled']);
});
