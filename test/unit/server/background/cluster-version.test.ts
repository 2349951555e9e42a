import { expect, test } from 'vitest';
import type { Command } from '#core/apply/command.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { ClusterVersionMonitor, type ClusterVersionMonitorDeps } from '#server/background/cluster-version.ts';
import { NO_DOWNGRADE } from '#core/membership/versions.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

/** The leader of three members. The peers report the given versions; undefined means no response. */
function setUp(own: string, others: (string | undefined)[], newest?: string) {
  const state = {
    clock: new ManualClock(),
    isLeader: true,
    version: undefined as string | undefined,
    downgrade: NO_DOWNGRADE,
    set: [] as string[],
    others,
    refuse: false,
  };
  const peers = others.map((_, at) => ({ id: BigInt(at + 2), peerURLs: [String(at)] }));
  const parts = {
    memberId: 1n,
    serverVersion: own,
    clock: state.clock,
    logger: silentLogger,
    node: {
      get isLeader() {
        return state.isLeader;
      },
    },
    cluster: {
      get version() {
        return state.version;
      },
      get downgrade() {
        return state.downgrade;
      },
      members: () => [{ id: 1n, peerURLs: ['self'] }, ...peers],
    },
    calls: {
      versions: (urls: readonly string[]) => {
        const server = state.others[Number(urls[0])];
        return server === undefined ? Promise.reject(new Error('no answer')) : Promise.resolve({ server, newest });
      },
    },
  };
  const core = {
    proposeInternal: (command: Command) => {
      if (state.refuse) return Promise.reject(new Error('timed out'));
      if (command.kind === 'downgradeInfoSet') {
        const { enabled, ver } = command.request;
        state.downgrade = { isEnabled: enabled, targetVersion: ver };
        return Promise.resolve(undefined);
      }
      if (command.kind !== 'clusterVersionSet') throw new Error(command.kind);
      state.version = command.request.ver;
      state.set.push(command.request.ver);
      return Promise.resolve(undefined);
    },
  };
  const server = { ...parts, core } as unknown as ClusterVersionMonitorDeps;
  return { state, monitor: new ClusterVersionMonitor(server, 5000) };
}

test('the cluster version is the lowest minor version of all members', async () => {
  const { state, monitor } = setUp('3.6.12', ['3.5.30', '3.6.0']);
  await monitor.decide();
  expect(state.set).toEqual(['3.5.0']);
});

test('the cluster version is set to 3.0.0 while a member does not respond, and is raised only once all members respond', async () => {
  const { state, monitor } = setUp('3.6.12', ['3.6.1', undefined]);
  await monitor.decide();
  await monitor.decide();
  expect(state.set).toEqual(['3.0.0']);
  state.others[1] = '3.6.2';
  await monitor.decide();
  expect(state.set).toEqual(['3.0.0', '3.6.0']);
});

test('the cluster version is not lowered without a downgrade', async () => {
  const { state, monitor } = setUp('3.6.12', ['3.5.30', '3.6.0']);
  state.version = '3.6.0';
  await monitor.decide();
  expect(state.set).toEqual([]);
});

test('an unparsable version from a peer does not raise the cluster version', async () => {
  const { state, monitor } = setUp('3.6.12', ['banana', '3.6.0']);
  await monitor.decide();
  await monitor.decide();
  expect(state.set).toEqual(['3.0.0']);
});

test('only the leader decides the cluster version, every four seconds, and retries a failed proposal', async () => {
  const { state, monitor } = setUp('3.6.12', ['3.6.1', '3.6.2']);
  const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
  state.isLeader = false;
  monitor.start();
  state.clock.advance(4000);
  await settle();
  expect(state.set).toEqual([]);
  state.isLeader = true;
  state.refuse = true;
  state.clock.advance(4000);
  await settle();
  state.refuse = false;
  state.clock.advance(3999);
  await settle();
  expect(state.set).toEqual([]);
  state.clock.advance(1);
  await settle();
  expect(state.set).toEqual(['3.6.0']);
  monitor.stop();
  state.version = undefined;
  state.clock.advance(10_000);
  await settle();
  expect(state.set).toEqual(['3.6.0']);
});

test('a downgrade lowers the cluster version, and stays enabled while members run the newer version', async () => {
  const { state, monitor } = setUp('3.6.12', ['3.6.1', '3.6.2']);
  const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
  state.version = '3.6.0';
  state.downgrade = { isEnabled: true, targetVersion: '3.5.0' };
  monitor.start();
  state.clock.advance(4000);
  await settle();
  expect(state.set).toEqual(['3.5.0']);
  state.clock.advance(4000);
  await settle();
  expect([state.set, state.downgrade.isEnabled]).toEqual([['3.5.0'], true]);
  state.downgrade = NO_DOWNGRADE;
  await monitor.decide();
  expect(state.set).toEqual(['3.5.0', '3.6.0']);
  monitor.stop();
});

test('a downgrade stays enabled while every member could run a newer version, and can continue to the next lower version', async () => {
  const { state, monitor } = setUp('3.7.4', ['3.6.0', '3.6.0'], '3.7.4');
  const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
  state.version = '3.6.0';
  state.downgrade = { isEnabled: true, targetVersion: '3.6.0' };
  monitor.start();
  state.clock.advance(5000);
  await settle();
  expect(state.downgrade).toEqual({ isEnabled: true, targetVersion: '3.6.0' });
  state.downgrade = { isEnabled: true, targetVersion: '3.5.0' };
  await monitor.decide();
  expect(state.set).toEqual(['3.5.0']);
  monitor.stop();
});

test('a downgrade ends when all members report the target version', async () => {
  const { state, monitor } = setUp('3.5.30', ['3.5.1', undefined]);
  const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
  state.version = '3.5.0';
  state.downgrade = { isEnabled: true, targetVersion: '3.5.0' };
  monitor.start();
  state.clock.advance(5000);
  await settle();
  expect(state.downgrade.isEnabled).toBe(true);
  state.others[1] = '3.5.9';
  state.clock.advance(5000);
  await settle();
  expect(state.downgrade.isEnabled).toBe(false);
  monitor.stop();
});
