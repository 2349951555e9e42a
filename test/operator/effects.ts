/** What exit status 0 promises for each command. The checks read only the command line, its output and the machines. */
import { X509Certificate } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { readBackupKey } from '#adapters/backup/key.ts';
import { longestPauseMs } from './backup.ts';
import { keysOf, settingsOf } from './client.ts';
import { reinstall } from './events.ts';
import type { Host, Run } from './host.ts';
import type { Machine } from './machine.ts';
import { awaited, observe, requireWrite } from './observe.ts';
import { ensure, type Cluster, type Command, type Identity, type Member, type World } from './world.ts';

/** The settings that the operator changes, with their values. Each must agree across members. */
export const VARIED: Readonly<Record<string, readonly number[]>> = {
  'quota-backend-bytes': [2e9, 3e9, 4e9, 5e9, 6e9],
  'max-txn-ops': [200, 300, 400, 500, 600],
  'max-request-bytes': [2e6, 3e6, 4e6, 5e6, 6e6],
};
export const BACKUP_INTERVAL_MS = 1000;
/** `recover` watches the backup for three intervals. */
const UNNOTICED_PAUSE_MS = 2.5 * BACKUP_INTERVAL_MS;

export interface Before {
  /** The cluster that the operator means. */
  readonly target: Cluster;
  /** Of the command's machine. */
  readonly identity: Identity | undefined;
  readonly run: Run | undefined;
  readonly cacheStarts: Host['cacheStarts'];
  readonly clusters: ReadonlyMap<Cluster, { members: readonly Member[]; quorum: Machine[]; needsMachine: boolean }>;
  readonly startMs: number;
}

interface Success {
  readonly command: Command;
  readonly before: Before;
  readonly text: string;
  readonly endMs: number;
}

const EFFECTS: Readonly<Record<string, (world: World, success: Success) => void | Promise<void>>> = {
  init: initialized,
  join: joined,
  leave: left,
  configure: configured,
  recover: recovered,
  invite: invited,
  'can-stop': mayStop,
};

export async function checkEffect(world: World, success: Success): Promise<void> {
  await EFFECTS[success.command.verb]?.(world, success);
}

/** Those of VARIED that the command gives. */
function askedSettings({ flags: { set } = {}, settings }: Command): [string, string][] {
  const asked: Record<string, unknown> = {
    ...settings,
    ...(typeof set === 'string' && Object.fromEntries([set.split('=')])),
  };
  return Object.keys(VARIED)
    .filter((name) => name in asked)
    .map((name) => [name, String(asked[name])]);
}

export async function checkInputs(command: Command): Promise<void> {
  const { machine, verb, flags = {}, settings } = command;
  const { san, 'backup-to': url, 'backup-key-file': keyFile = settings?.['backup-key-file'] } = flags;
  const config = readFileSync(machine.host.paths.config, 'utf8');
  const actual = machine.isReady ? await settingsOf(machine) : undefined;
  const holds = (name: string, isMet: boolean): void =>
    ensure(isMet, 'effect', `${verb} on ${machine.name} has succeeded, but its ${name} is not in effect`);
  for (const [name, value] of askedSettings(command)) {
    holds(name, new RegExp(`${name}\\W+${value}\\b`).test(config) && (actual === undefined || actual[name] === value));
  }
  if (typeof url === 'string') holds('backup', config.includes(url) && (!actual || actual['backup-key'] !== undefined));
  if (typeof keyFile === 'string' && actual) holds('backup key', actual['backup-key'] === readBackupKey(keyFile).id);
  if (flags['wal-dir'] !== undefined)
    holds(
      '--wal-dir',
      readdirSync(machine.host.paths.wal).some((name) => name.endsWith('.wal')),
    );
  if (typeof san === 'string') holds('--san', certificateOf(machine).checkHost(san) !== undefined);
}

export function certificateOf({ host }: Machine): X509Certificate {
  return new X509Certificate(readFileSync(host.paths.serverCert));
}

