/** Whose NOSPACE alarm a member lifts. */
import { beforeEach, expect, test, vi } from 'vitest';
import { Alarms } from '#core/apply/alarms.ts';
import { AlarmType } from '#core/gen/rpc.ts';
import { Cluster } from '#core/membership/cluster.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { ServerCore, type CoreDeps } from '#server/core.ts';
import { QuotaMonitor, type QuotaMonitorDeps } from '#server/background/quota-monitor.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const { NOSPACE } = AlarmType;
const SELF = 1n;
const OTHER = 2n;
/** Of no member, and of none that was removed. */
const STRANGER = 42n;
const QUOTA = 1000 * 1024;

let clock: ManualClock;
let alarms: Alarms;
let cluster: Cluster;
let core: ServerCore;
let usedBytes: number;
/** Somebody else changes the same alarm just before this member does. */
let isForestalled: boolean;

beforeEach(() => {
  clock = new ManualClock();
  alarms = new Alarms({ put: () => {}, delete: () => {}, keys: () => [] });
  cluster = new Cluster({ put: () => {}, delete: () => {}, rows: () => [] });
  for (const id of [SELF, OTHER]) {
    cluster.add({ id, name: `m${id}`, peerURLs: [`http://${id}`], clientURLs: [], isLearner: false });
  }
  usedBytes = 0;
  isForestalled = false;
  const backend = { sizeBytes: () => usedBytes, sizeInUseBytes: () => usedBytes };
  const limits = { quotaBytes: QUOTA };
  const store = { totals: { putBytes: 0 } };
  const shared = { alarms, backend, clock, cluster, limits, logger: silentLogger, memberId: SELF, store };
  core = new ServerCore({ ...shared, pendingBytes: () => 0 } as unknown as CoreDeps);
  vi.spyOn(core, 'raiseNoSpaceAlarm').mockImplementation((id) => {
    alarms.activate(id, NOSPACE);
    return Promise.resolve();
  });
  vi.spyOn(core, 'clearNoSpaceAlarm').mockImplementation((id) => {
    if (isForestalled) alarms.deactivate(id, NOSPACE);
    return Promise.resolve(alarms.deactivate(id, NOSPACE) !== undefined);
  });
  const parts = { ...shared, core } as unknown as QuotaMonitorDeps;
  new QuotaMonitor(parts, { liftsAlarm: true, rewrite: () => Promise.resolve() }).start();
});

/** Whose alarms are set after some looks. */
async function later(): Promise<bigint[]> {
  for (let look = 0; look < 3; look++) {
    clock.advance(1000);
    await new Promise((resolve) => setImmediate(resolve));
  }
  return alarms.list(NOSPACE).map(({ memberID }) => memberID);
}

test('its own, once there is room, but not what a person has raised', async () => {
  usedBytes = QUOTA;
  await core.raiseNoSpace();
  expect(await later()).toEqual([SELF]);
  usedBytes = 0;
  expect(await later()).toEqual([]);
  alarms.activate(SELF, NOSPACE);
  expect(await later()).toEqual([SELF]);
});

test('its own of before a restart, which the log brings after the start', async () => {
  alarms.activate(SELF, NOSPACE);
  core.noteEarlierAlarms();
  expect(await later()).toEqual([]);
});

test('that of another member when that one is removed', async () => {
  alarms.activate(OTHER, NOSPACE);
  core.noteEarlierAlarms();
  expect(await later()).toEqual([OTHER]);
  cluster.remove(OTHER);
  expect(await later()).toEqual([]);
});

test('one that came with restored data, but none that a person has raised in no member’s name', async () => {
  for (const id of [0n, STRANGER]) alarms.activate(id, NOSPACE);
  core.noteEarlierAlarms();
  expect(await later()).toEqual([0n]);
  alarms.activate(STRANGER, NOSPACE);
  expect(await later()).toEqual([0n, STRANGER]);
});

test('again, if another request cleared it briefly just before', async () => {
  await core.raiseNoSpace();
  isForestalled = true;
  expect(await later()).toEqual([]);
  isForestalled = false;
  alarms.activate(SELF, NOSPACE);
  expect(await later()).toEqual([]);
});

test('a defragmentation waits until its copy fits on the volume', async () => {
  const volumes = { refresh: () => {}, spareBytes: 4e8 };
  const backend = { sizeBytes: () => 9e8, sizeInUseBytes: () => 5e8 };
  const deps = { backend, clock, volumes, limits: { quotaBytes: 1e9 }, store: { totals: { putBytes: 0 } } };
  const rewrite = vi.fn<() => Promise<void>>(() => Promise.resolve());
  new QuotaMonitor(deps as unknown as QuotaMonitorDeps, { liftsAlarm: false, rewrite }).start();
  await later();
  expect(rewrite).not.toHaveBeenCalled();
  volumes.spareBytes = 6e8;
  await later();
  expect(rewrite).toHaveBeenCalled();
});
