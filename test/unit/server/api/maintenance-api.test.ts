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
    await api.rewriteDatabase(() => {}).catch(() => {});
    expect(seen.slice(3)).toEqual(['defragment']);
  },
);
