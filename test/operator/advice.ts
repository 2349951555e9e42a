/** The operator does what a failed command advises, and tries again. */
import { renameSync } from 'node:fs';
import { currentGeneration } from './backup.ts';
import { settingsOf } from './client.ts';
import { execute, invite } from './command.ts';
import { VARIED } from './effects.ts';
import { boot, mountAll, partition, powerOff } from './events.ts';
import type { Machine, Result } from './machine.ts';
import { ensure, type Command, type World } from './world.ts';

const ATTEMPTS_MAX = 9;

/** Resolves to the next command, or to undefined if the advice's own condition is false. `word` is the pattern's group. */
type Reaction = (world: World, command: Command, word: string) => Command | undefined | Promise<Command | undefined>;

export function withFlags(command: Command, flags: Command['flags']): Command {
  return { ...command, flags: { ...command.flags, ...flags } };
}

/** Where the host supplies a member's files, they hold its name and address. */
export function identityFlags({ host, name, address }: Machine): Command['flags'] {
  return host.takesInvitations ? { name, address } : {};
}

export function backupFlags({ main: { backup } }: World): NonNullable<Command['flags']> {
  return { 'backup-to': backup?.url, 'backup-key-file': backup?.keyFile };
}

export function joinOf(machine: Machine, invitation: Command['invitation'], replace?: string): Command {
  return { machine, verb: 'join', invitation, flags: { ...identityFlags(machine), replace } };
}

