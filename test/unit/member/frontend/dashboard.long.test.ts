import { expect, onTestFinished, test, vi } from 'vitest';
import type { HttpRequest } from '#adapters/http/http-message.ts';
import { etcdError } from '#core/base/etcd-error.ts';
import { openDashboard, type DashboardDeps } from '#member/frontend/dashboard.ts';
import type { Caller } from '#server/callers/caller.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

vi.mock('#adapters/http/ui/assets.ts', () => ({ loadAssets: async () => ({}) }));

const server = {
  clusterId: 1n,
  memberId: 2n,
  cluster: { members: () => [] },
  node: { leader: 2n },
  store: {},
  alarms: { list: () => [] },
  auth: { enabled: true },
  core: { quotaUsedBytes: () => 0 },
  authenticator: {
    async requireUser({ token }: Caller): Promise<void> {
      if (token !== 'valid') throw etcdError(token === undefined ? 'UserEmpty' : 'InvalidAuthToken');
    },
  },
};

test('the dashboard lists the backup only for a client that has logged in', async () => {
  const listBackup = vi.fn<() => Promise<[]>>(async () => []);
  const deps = { server, maintenance: { ownStatus: () => ({}) }, clock: new ManualClock(), listBackup };
  const { dashboard, close } = await openDashboard(deps as unknown as DashboardDeps);
  onTestFinished(close);
  const poll = (token?: string) => {
    const header = (name: string) => (name === 'authorization' ? token : undefined);
    return dashboard.handle({ method: 'GET', path: '/ui/api/cluster', header } as HttpRequest, false);
  };

  expect([await poll(), await poll('expired')]).toMatchObject([{ status: 401 }, { status: 401 }]);
  expect(listBackup).not.toHaveBeenCalled();
  expect(JSON.parse((await poll('valid')).body as string)).toMatchObject({ backups: { snapshots: [] } });
  expect(listBackup).toHaveBeenCalledOnce();
});
