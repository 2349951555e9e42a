/** Ordinary events. Their damage stays until a later step mends it. */
import { setTimeout as sleep } from 'node:timers/promises';
import { boot, loseDisk, mountAll, partition, powerOff, reinstall, unmount } from '../events.ts';
import type { Machine } from '../machine.ts';
import { awaited, leaderOf, observe } from '../observe.ts';
import { namesOf, type World } from '../world.ts';
import { write } from '../writer.ts';
import type { Steps } from './step.ts';

const REJOIN_POLLS = 60;
const UNCOMMITTED_WRITES = 30;

/** An accident never destroys the last copy of the data. */
function canLoseOne(world: World): boolean {
  return world.hasQuorum && (world.holders().length > 1 || world.main.backedUp !== undefined);
}

function canRecoverOnBlank({ machines }: World): boolean {
  return machines.every(({ host }) => host.takesInvitations);
}

function oldMachines(world: World): Machine[] {
  return world.spares.filter(({ isInstalled, host }) => isInstalled && host.run === undefined);
}

function damage(world: World): string {
  return world.hasQuorum ? 'quorum kept' : 'quorum lost';
}

/** The members that a recovery has given up keep no quorum once they reach the new cluster. */
async function checkGivenUpStop(world: World): Promise<void> {
  const { cluster: old, names = [] } = world.main.givenUp ?? {};
  if (old === undefined) return;
  const dialed = world.quorum().filter((machine) => old.members.some((each) => each.machine === machine));
  const mustStop = ({ name, isCutOff }: Machine): boolean =>
    names.includes(name) && dialed.some((each) => each.isCutOff === isCutOff);
  await awaited('quorum', 'the members of the replaced cluster stop', () => {
    const running = world.quorum(old).filter(mustStop);
    if (running.length > 0) throw new Error(`${namesOf(running)} still run`);
  });
  world.count('check', 'returns of given-up members');
}

export async function mend(world: World): Promise<string> {
  partition(world, []);
  await boot(world, world.holders());
  await mountAll(world);
  return world.hasQuorum ? 'quorum' : 'no quorum';
}

export const ACCIDENTS: Steps = {
  'lose-disk': {
    weight: (world) => canLoseOne(world) && 2,
    leadsTo: ['replace', 'repeat', 'init-again', 'recover', 'needless-recovery'],
    async run(world) {
      const machine = world.pick(world.holders());
      await loseDisk(world, machine);
      if (world.chance(0.5)) return damage(world);
      await boot(world, [machine]);
      // It may rejoin by itself, which should not happen in the middle of the next step.
      for (let i = 0; i < REJOIN_POLLS && machine.host.run?.state === 'starting'; i++) await sleep(200);
      return `booted, ${machine.isReady ? 'rejoined' : damage(world)}`;
    },
  },
  'lose-machine': {
    weight: (world) => canLoseOne(world) && (world.holders().length > 1 || canRecoverOnBlank(world)) && 2,
    leadsTo: ['replace', 'init-again', 'recover'],
    async run(world) {
      await reinstall(world, world.pick(world.holders()));
      return damage(world);
    },
  },
  'power-off': {
    weight: (world) => world.hasQuorum && 1.5,
    leadsTo: ['configure', 'leave', 'reboot', 'replace', 'needless-recovery', 'examine', 'join'],
    async run(world) {
      await powerOff(world, [world.pick(world.quorum())]);
      return damage(world);
    },
  },
  partition: {
    weight: (world) => world.isHealthy && world.holders().length > 1 && 3,
    leadsTo: ['lose-quorum', 'needless-recovery', 'replace', 'reboot', 'leave'],
    async run(world) {
      const machine = world.chance(0.7) ? await leaderOf(world) : world.pick(world.quorum());
      partition(world, [machine]);
      // A leader appends these to its log, while the others give the same revisions to other writes.
      for (let i = 0; i < UNCOMMITTED_WRITES; i++) write(world, machine).catch(() => {});
      await observe(world);
      return damage(world);
    },
  },
  'lose-quorum': {
    weight: (world) => world.hasQuorum && world.holders().length > 1 && 2,
    leadsTo: ['recover', 'examine'],
    async run(world) {
      const survivor = world.holders().find(({ isCutOff }) => isCutOff) ?? world.pick(world.holders());
      await powerOff(
        world,
        world.holders().filter((machine) => machine !== survivor),
      );
      return survivor.isCutOff ? 'a cut-off member survives' : 'a member survives';
    },
  },
  'lose-all': {
    weight: (world) => world.hasQuorum && world.main.backedUp !== undefined && 1,
    leadsTo: ['recover', 'init-again'],
    async run(world) {
      const lose = canRecoverOnBlank(world) ? world.pick([loseDisk, reinstall]) : loseDisk;
      await Promise.all(world.main.members.map(({ machine }) => lose(world, machine)));
      return lose === loseDisk ? 'disks' : 'machines';
    },
  },
  'old-machines-boot': {
    weight: (world) => world.hasQuorum && oldMachines(world).length > 0 && 3,
    leadsTo: ['join', 'repeat', 'examine', 'needless-recovery'],
    async run(world) {
      const machines = world.chance(0.6) ? oldMachines(world) : [world.pick(oldMachines(world))];
      await boot(world, machines);
      await checkGivenUpStop(world);
      return machines.length > 1 ? 'several' : 'one';
    },
  },
  unmount: {
    weight: (world) => world.hasQuorum && world.main.backup !== undefined && 2,
    leadsTo: ['join', 'examine', 'lose-quorum'],
    run(world) {
      const onMember = world.chance(0.5);
      for (const machine of onMember ? [world.pick(world.holders())] : world.spares) unmount(world, machine);
      return Promise.resolve(onMember ? 'on a member' : 'on the other machines');
    },
  },
  mend: {
    weight: (world) =>
      (world.holders().some(({ host }) => host.run === undefined) ||
        world.machines.some(({ isCutOff, isMounted }) => isCutOff || !isMounted)) &&
      4,
    run: mend,
  },
};
