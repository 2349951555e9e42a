/** Checks that the backup restores with the operator's key, and not without it, after each member has led. */
import { existsSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { basename, join } from 'node:path';
import { readBackupKey } from '#adapters/backup/key.ts';
import { clusterTagOf, generationText, parseObjectName, type ObjectName } from '#adapters/backup/names.ts';
import { call } from './client.ts';
import type { Run } from './host.ts';
import type { Machine } from './machine.ts';
import { awaited, leaderOf, requireWrite } from './observe.ts';
import { ensure, type Backup, type World } from './world.ts';
import { KEY_PATTERN } from './writer.ts';

/** A process keeps its settings, so each has to lead only once. */
const haveLed = new WeakSet<Run>();
const restored = new Set<string | undefined>();

/** The objects of `main` on the volume, or below another folder. The newest come last. */
function objectsOf({ main, site }: World, root: string = site.volume): (ObjectName & { path: string })[] {
  const dir = join(root, basename(main.backup?.url ?? 'none'));
  return (existsSync(dir) ? readdirSync(dir, { recursive: true, encoding: 'utf8' }) : [])
    .flatMap((name) => {
      const object = parseObjectName(name);
      return object && main.id.endsWith(clusterTagOf(object.generation)) ? { ...object, path: join(dir, name) } : [];
    })
    .sort((a, b) => a.generation.number - b.generation.number || a.end.index - b.end.index);
}

export function currentGeneration(world: World): string | undefined {
  const last = objectsOf(world).findLast(({ kind }) => kind === 'snapshot');
  return last && generationText(last.generation);
}

/** The longest time between `fromMs` and `toMs` in which `main` added nothing to its backup. */
export function longestPauseMs(world: World, fromMs: number, toMs: number): number {
  const written = objectsOf(world).map(({ path }) => statSync(path, { throwIfNoEntry: false })?.ctimeMs ?? 0);
  const times = [...written.filter((ms) => ms > fromMs && ms < toMs).sort((a, b) => a - b), toMs];
  return Math.max(...times.map((ms, at) => ms - (times[at - 1] ?? fromMs)));
}

/** While the same processes extend the same generation, only the last check of a life reads the objects again. */
export async function checkBackup(world: World, isLast = false): Promise<void> {
  const { backup } = world.main;
  if (backup === undefined || !world.hasQuorum) return;
  const writers = world.quorum().filter((machine) => !world.excused.has(machine));
  if (writers.length < world.quorum().length) world.count('exclusion', 'a member without the volume need not back up');
  const leader = await leaderOf(world);
  const untried = writers.filter(({ host }) => host.run !== undefined && !haveLed.has(host.run));
  const leaders = untried.length > 0 ? untried : writers.includes(leader) ? [leader] : writers.slice(0, 1);
  let revision = 0;
  for (const machine of leaders) revision = await backUpThrough(world, machine, backup);
  if (leaders.length === 0) return;
  if (isLast || untried.length > 0 || !restored.has(currentGeneration(world))) await restore(world, backup, revision);
  world.main.backedUp = revision;
}

/** Resolves to a revision that `machine` has written to the volume as the leader. */
async function backUpThrough(world: World, machine: Machine, { keyFile }: Backup): Promise<number> {
  await awaited('quorum', `${machine.name} leads`, async () => {
    const leader = await leaderOf(world);
    const targetID = String(BigInt(`0x${world.identities.get(machine)?.id}`));
    if (leader !== machine) await call(leader, 'maintenance/transfer-leadership', { targetID });
  });
  const revision = await requireWrite(world, machine);
  const { id } = readBackupKey(keyFile);
  await awaited('backup', `${machine.name} backs up revision ${revision}`, () => {
    const isLocal = objectsOf(world, machine.underMount).some(({ end }) => end.revision >= revision);
    ensure(!isLocal, 'backup', `${machine.name} writes the backup to its own disk, and no command has warned of it`);
    const objects = objectsOf(world);
    const other = objects.find(({ generation }) => generation.key !== id)?.generation.key;
    ensure(other === undefined, 'backup', `the backup has the key ${other}, and the operator has ${id}`);
    const generation = currentGeneration(world);
    if (!objects.some((each) => each.end.revision >= revision && generationText(each.generation) === generation))
      throw new Error('the volume lacks it');
  });
  haveLed.add(machine.host.run!);
  world.count('check', 'backups by a chosen leader');
  return revision;
}

async function restore(world: World, { url, keyFile }: Backup, revision: number): Promise<void> {
  // Always the same machine, whose shell has the code loaded. The volume's own path needs no mount.
  const machine = world.machines[0]!;
  const dir = world.file('restored');
  const source = `file://${join(world.site.volume, basename(url))}`;
  const words = ['restore', `--from=${source}`, `--data-dir=${dir}`, `--generation=${currentGeneration(world)}`];
  const keyless = await machine.quorate(words);
  ensure(keyless.status !== 0 && keyless.text.includes('is encrypted'), 'backup', `without a key: ${keyless.text}`);
  const { status, text } = await machine.quorate([...words, `--key-file=${keyFile}`]);
  ensure(status === 0, 'backup', `the backup does not restore: ${text}`);
  const keys = new Set(readFileSync(join(dir, 'member/snap/db'), 'latin1').match(KEY_PATTERN));
  const lost = [...world.main.owed].filter(([key, at]) => at <= revision && !keys.has(key));
  ensure(lost.length === 0, 'backup', `the restored backup lacks ${lost.length} writes up to ${revision}: ${text}`);
  rmSync(dir, { recursive: true });
  restored.add(currentGeneration(world));
  world.count('check', 'restores');
}
