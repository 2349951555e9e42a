/** Steps that run `recover`, with and without need. */
import { rmSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { achieve, identityFlags, pursue, withFlags } from '../advice.ts';
import { checkBackup, currentGeneration } from '../backup.ts';
import { call } from '../client.ts';
import { execute, invite, succeed } from '../command.ts';
import { BACKUP_INTERVAL_MS } from '../effects.ts';
import { loseDisk, partition, powerOff, reinstall } from '../events.ts';
import type { Machine, Result } from '../machine.ts';
import { awaited, requireWrite } from '../observe.ts';
import { ensure, namesOf, type Command, type World } from '../world.ts';
import { anySpare } from './membership.ts';
import type { Steps } from './step.ts';

function canRecover({ host, isInstalled }: Machine): boolean {
  return isInstalled || host.takesInvitations;
}

function recoveryOn(world: World, machine: Machine): Command {
  const invitation = machine.isInstalled ? undefined : world.pick(world.invitations);
  return { machine, verb: 'recover', invitation, flags: { apply: true, ...identityFlags(machine) } };
}

async function completeRecovery(world: World, command: Command): Promise<string> {
  // Otherwise the operator learns the names from the command.
  const gone = world.main.members.filter(({ machine }) => machine.host.run === undefined).map(({ id }) => id);
  const outcome = await achieve(
    world,
    withFlags(command, world.chance(0.5) && gone.length > 0 ? { gone: gone.join() } : {}),
    true,
  );
  partition(world, []);
  if (command.machine.host.takesInvitations) await invite(world);
  return outcome;
}

/** For a recovery from the backup. */
function anyOther(world: World): Machine {
  const spare = anySpare(world);
  const member = world.pick(world.main.members.map(({ machine }) => machine).filter(canRecover));
  return spare.host.takesInvitations ? world.pick([spare, member]) : member;
}

export async function recover(world: World): Promise<string> {
  const running = world.holders().filter(({ host }) => host.run !== undefined);
  const survivors = running.length > 0 ? running : world.holders();
  const isAnew = survivors.length === 0 || (world.main.backedUp !== undefined && world.chance(0.2));
  const machine = isAnew ? anyOther(world) : world.pick(survivors);
  if (world.spares.includes(machine)) await reinstall(world, machine);
  const command = recoveryOn(world, machine);
  if (world.chance(0.25)) await execute(world, withFlags(command, { apply: undefined }));
  return `${isAnew ? 'elsewhere' : 'on a survivor'}, ${await completeRecovery(world, command)}`;
}

/** While the cluster serves. A backup with several histories needs a choice, as it does for the recovery itself. */
async function rehearseRewind(world: World, command: Command, earliest: number, unwanted: number): Promise<void> {
  const rehearsal = withFlags(command, { apply: undefined });
  let { text } = await execute(world, rehearsal);
  if (text.includes('choose one with --generation'))
    ({ text } = await execute(world, withFlags(rehearsal, { generation: currentGeneration(world) })));
  const revision = Number(/would recover revision (\d+)/.exec(text)?.[1]);
  ensure(revision >= earliest && revision < unwanted, 'advice', `the rehearsal of a rewind says: ${text}`);
  world.count('check', 'rehearsed rewinds');
}

async function goBack(world: World): Promise<string> {
  const machine = world.pick(world.quorum());
  const hasBackup = world.main.backedUp !== undefined && world.quorum().every(({ isMounted }) => isMounted);
  const flag = hasBackup ? world.pick(['at-revision', 'at-time', 'from']) : 'from';
  const earliest = flag === 'from' ? await requireWrite(world, machine) : (world.main.backedUp ?? 0);
  const value = { 'at-revision': String(earliest), 'at-time': new Date().toISOString(), from: world.file('snapshot') }[
    flag
  ];
  if (flag === 'from')
    await succeed(world, { machine, verb: 'snapshot save', argument: value, flags: { 'dial-timeout': '20s' } });
  // A point in time is exact only to one interval.
  await sleep(BACKUP_INTERVAL_MS);
  const unwanted = await requireWrite(world, machine);
  if (flag !== 'from') await checkBackup(world);
  const command = withFlags(recoveryOn(world, machine), { [flag]: value });
  await rehearseRewind(world, command, earliest, unwanted);
  await powerOff(world, world.holders());
  await completeRecovery(world, command);
  const promised = new Set(world.main.owed.values());
  ensure(
    promised.has(earliest) && !promised.has(unwanted),
    'effect',
    `--${flag} restores no state from revision ${earliest} to before ${unwanted}`,
  );
  return `--${flag}`;
}

/** Deletes the files of all running members. The model has no such state, so the commands run without its checks. */
async function cleanUp(world: World): Promise<string> {
  const members = world.holders();
  const runs = members.map(({ host }) => host.run);
  world.log(`event: a clean-up deletes the data under ${namesOf(members)}`);
  for (const dir of members.flatMap(({ host }) => [host.paths.data, host.paths.wal]))
    rmSync(dir, { recursive: true, force: true, maxRetries: 10 });
  const revisionOf = async (machine: Machine): Promise<number> => {
    const { header, errors = [] } = await call(machine, 'maintenance/status', {});
    if (!errors.join().includes('WAL')) throw new Error(`${machine.name} reports no deletion`);
    return Number(header.revision);
  };
  const revisions = await awaited('effect', 'the members notice', () => Promise.all(members.map(revisionOf)));
  const machine = members[revisions.indexOf(Math.max(...revisions))]!;
  const run = (verb: string, ...words: string[]): Promise<Result> =>
    machine.quorate([...verb.split(' '), ...words, ...machine.host.wordsFor(verb)], (text) => world.log(`    ${text}`));
  const [verb = '', ...words] = world.pick([
    ['recover'],
    ['recover', '--apply', `--gone=${members.map(({ name }) => name).join()}`],
    ['configure', '--set=max-txn-ops=700', '--allow-downtime', '--timeout=1s'],
    ['can-stop'],
    ['doctor'],
  ]);
  const { status, text } = await run(verb, ...words);
  const areRunning = members.every(({ host }, at) => host.run === runs[at]);
  ensure(areRunning, 'writes', `${verb} has stopped a member whose open files are the last copy`);
  ensure(status !== 0 && text.includes('snapshot save'), 'advice', `${verb} does not lead to a snapshot: ${text}`);
  const from = world.file('snapshot');
  const saved = await run('snapshot save', from, '--dial-timeout=20s');
  ensure(saved.status === 0, 'advice', `snapshot save fails: ${saved.text}`);
  const old = world.main;
  for (const each of members) await loseDisk(world, each);
  await completeRecovery(world, withFlags(recoveryOn(world, machine), { from }));
  const lost = [...old.owed.keys()].filter((key) => !world.main.owed.has(key));
  ensure(lost.length === 0, 'writes', `the snapshot lacks ${lost.length} acknowledged writes`);
  return verb;
}

export const RECOVERIES: Steps = {
  recover: {
    weight: (world) => !world.hasQuorum && 20,
    leadsTo: ['old-machines-boot', 'join', 'repeat'],
    run: recover,
  },
  'go-back': {
    weight: (world) => world.isHealthy && 1.5,
    leadsTo: ['old-machines-boot', 'join', 'repeat'],
    run: goBack,
  },
  'clean-up': {
    // etcd does not notice.
    weight: (world) => world.isHealthy && world.holders().every(({ host }) => host.takesInvitations) && 1,
    leadsTo: ['join', 'examine'],
    run: cleanUp,
  },
  'needless-recovery': {
    weight: (world) => world.hasQuorum && 2,
    async run(world) {
      const absent = world.absent.map(({ machine }) => machine).filter(canRecover);
      const machine = world.pick(
        absent.length > 0 ? absent : [anySpare(world), anySpare(world), world.pick(world.quorum())].filter(canRecover),
      );
      return (await pursue(world, recoveryOn(world, machine))).outcome;
    },
  },
  rehearsal: {
    weight: (world) => world.isHealthy && world.main.backedUp !== undefined && 2,
    leadsTo: ['lose-quorum', 'lose-all', 'examine'],
    async run(world) {
      const machine = anySpare(world);
      await reinstall(world, machine);
      partition(world, [machine]);
      const isIdle = (world.isIdle = world.chance(0.5));
      if (isIdle) await sleep(2 * BACKUP_INTERVAL_MS);
      const gone = world.main.members.map(({ name }) => name).join();
      const { status } = await pursue(world, withFlags(recoveryOn(world, machine), { gone }));
      world.isIdle = false;
      partition(world, []);
      return `${isIdle ? 'idle' : 'under writes'}, ${status === 0 ? 'done' : 'refused'}`;
    },
  },
};
