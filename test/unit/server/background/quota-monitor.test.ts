/** Which NOSPACE alarms a member clears. */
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
/** The ID of neither a current nor a removed member. */
const UNKNOWN_ID = 42n;
const QUOTA = 1000 * 1024;

let clock: ManualClock;
let alarms: Alarms;
let cluster: Cluster;
let core: ServerCore;
let usedBytes: number;
/** Another request changes the same alarm just before this member does. */
let isChangedConcurrently: boolean;

beforeEach(() => {
  clock = new ManualClock();
  alarms = new Alarms({ put: () => {}, delete: () => {}, keys: () => [] });
  cluster = new Cluster({ put: () => {}, delete: () => {}, rows: () => [] });
  for (const id of [SELF, OTHER]) {
    cluster.add({ id, name: `m${id}`, peerURLs: [`http://${id}`], clientURLs: [], isLearner: false });
  }
  usedBytes = 0;
  isChangedConcurrently = false;
  const backend = { sizeBytes: () => usedBytes, sizeInUseBytes: () => usedBytes, dataBytes: () => usedBytes };
  const limits = { quotaBytes: QUOTA };
  const store = { totals: { putBytes: 0 } };
  const shared = { alarms, backend, clock, cluster, limits, logger: silentLogger, memberId: SELF, store };
  core = new ServerCore({ ...shared, pendingDataBytes: () => 0 } as unknown as CoreDeps);
  vi.spyOn(core, 'raiseNoSpaceAlarm').mockImplementation((id) => {
    alarms.activate(id, NOSPACE);
    return Promise.resolve();
  });
  vi.spyOn(core, 'clearNoSpaceAlarm').mockImplementation((id) => {
    if (isChangedConcurrently) alarms.deactivate(id, NOSPACE);
    return Promise.resolve(alarms.deactivate(id, NOSPACE) !== undefined);
  });
  const parts = { ...shared, core } as unknown as QuotaMonitorDeps;
  new QuotaMonitor(parts, { liftsAlarm: true, rewrite: () => Promise.resolve() }).start();
});

/** The member IDs with an alarm after three checks. */
async function alarmsAfterChecks(): Promise<bigint[]> {
  for (let check = 0; check < 3; check++) {
    clock.advance(1000);
    await new Promise((resolve) => setImmediate(resolve));
  }
  return alarms.list(NOSPACE).map(({ memberID }) => memberID);
}

test("clears its own NOSPACE alarm once there is free space, but not an operator's", async () => {
  usedBytes = QUOTA;
  await core.raiseNoSpace();
  expect(await alarmsAfterChecks()).toEqual([SELF]);
  usedBytes = 0;
  expect(await alarmsAfterChecks()).toEqual([]);
  alarms.activate(SELF, NOSPACE);
  expect(await alarmsAfterChecks()).toEqual([SELF]);
});

test('clears its own NOSPACE alarm from before a restart', async () => {
  alarms.activate(SELF, NOSPACE);
  core.noteEarlierAlarms();
  expect(await alarmsAfterChecks()).toEqual([]);
});

test("clears another member's NOSPACE alarm only once that member is removed", async () => {
  alarms.activate(OTHER, NOSPACE);
  core.noteEarlierAlarms();
  expect(await alarmsAfterChecks()).toEqual([OTHER]);
  cluster.remove(OTHER);
  expect(await alarmsAfterChecks()).toEqual([]);
});

test('clears a NOSPACE alarm of an unknown member ID that existed at startup, but not one raised later or one for ID 0', async () => {
  for (const id of [0n, UNKNOWN_ID]) alarms.activate(id, NOSPACE);
  core.noteEarlierAlarms();
  expect(await alarmsAfterChecks()).toEqual([0n]);
  alarms.activate(UNKNOWN_ID, NOSPACE);
  expect(await alarmsAfterChecks()).toEqual([0n, UNKNOWN_ID]);
});

test('if another request clears its NOSPACE alarm first, it also clears the alarm when that is raised again', async () => {
  await core.raiseNoSpace();
  isChangedConcurrently = true;
  expect(await alarmsAfterChecks()).toEqual([]);
  isChangedConcurrently = false;
  alarms.activate(SELF, NOSPACE);
  expect(await alarmsAfterChecks()).toEqual([]);
});

test('a defragmentation waits until its copy fits on the volume', async () => {
  const volumes = { refresh: () => {}, spareBytes: 4e8 };
  const backend = { sizeBytes: () => 9e8, sizeInUseBytes: () => 5e8, dataBytes: () => 5e8 };
  const deps = { backend, clock, volumes, limits: { quotaBytes: 1e9 }, store: { totals: { putBytes: 0 } } };
  const rewrite = vi.fn<() => Promise<void>>(() => Promise.resolve());
  new QuotaMonitor(deps as unknown as QuotaMonitorDeps, { liftsAlarm: false, rewrite }).start();
  await alarmsAfterChecks();
  expect(rewrite).not.toHaveBeenCalled();
  volumes.spareBytes = 6e8;
  await alarmsAfterChecks();
  expect(rewrite).toHaveBeenCalled();
});

test('a file that is near the quota only because of its index is not defragmented', async () => {
  const backend = { sizeBytes: () => 9e8, sizeInUseBytes: () => 7e8, dataBytes: () => 3e8 };
  const deps = { backend, clock, limits: { quotaBytes: 1e9 }, store: { totals: { putBytes: 0 } } };
  const rewrite = vi.fn<() => Promise<void>>(() => Promise.resolve());
  new QuotaMonitor(deps as unknown as QuotaMonitorDeps, { liftsAlarm: false, rewrite }).start();
  await alarmsAfterChecks();
  expect(rewrite).not.toHaveBeenCalled();
});
