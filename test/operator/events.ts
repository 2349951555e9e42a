/** What happens to machines. No invariant blames a command for it. */
import { cpSync, readdirSync, rmSync } from 'node:fs';
import type { Machine } from './machine.ts';
import { observe } from './observe.ts';
import { namesOf, type World } from './world.ts';

export async function powerOff(world: World, machines: readonly Machine[]): Promise<void> {
  const running = machines.filter(({ host }) => host.run !== undefined);
  if (running.length > 0) world.log(`event: ${namesOf(running)} off`);
  await Promise.all(machines.map(({ host }) => host.stop('SIGKILL')));
}

export async function boot(world: World, machines: readonly Machine[]): Promise<void> {
  world.log(`event: ${namesOf(machines)} on`);
  await Promise.all(machines.map(async ({ host }) => host.boot()));
  await observe(world);
}

export async function loseDisk(world: World, machine: Machine): Promise<void> {
  await powerOff(world, [machine]);
  world.log(`event: ${machine.name} loses its data`);
  for (const dir of [machine.host.paths.data, machine.host.paths.wal]) rmSync(dir, { recursive: true, force: true });
  const identity = world.identities.get(machine);
  if (identity !== undefined) identity.hasData = false;
}

/** A blank machine takes the address. */
export async function reinstall(world: World, machine: Machine): Promise<void> {
  await powerOff(world, [machine]);
  world.log(`event: ${machine.name} is reinstalled`);
  machine.wipe();
  machine.setMounted(true);
  world.identities.delete(machine);
  world.excused.delete(machine);
}

export async function clone(world: World, original: Machine, copy: Machine, withData: boolean): Promise<void> {
  await reinstall(world, copy);
  world.log(`event: ${copy.name} is a clone of ${original.name}, ${withData ? 'with' : 'without'} its data`);
  // A copy of a running member's files would be inconsistent.
  if (withData) await original.host.stop('SIGTERM');
  const filter = (path: string): boolean => withData || path !== original.host.paths.data;
  cpSync(original.disk, copy.disk, { recursive: true, filter });
  if (withData) await boot(world, [original]);
}

/** Replaces any earlier partition. */
export function partition(world: World, cutOff: readonly Machine[]): void {
  const { machines } = world;
  if (machines.every((machine) => machine.isCutOff === cutOff.includes(machine))) return;
  world.log(`event: ${cutOff.length === 0 ? 'the partition ends' : `${namesOf(cutOff)} cut off`}`);
  for (const machine of machines) machine.isCutOff = cutOff.includes(machine);
  for (const machine of machines) machine.block(machines.filter(({ isCutOff }) => isCutOff !== machine.isCutOff));
}

export function unmount(world: World, machine: Machine): void {
  world.log(`event: ${machine.name} loses the backup's volume`);
  machine.setMounted(false);
  world.excused.add(machine);
}

/** As docs/backup.md says, a member that has written to its own disk is restarted. */
export async function mountAll(world: World): Promise<void> {
  for (const machine of world.machines.filter(({ isMounted }) => !isMounted)) {
    world.log(`event: ${machine.name} mounts the backup's volume`);
    machine.setMounted(true);
    world.excused.delete(machine);
    if (machine.host.run === undefined || readdirSync(machine.underMount).length === 0) continue;
    await machine.host.stop('SIGTERM');
    await boot(world, [machine]);
  }
}
