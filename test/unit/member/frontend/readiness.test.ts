import { expect, test } from 'vitest';
import { diskStalled } from '#core/base/etcd-error.ts';
import { ServerHealth } from '#member/frontend/health.ts';
import type { MemberStatus } from '#server/status.ts';
import { statusWith } from '../../server/support/statuses.ts';

function healthOf(status: () => MemberStatus, read: Promise<string>, listeners = new Set<() => void>()): ServerHealth {
  const onChange = (listener: () => void): (() => boolean) => {
    listeners.add(listener);
    return () => listeners.delete(listener);
  };
  return new ServerHealth({ disk: { onChange } } as never, { range: () => read } as never, status);
}

test.each([
  ['in doubt', statusWith('isInDoubt'), 'read'],
  ['damaged', statusWith('isDamaged'), 'the member is restarting to repair damaged data'],
  ['a stalled sole voter', statusWith('isStalled', 'isSoleVoter'), diskStalled().message],
])(
  'the readiness read fails on damage or a disk stall, but not on mere doubt: a member that is %s',
  async (_name, status, outcome) => {
    const check = healthOf(() => status, Promise.resolve('read')).linearizableRead();
    expect(await check.catch((error: unknown) => (error as Error).message)).toBe(outcome);
  },
);

test('a disk stall fails a readiness check whose read is still waiting', async () => {
  let status = statusWith();
  const listeners = new Set<() => void>();
  const check = healthOf(() => status, new Promise(() => {}), listeners).linearizableRead();
  status = statusWith('isStalled');
  for (const listener of listeners) listener();
  await expect(check).rejects.toThrow(diskStalled().message);
  expect(listeners.size).toBe(0);
});