/** The first advice that applies is followed. */
const ADVICE: readonly (readonly [string, RegExp, Reaction])[] = [
  ['stop a voter that responds', /(\w+) still responds, and may hold a newer state: stop it/, stopVoter],
  [
    'stop a voter without a quorum',
    /(\w+) still responds, but cannot be asked/,
    (world, command, name) => (world.hasQuorum ? undefined : stopVoter(world, command, name)),
  ],
  ['add --gone', /add --gone ([\w,]+)/, declareGone],
  ['choose a state', /choose (?:one|a state) with --(?:from|generation)/, chooseState],
  ['add --allow-downtime', /add --allow-downtime/, (_, command) => withFlags(command, { 'allow-downtime': true })],
  ['mount the volume', /volume is mounted/, mount],
  ['move a key away', /(\S+) holds another key.*move it away/, moveAway],
  [
    'take a new invitation',
    /`quorate invite` again|a new invitation|--invitation|give --cacert and --ca-key/,
    renewInvitation,
  ],
  ['add --replace', /(?:add|or) --replace (\w+)/, replaceLost],
  ['join with --replace', /use `quorate join(?: --replace`|`, with --replace)/, joinInstead],
  ['join under its own name', /its own --name and --address|correct --address/, joinInstead],
  ['leave first', /run `quorate leave` first/, (world, command) => leaveFirst(world, command)],
  ['remove a learner', /if it was abandoned, run `quorate leave --name (\w+)`/, leaveFirst],
  [
    'stop an obsolete member',
    /stop it if (?:that|its) cluster is (?:obsolete|lost)|, or stop its members|stop all its members first|stop the obsolete one/,
    stopObsolete,
  ],
  ['start the missing voters', /start the missing voters|to add one: start |reconnect to it/, startVoters],
  ['use configure', /`quorate configure` changes settings/, configureInstead],
  ['configure first', /values to `quorate configure` here/, configureFirst],
  [
    'add --endpoints',
    /run `quorate recover` first, or give --endpoints/,
    (world, command) =>
      world.hasQuorum ? withFlags(command, { endpoints: world.pick(world.quorum()).url }) : undefined,
  ],
];

export interface Pursued extends Result {
  readonly outcome: 'done' | 'done after advice' | 'refused' | 'refused after advice';
}

export async function pursue(world: World, first: Command): Promise<Pursued> {
  let command = first;
  const errors: string[] = [];
  for (;;) {
    const result = await execute(world, command);
    const outcome = `${result.status === 0 ? 'done' : 'refused'}${errors.length > 0 ? ' after advice' : ''}` as const;
    const error = result.text.match(/^(?:Error|Before --apply): .*/gm)?.join('\n') ?? '';
    // The operator gives up on advice that has not helped twice.
    const isFutile = errors.filter((earlier) => earlier === error).length > 1 || errors.push(error) === ATTEMPTS_MAX;
    const next = isFutile ? undefined : await follow(world, command, error);
    if (next === undefined) return { ...result, outcome };
    command = next;
  }
}

/** If `isPossible`, the advice must lead to success. */
export async function achieve(world: World, command: Command, isPossible: boolean): Promise<string> {
  const { status, text, outcome } = await pursue(world, command);
  ensure(
    status === 0 || !isPossible,
    'advice',
    `${command.verb} on ${command.machine.name} is stuck at: ${text.split('\n').at(-1)}`,
  );
  return outcome;
}

async function follow(world: World, command: Command, error: string): Promise<Command | undefined> {
  for (const [name, pattern, react] of ADVICE) {
    const found = pattern.exec(error);
    const next = found === null ? undefined : await react(world, command, found[1] ?? '');
    if (next === undefined) continue;
    world.count('advice', name);
    return next;
  }
  return undefined;
}

/** This advice has no condition, so the command answers for its consequences. */
async function stopVoter(world: World, command: Command, name: string): Promise<Command | undefined> {
  const machine = world.machines.find((each) => each.name === name);
  if (machine === undefined) return undefined;
  const serves = [...world.clusters.values()].some((cluster) => world.quorum(cluster).includes(machine));
  ensure(!serves, 'quorum', `${command.verb} advises stopping ${name}, which is part of a quorum`);
  await machine.host.stop('SIGTERM');
  return command;
}

/** An operator who recovers beside a quorum takes its machines for lost, and cannot switch them off. */
async function declareGone(world: World, command: Command, names: string): Promise<Command> {
  if (!world.hasQuorum)
    await powerOff(
      world,
      world.holders().filter(({ name }) => names.includes(name)),
    );
  return withFlags(command, { gone: [command.flags?.['gone'] ?? [], names].flat().join() });
}

async function chooseState(world: World, command: Command): Promise<Command | undefined> {
  const { machine, flags = {} } = command;
  const generation = currentGeneration(world);
  const needsBackup = 'at-revision' in flags || 'at-time' in flags || !world.holders().includes(machine);
  if (!needsBackup && (generation === undefined || world.chance(0.5)))
    return withFlags(command, { from: machine.inside(machine.host.paths.data), generation: undefined });
  await mountAll(world);
  return generation === undefined ? undefined : withFlags(command, { generation, from: undefined });
}

async function mount(world: World, command: Command): Promise<Command | undefined> {
  if (world.machines.every(({ isMounted }) => isMounted)) return undefined;
  await mountAll(world);
  return command;
}

function moveAway(world: World, command: Command, path: string): Command | undefined {
  const { machine, invitation } = command;
  // The machine should change only if it is the one with the outdated key.
  if (command.verb !== 'join' || world.holders().includes(machine) || !world.hasQuorum) return undefined;
  if (invitation !== world.invitations.at(-1)) return { ...command, invitation: world.invitations.at(-1) };
  if (world.second?.cluster.members.some((member) => member.machine === machine) === true) return undefined;
  renameSync(path.replace(world.site.home, machine.disk), world.file('old-key'));
  return command;
}

async function renewInvitation(world: World, command: Command): Promise<Command | undefined> {
  const latest = world.invitations.at(-1);
  if (command.verb === 'recover') return command.invitation === latest ? undefined : { ...command, invitation: latest };
  const isReachable = world.quorum()[0]?.isCutOff === command.machine.isCutOff;
  return isReachable && command.invitation !== undefined ? { ...command, invitation: await invite(world) } : undefined;
}

function replaceLost(world: World, command: Command, replace: string): Command | undefined {
  const isLost = world.absent.some(({ id, name }) => replace === id || replace === name);
  return isLost ? withFlags(command, { replace }) : undefined;
}

function joinInstead(world: World, { machine }: Command): Command | undefined {
  const lost = world.absent.find((member) => member.machine === machine);
  const isFree =
    lost === undefined ? world.spares.includes(machine) && world.spares.length > 1 : !world.holders().includes(machine);
  return world.hasQuorum && isFree ? joinOf(machine, world.anyInvitation(), lost?.name || lost?.id) : undefined;
}

async function leaveFirst(world: World, command: Command, name?: string): Promise<Command | undefined> {
  const machine = name === undefined ? command.machine : (world.quorum()[0] ?? command.machine);
  return (await execute(world, { machine, verb: 'leave', flags: { name } })).status === 0 ? command : undefined;
}

async function stopObsolete(world: World, command: Command): Promise<Command | undefined> {
  const isObsolete = (machine: Machine): boolean =>
    world.spares.includes(machine) ||
    (machine === command.machine && world.absent.some((each) => each.machine === machine));
  const obsolete = world.machines.filter((machine) => machine.host.run !== undefined && isObsolete(machine));
  await powerOff(world, obsolete);
  return obsolete.length > 0 ? command : undefined;
}

async function startVoters(world: World, command: Command): Promise<Command | undefined> {
  const missing = world.holders().filter((machine) => !world.quorum().includes(machine));
  if (!missing.some(({ host, isCutOff }) => host.run === undefined || isCutOff)) return undefined;
  partition(world, []);
  await boot(world, missing);
  return command;
}

async function configureFirst(world: World, command: Command): Promise<Command | undefined> {
  if (!world.hasQuorum) return undefined;
  const shown = await settingsOf(world.pick(world.quorum()));
  const settings = Object.fromEntries(Object.keys(VARIED).map((name) => [name, Number(shown[name])]));
  const { machine } = command;
  await powerOff(world, [machine]);
  await achieve(world, { machine, verb: 'configure', settings, flags: backupFlags(world) }, world.isHealthy);
  return command;
}

function configureInstead(_world: World, { machine, settings }: Command): Command | undefined {
  return settings && { machine, verb: 'configure', settings };
}
