/** Steps that create clusters, and add or remove members. */
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { achieve, joinOf, pursue, withFlags } from '../advice.ts';
import { execute, invite, succeed } from '../command.ts';
import { BACKUP_INTERVAL_MS, VARIED } from '../effects.ts';
import { clone, reinstall } from '../events.ts';
import type { Machine } from '../machine.ts';
import type { Command, Settings, World } from '../world.ts';
import type { Steps } from './step.ts';

/** Fewer heartbeats save CPU time, and the leader survives the stalls of a busy machine. */
export const RAFT_TIMING: Settings = { 'heartbeat-interval': 400, 'election-timeout': 2000 };
const TIMING = { ...RAFT_TIMING, 'backup-interval': `${BACKUP_INTERVAL_MS}ms` };

export function anySetting(world: World): Settings {
  const [name, values] = world.pick(Object.entries(VARIED));
  return { [name]: world.pick(values) };
}

export function newBackupUrl(world: World): string {
  return `file://${join(world.site.mountPoint, basename(world.file('backup')))}`;
}

export function copyOfKey(world: World, { host }: Machine): string {
  return world.file('key', readFileSync(host.paths.backupKey));
}

export async function found(world: World): Promise<void> {
  const machine = world.machines[0]!;
  const url = world.chance(0.7) ? newBackupUrl(world) : undefined;
  const keyFile =
    url !== undefined && world.chance(0.5) ? world.file('key', randomBytes(32).toString('hex')) : undefined;
  const settings = { ...TIMING, ...anySetting(world), ...(keyFile !== undefined && { 'backup-key-file': keyFile }) };
  const flags = { name: machine.name, 'backup-to': url, san: world.pick([undefined, 'store.example']) };
  await succeed(world, { machine, verb: 'init', flags, settings, founds: true });
  world.main = world.identities.get(machine)!.cluster;
  if (url !== undefined) world.main.backup = { url, keyFile: keyFile ?? copyOfKey(world, machine) };
  const invitation = await invite(world);
  for (const other of world.spares.slice(0, world.pick([1, 2, 2, 2]))) {
    const walDir = world.chance(0.25) ? other.inside(other.host.paths.wal) : undefined;
    await succeed(world, withFlags(joinOf(other, invitation), { 'wal-dir': walDir }));
  }
}

/** Often one that has been in use, which has the more interesting files. */
export function anySpare(world: World): Machine {
  const used = world.spares.filter(({ isInstalled }) => isInstalled);
  return used.length > 0 && world.chance(0.8) ? world.pick(used) : world.spares[0]!;
}

function hasRoom(world: World): boolean {
  return world.main.members.length < 4 && world.spares.length > 1;
}

async function confuseClusters(world: World): Promise<string> {
  const invitation = world.second!;
  const { machine: other, name } = invitation.cluster.members[0]!;
  const machine = world.quorum().find((each) => each.name === name) ?? world.pick(world.quorum());
  const commands: Command[] = [
    joinOf(other, world.pick(world.invitations)),
    withFlags(joinOf(machine, invitation), { name: 'guest' }),
    { machine, verb: 'configure', invitation },
    { machine, verb: 'leave', flags: { name: world.pick(world.quorum()).name, endpoints: other.url } },
    { machine: other, verb: 'leave', flags: { name, endpoints: machine.url } },
  ];
  const command = world.pick(commands);
  return `${command.verb} ${(await execute(world, command)).status === 0 ? 'done' : 'refused'}`;
}

export const MEMBERSHIP: Steps = {
  join: {
    weight: (world) => world.hasQuorum && hasRoom(world) && (world.main.members.length < 3 ? 12 : 1.5),
    run: (world) => achieve(world, joinOf(anySpare(world), world.pick(world.invitations)), world.isHealthy),
  },
  replace: {
    weight: (world) => world.hasQuorum && world.absent.length > 0 && 8,
    leadsTo: ['repeat', 'old-machines-boot', 'examine'],
    run(world) {
      const lost = world.pick(world.absent);
      const staysPut = !world.holders().includes(lost.machine) && world.chance(0.6);
      const machine = staysPut ? lost.machine : anySpare(world);
      const replace = staysPut && world.chance(0.5) ? undefined : lost.name || lost.id;
      const isPossible = lost.machine.host.run === undefined && !lost.machine.isCutOff && !machine.isCutOff;
      return achieve(world, joinOf(machine, world.pick(world.invitations), replace), isPossible);
    },
  },
  leave: {
    weight: (world) => world.hasQuorum && (world.main.members.length > 3 ? 8 : 1),
    leadsTo: ['repeat', 'old-machines-boot', 'second-cluster', 'join'],
    run(world) {
      const { id, name } = world.pick(world.main.members);
      const flags = { name: world.pick([undefined, undefined, id, name || id]) };
      const isPossible = world.isHealthy && world.main.members.length > 1;
      return achieve(world, { machine: world.pick(world.holders()), verb: 'leave', flags }, isPossible);
    },
  },
  clone: {
    weight: (world) => world.hasQuorum && hasRoom(world) && 2.5,
    async run(world) {
      const [original, machine] = [world.pick(world.quorum()), anySpare(world)];
      await clone(world, original, machine, world.chance(0.3));
      const invitation = world.pick(world.invitations);
      const command = world.pick<Command>([
        { machine, verb: 'leave' },
        { machine, verb: 'join', invitation },
        joinOf(machine, invitation),
        { machine, verb: 'configure', settings: anySetting(world) },
        { machine, verb: 'init' },
      ]);
      return `${command.verb} ${(await pursue(world, command)).outcome}`;
    },
  },
  repeat: {
    weight: () => 3,
    async run(world) {
      const isOurs = ({ machine }: Command): boolean =>
        machine !== world.second?.cluster.members[0]?.machine && (machine.isInstalled || machine.host.takesInvitations);
      const fits = ({ verb, machine }: Command): boolean =>
        verb !== 'join' || hasRoom(world) || !world.spares.includes(machine);
      const commands = world.history.filter((command) => isOurs(command) && fits(command));
      if (commands.length === 0) return 'nothing to repeat';
      const command = world.pick(world.chance(0.4) ? commands.slice(-1) : commands);
      return `${command.verb} ${(await pursue(world, command)).outcome}`;
    },
  },
  'init-again': {
    weight: (world) => (world.absent.length > 0 ? 3 : 1.5),
    async run(world) {
      const { machine } = world.pick(world.absent.length > 0 ? world.absent : world.main.members);
      const flags = { name: machine.name, 'backup-to': world.pick([undefined, world.main.backup?.url]) };
      return (await pursue(world, { machine, verb: 'init', flags, settings: anySetting(world) })).outcome;
    },
  },
  'second-cluster': {
    weight: (world) => world.second === undefined && world.isHealthy && world.spares.length > 1 && 1.5,
    leadsTo: ['confuse-clusters'],
    async run(world) {
      const [namesake, machine] = [world.pick(world.quorum()), anySpare(world)];
      await reinstall(world, machine);
      const flags = { name: namesake.name, cacert: namesake.host.paths.ca, 'ca-key': namesake.host.paths.caKey };
      const { status } = await execute(world, { machine, verb: 'init', flags, settings: TIMING, founds: true });
      if (status !== 0) return 'refused';
      world.second = await invite(world, machine);
      return 'done';
    },
  },
  'confuse-clusters': {
    weight: (world) => world.second !== undefined && world.hasQuorum && 3,
    run: confuseClusters,
  },
};
