import { expect, test } from 'vitest';
import { MaintenanceService } from '#core/gen/services.ts';
import { ServiceRegistry } from '#adapters/rpc/service-registry.ts';
import { registerMaintenance } from '#adapters/rpc/services/maintenance-service.ts';
import type { StreamCall } from '#adapters/rpc/transport.ts';
import type { MaintenanceApi } from '#server/api/maintenance-api.ts';
import type { DatabaseSnapshot } from '#server/state/snapshot-source.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

test('serves four snapshots at a time, and another once one of them has ended and they pin little memory', async () => {
  const opened: PromiseWithResolvers<DatabaseSnapshot>[] = [];
  const open = (): Promise<DatabaseSnapshot> => {
    const snapshot = Promise.withResolvers<DatabaseSnapshot>();
    opened.push(snapshot);
    return snapshot.promise;
  };
  const source = { open, isFull: false };
  const registry = new ServiceRegistry();
  const server = {
    clock: new ManualClock(),
    jobs: { pause: () => new Promise(setImmediate) },
    authenticator: { requireSnapshots: () => Promise.resolve() },
  };
  registerMaintenance(
    registry,
    server as unknown as Parameters<typeof registerMaintenance>[1],
    {} as MaintenanceApi,
    source,
  );
  const method = registry.find(MaintenanceService.methods.Snapshot.path);
  if (method?.kind !== 'server_stream') throw new Error('Snapshot is not served');
  const requestSnapshot = async (): Promise<void> => method.handler({ ctx: {} } as StreamCall, new Uint8Array(0));

  const [first] = [requestSnapshot(), requestSnapshot(), requestSnapshot(), requestSnapshot()];
  void requestSnapshot();
  await new Promise(setImmediate);
  expect(opened).toHaveLength(4);
  source.isFull = true;
  opened[0]?.reject(new Error('gone'));
  await expect(first).rejects.toThrow('gone');
  await new Promise(setImmediate);
  expect(opened).toHaveLength(4);
  source.isFull = false;
  await expect.poll(() => opened.length).toBe(5);
});