function checkCachesDropped({ machine, verb }: Command, { cacheStarts = {} }: Before): void {
  for (const [name, starts] of Object.entries(cacheStarts))
    ensure(
      machine.host.cacheStarts?.[name] !== starts,
      'effect',
      `${name} keeps its cache of the old history after ${verb}`,
    );
}

async function initialized(world: World, { command, before }: Success): Promise<void> {
  const { machine, founds = false } = command;
  await checkInputs(command);
  const { cluster, hasData } = world.identities.get(machine) ?? {};
  ensure(
    hasData !== false || machine.host.run !== undefined,
    'effect',
    'init has succeeded for a member that cannot start',
  );
  if (cluster === undefined || before.clusters.has(cluster))
    return ensure(!founds, 'effect', 'init has created no cluster');
  if (founds) {
    await requireWrite(world, machine);
    return;
  }
  const isListed = world.main.members.some((member) => member.machine === machine);
  const isDialed = isListed && world.holders().some((peer) => peer.isReady && peer.isCutOff === machine.isCutOff);
  const seesBackup =
    machine.isMounted && world.main.backedUp !== undefined && command.flags?.['backup-to'] === world.main.backup?.url;
  ensure(
    !isDialed && !seesBackup && before.identity === undefined,
    'writes',
    `init shows the clients of ${machine.name} an empty store`,
  );
  world.count('exclusion', 'init on a blank machine that nothing leads to the cluster');
  await reinstall(world, machine);
}

async function joined(world: World, { command, before, text }: Success): Promise<void> {
  const { machine, flags = {} } = command;
  const { target } = before;
  const self = target.members.find((member) => member.machine === machine);
  ensure(world.quorum(target).includes(machine), 'effect', `${machine.name} is no serving voter after join`);
  ensure(self?.name === (flags['name'] ?? self?.name), 'effect', `the new member has the name ${self?.name}`);
  await checkInputs(command);
  if (before.clusters.get(target)?.members.some(({ id, isLearner }) => id === self?.id && !isLearner) === true) return;
  checkCachesDropped(command, before);
  const kept = target.members.find((each) => each !== self && [each.name, each.id].includes(String(flags['replace'])));
  ensure(kept === undefined, 'effect', `join has not replaced ${kept?.name}`);
  const peers = world.quorum(target).filter((peer) => peer !== machine);
  const [own, ...others] = await Promise.all([machine, ...peers].map(settingsOf));
  for (const name of [...Object.keys(VARIED), 'backup-key']) {
    const equal = others.filter((other) => other[name] === own?.[name]).length;
    const fits = equal === others.length || (equal > 0 && text.includes(`Warning: the voters disagree: ${name}`));
    ensure(fits, 'effect', `${machine.name} has joined with the ${name} ${own?.[name]}, unlike the cluster`);
  }
  const san = world.history[0]?.flags?.['san'];
  if (typeof san === 'string' && target === world.main)
    ensure(certificateOf(machine).checkHost(san) !== undefined, 'effect', `${machine.name} lacks the --san of init`);
}

function left(_world: World, { command: { machine, flags = {} }, before }: Success): void {
  const { name: named } = flags;
  const kept = before.target.members.find(({ id, name }) => (named ?? before.identity?.id) === id || named === name);
  ensure(kept === undefined, 'effect', `${kept?.name} is still a member after leave`);
  if (named === undefined) ensure(!machine.isReady, 'effect', `${machine.name} still serves after leave`);
}

async function configured(world: World, { command, before, text }: Success): Promise<void> {
  const { machine, flags = {} } = command;
  if (flags['dry-run'] === true)
    return ensure(machine.host.run === before.run, 'effect', 'a dry run has restarted the member');
  await checkInputs(command);
  if (text.includes('so kubeadm keeps them'))
    for (const [name, value] of askedSettings(command)) world.keptByKubeadm.set(name, value);
}

