import { expect, test, vi } from 'vitest';
import { encodeLeaseGrantRequest } from '#core/gen/rpc.ts';
import { LeaseService } from '#core/gen/services.ts';
import type { Logger } from '#core/ports/logger.ts';
import { Load } from './loads.ts';
import { startMember } from './member.ts';

test("at the limit on leases, the client gets etcd's error, and the metric and the log name the limit", async () => {
  const warn = vi.fn<Logger['warn']>();
  const rig = await startMember(256, warn);
  Object.defineProperty(rig.member.server.limits, 'leasesMax', { value: 1 });
  const load = new Load(rig, () => [LeaseService.methods.LeaseGrant.path, encodeLeaseGrantRequest({ TTL: 100 })]);
  await load.once(1);
  await load.once(1);
  expect([load.served, ...load.errors]).toEqual([1, 'etcdserver: too many requests']);
  expect(rig.registry.expose()).toContain('quorate_client_refusals_total{limit="leases"} 1');
  expect(rig.refusals.count('pending-requests')).toBe(0);
  expect(warn).toHaveBeenCalledWith(
    expect.stringMatching(/leases.*raise the memory limit/),
    expect.objectContaining({ limit: 'leases' }),
  );
});
