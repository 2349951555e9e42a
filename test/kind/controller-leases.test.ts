/**
 * kube-controller-manager and kube-scheduler keep their leases, at the default timeouts, while one member is faulty.
 *
 * The topology is external: one API server with the endpoints of all three members. Docker restarts a killed member
 * without the kubelet's backoff. Stacked kubeadm is not covered: its API servers know only their local member, so
 * their controllers depend on how soon the kubelet restarts that member.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { faultyDisksUnavailable } from '../support/faulty-disk.ts';
import { sample } from '../support/metrics.ts';
import { addressOf, docker, eventually, kubectl, KIND, STEP_TIMEOUT_MS } from './support/commands.ts';
import { buildFaultyDiskImage } from './support/images.ts';
import { CONTROL_PLANE, KindCluster } from './support/kind-cluster.ts';
import { lacks } from '../support/needs.ts';

const CONTROLLERS = ['kube-controller-manager', 'kube-scheduler'];
const KILLS = 10;
const SLOW_MS = 60_000;
const WAIT_MS = 60_000;
const VOLUME = '/var/lib/quorate';

interface Lease {
  readonly holderIdentity: string;
  readonly leaseDurationSeconds: number;
  readonly leaseTransitions: number;
  readonly renewTime: string;
}

/** Waits until both leases are renewed after this call. Resolves to what a lost lease or a restart would change. */
function holdersAfterRenewal(timeoutMs = WAIT_MS): Promise<object> {
  const sinceMs = Date.now();
  const get = (...args: string[]): Promise<string> => kubectl('get', '-n', 'kube-system', ...args);
  return eventually(async () => {
    const { items } = JSON.parse(await get('leases', ...CONTROLLERS, '-o=json')) as { items: { spec: Lease }[] };
    const leases = items.map(({ spec: { renewTime, ...lease } }) => {
      expect(Date.parse(renewTime), `renewal by ${lease.holderIdentity}`).toBeGreaterThan(sinceMs);
      return lease;
    });
    expect(leases.map((lease) => lease.leaseDurationSeconds)).toEqual([15, 15]);
    const pods = CONTROLLERS.map((name) => `${name}-${CONTROL_PLANE}`);
    const format = '-o=jsonpath={.items[*].status.containerStatuses[0].state.running.startedAt}';
    const startedAt = (await get('pods', ...pods, format)).split(' ');
    expect(startedAt).toHaveLength(CONTROLLERS.length);
    return { leases, startedAt };
  }, timeoutMs);
}

function metric(member: string, name: string): Promise<number> {
  return eventually(async () => sample(`${await addressOf(member)}:2381`, name), WAIT_MS);
}

function leaderAmong(members: readonly string[]): Promise<string> {
  return eventually(async () => {
    const leads = await Promise.all(members.map((member) => metric(member, 'etcd_server_is_leader')));
    expect(leads.filter(Boolean), `leaders among ${members.join()}`).toHaveLength(1);
    return members[leads.indexOf(1)]!;
  }, WAIT_MS);
}

async function walSyncs(member: string): Promise<{ count: number; seconds: number }> {
  const name = 'etcd_disk_wal_fsync_duration_seconds';
  return { count: await metric(member, `${name}_count`), seconds: await metric(member, `${name}_sum`) };
}

describe.skipIf(lacks(KIND, faultyDisksUnavailable))(
  'the leader leases of kube-controller-manager and kube-scheduler',
  { timeout: STEP_TIMEOUT_MS },
  () => {
    let members: readonly string[];
    let holders: object;

    beforeAll(async () => {
      const image = await buildFaultyDiskImage(VOLUME);
      const flags = [`--data-dir=${VOLUME}/data`];
      ({ members } = await KindCluster.start({ members: 3, tls: true, leaderElection: true, image, flags }));
    }, STEP_TIMEOUT_MS);

    beforeEach(async () => {
      holders = await holdersAfterRenewal(5 * WAIT_MS);
    }, STEP_TIMEOUT_MS);

    afterAll(() => KindCluster.stop(), STEP_TIMEOUT_MS);

    test(`are kept through ${KILLS} kills of the Raft leader`, async () => {
      for (let kill = 1; kill <= KILLS; kill++) {
        const leader = await leaderAmong(members);
        await docker('kill', leader);
        try {
          expect(await docker('wait', leader), 'the exit status of SIGKILL').toBe('137');
          const successor = await leaderAmong(members.filter((member) => member !== leader));
          expect(await holdersAfterRenewal(), `after kill ${kill}`).toEqual(holders);
          console.info(`kill ${kill}: ${successor} took over from ${leader}`);
        } finally {
          await docker('start', leader);
        }
        await eventually(() => docker('exec', leader, 'quorate', 'health', '--of-process', '1'));
        expect(await holdersAfterRenewal(), `after restart ${kill}`).toEqual(holders);
      }
    });

    test("are kept through a minute in which the Raft leader's disk takes 500 ms per sync, and a metric reports the slow disk", async () => {
      const slow = await leaderAmong(members);
      // The control file of test/support/faulty-disk.c. The image has no shell.
      await docker('exec', slow, 'node', '--eval', `fs.writeFileSync('${VOLUME}/data.slow', '')`);
      const before = await walSyncs(slow);
      await sleep(SLOW_MS);
      expect(await holdersAfterRenewal()).toEqual(holders);

      const after = await walSyncs(slow);
      const syncs = after.count - before.count;
      const meanMs = (1000 * (after.seconds - before.seconds)) / syncs;
      console.info(`${slow}: ${syncs} WAL syncs, mean ${Math.round(meanMs)} ms; holders: ${JSON.stringify(holders)}`);
      // Each controller renews every 2 s.
      expect(syncs).toBeGreaterThan(20);
      expect(meanMs).toBeGreaterThan(450);
      await eventually(async () => expect(await metric(slow, 'quorate_disk_slower_than_peers')).toBe(1), WAIT_MS);
    });
  },
);
