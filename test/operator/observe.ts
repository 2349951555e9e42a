/** Brings the model up to date. Checks that every quorum serves all that it owes, and that no member shows an empty store. */
import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '#core/base/thrown.ts';
import { call, hex, keysOf, reachPeerPort } from './client.ts';
import type { Machine } from './machine.ts';
import { ensure, Violation, type Cluster, type Invariant, type World } from './world.ts';
import { write } from './writer.ts';

/** It only ends a hang. */
const WAIT_MS = 90_000;
const POLL_MS = 200;

/** Repeats `attempt` while it throws anything but a Violation. */
export async function awaited<T>(invariant: Invariant, what: string, attempt: () => T | Promise<T>): Promise<T> {
  for (const deadlineMs = performance.now() + WAIT_MS; ; await sleep(POLL_MS)) {
    try {
      return await attempt();
    } catch (error) {
      if (error instanceof Violation) throw error;
      ensure(performance.now() < deadlineMs, invariant, `waited in vain until ${what}: ${messageOf(error)}`);
    }
  }
}

export function observe(world: World): Promise<void> {
  return awaited('quorum', 'every quorum serves', async () => {
    for (const machine of world.machines) await identify(world, machine);
    for (const cluster of world.clusters.values()) await checkCluster(world, cluster);
  });
}

async function identify(world: World, machine: Machine): Promise<void> {
  const { run } = machine.host;
  // Without a quorum, a member never gets further than its peer port.
  if (run?.state === 'starting') await reachPeerPort(machine);
  if (run?.state !== 'ready' || world.identities.get(machine)?.run === run) return;
  const { header } = await call(machine, 'maintenance/status', {});
  const id = hex(header.cluster_id);
  const cluster = world.clusters.get(id) ?? { id, members: [], owed: new Map() };
  if (cluster.members.length === 0) await listMembers(world, cluster, machine);
  world.clusters.set(id, cluster);
  world.identities.set(machine, { cluster, id: hex(header.member_id), run, hasData: true });
}

async function listMembers(world: World, cluster: Cluster, machine: Machine, linearizable = true): Promise<void> {
  const { members = [] } = await call(machine, 'cluster/member/list', { linearizable });
  cluster.members = members
    .map(({ ID, name = '', peerURLs: [url = ''], isLearner = false }) => {
      const at = world.machines.find(({ address }) => address === new URL(url).hostname)!;
      return { id: hex(ID), name, machine: at, isLearner };
    })
    .sort((a, b) => a.machine.name.localeCompare(b.machine.name));
}

async function checkCluster(world: World, cluster: Cluster): Promise<void> {
  const ready = world.holders(cluster).filter(({ isReady }) => isReady);
  if (world.quorum(cluster).length === 0) {
    // After a removal, fewer voters are a quorum. No member applies one before it is committed.
    for (const machine of ready) {
      const own = { ...cluster };
      await listMembers(world, own, machine, false);
      const isSubset = own.members.every(({ id }) => cluster.members.some((member) => member.id === id));
      if (isSubset && own.members.length < cluster.members.length && (await isLeader(machine)))
        await listMembers(world, cluster, machine);
    }
  }
  const waiting = world.quorum(cluster).find(({ isReady }) => !isReady);
  const first = world.quorum(cluster).find(({ isReady }) => isReady);
  if (first !== undefined) await listMembers(world, cluster, first);
  if (waiting !== undefined) throw new Error(`${waiting.name} is not ready`);
  for (const machine of world.holders(cluster).filter(({ isReady }) => isReady)) {
    const serves = world.quorum(cluster).includes(machine);
    // Outside a quorum, a member may lag, but it has at least the first key.
    const owed = [...cluster.owed].sort((a, b) => a[1] - b[1]).slice(0, serves ? Infinity : 1);
    const keys = await keysOf(machine, !serves);
    const lost = owed.filter(([key]) => !keys.has(key)).map(([, revision]) => revision);
    ensure(
      lost.length === 0,
      'writes',
      `${machine.name} lacks ${lost.length} of ${owed.length} writes, from revision ${lost[0]} on`,
    );
    world.count('check', 'reads of all keys');
  }
}

export async function isLeader(machine: Machine): Promise<boolean> {
  const { header, leader } = await call(machine, 'maintenance/status', {});
  return leader === header.member_id;
}

export function leaderOf(world: World): Promise<Machine> {
  return awaited('quorum', 'a member leads', async () => {
    for (const machine of world.quorum()) if (await isLeader(machine)) return machine;
    throw new Error('none does');
  });
}

/** Resolves to the revision. */
export function requireWrite(world: World, machine: Machine): Promise<number> {
  return awaited('quorum', `${machine.name} takes a write`, () => write(world, machine));
}