function invited(_world: World, { command: { flags = {} }, before }: Success): void {
  const { clusterId } = JSON.parse(readFileSync(String(flags['out']), 'utf8')) as { clusterId: string };
  ensure(clusterId === (before.identity?.cluster.id ?? clusterId), 'effect', 'the invitation is for another cluster');
}

function mayStop(world: World, { command: { machine }, before }: Success): void {
  ensure(
    world.quorum(before.target, machine).length > 0,
    'effect',
    `can-stop passes, but the quorum needs ${machine.name}`,
  );
}

async function recovered(world: World, success: Success): Promise<void> {
  const { command, before, text } = success;
  const { machine, flags = {} } = command;
  const { main: old } = world;
  const { cluster } = world.identities.get(machine)!;
  ensure(!before.clusters.has(cluster), 'effect', 'recover has created no cluster');
  await checkInputs(command);
  checkCachesDropped(command, before);
  if (world.hasQuorum) return discardFork(world, success);
  const promised = Number(/Recovered all writes up to revision (\d+)/.exec(text)?.[1]);
  ensure(promised === Number(flags['at-revision'] ?? promised), 'effect', `recover has restored revision ${promised}`);
  const isPoint = 'at-revision' in flags || 'at-time' in flags;
  const hasBackup = !/^Warning: the cluster has no backup/m.test(text);
  const isMisled = world.excused.has(machine) && /^backup +\d/m.test(text);
  if (!isPoint && flags['from'] === undefined && hasBackup && !isMisled)
    ensure(
      promised >= (old.backedUp ?? 0),
      'writes',
      `recover has chosen revision ${promised}, and the backup has ${old.backedUp}`,
    );
  const keys = await awaited('effect', `${machine.name} serves`, () => keysOf(machine, false));
  for (const [key, revision] of old.owed) {
    if (revision <= promised) cluster.owed.set(key, revision);
    else ensure(!isPoint || !keys.has(key), 'effect', `the state at revision ${promised} has the write of ${revision}`);
  }
  ensure(keys.size > 0, 'writes', 'recover shows the clients an empty store');
  cluster.backup = hasBackup ? old.backup : undefined;
  old.isReplaced = true;
  cluster.givenUp = { cluster: old, names: /he members ([\w, ]+?) (?:stop|off) /.exec(text)?.[1]?.split(', ') ?? [] };
  world.main = cluster;
  await observe(world);
  const revision = await requireWrite(world, machine);
  if (before.identity?.cluster === old && before.identity.hasData)
    ensure(revision > Math.max(...old.owed.values()), 'writes', `the new cluster reuses revision ${revision}`);
}

/** A recovery beside a quorum is a fault if any sign of that quorum has reached the machine. */
async function discardFork(world: World, { command, before, text, endMs }: Success): Promise<void> {
  const { machine, invitation } = command;
  const knowsCluster =
    before.identity?.cluster === world.main
      ? world.main.members.some((each) => each.machine === machine)
      : invitation === world.invitations.at(-1);
  const seesBackup = machine.isMounted && /^backup +\d/m.test(text);
  const seesQuorum =
    (knowsCluster || seesBackup) && world.quorum().some(({ isCutOff }) => isCutOff === machine.isCutOff);
  const seesGrowth = seesBackup && longestPauseMs(world, before.startMs, endMs) < UNNOTICED_PAUSE_MS;
  const hasWarned = /^Warning: .*so it has a quorum/m.test(text);
  ensure(
    hasWarned || !(seesQuorum || seesGrowth),
    'quorum',
    `recover on ${machine.name} has started a second cluster beside the quorum`,
  );
  world.count(
    'exclusion',
    hasWarned ? 'recover despite its warning of a quorum' : 'recover beside a quorum that gives no sign',
  );
  // Both histories continue, and the wrong one writes last. The next recovery must not take it for the newest.
  for (const writer of [...world.quorum(), machine]) await requireWrite(world, writer);
  await machine.host.stop('SIGTERM');
  await reinstall(world, machine);
}
