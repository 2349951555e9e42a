/** The faults of each scenario. When an injection resolves, its transient faults have ended. */
import { statSync, truncateSync } from 'node:fs';
import { basename, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { SeededRandom } from '#core/base/random.ts';
import type { FaultyDisks } from '../../support/faulty-disk.ts';
import {
  blockStart,
  boltPages,
  databasePath,
  flipBit,
  lmdbPages,
  PAGE_BYTES,
  walRecords,
  zeroBlock,
  type Extent,
} from '../../support/file-damage.ts';
import { pick } from '../../support/pick.ts';
import type { ClusterMember, TestCluster } from '../../support/test-cluster.ts';
import type { Fault, Scenario } from './outcome.ts';

const CRC_RECORD = 4;
const FIRST_FAILURE_MS_MAX = 5000;
const DETECTION_MS_MAX = 20_000;

export interface InjectDeps {
  /** Its members run under a supervisor. */
  readonly cluster: TestCluster;
  readonly victim: ClusterMember;
  readonly disks: FaultyDisks;
  readonly random: SeededRandom;
}

export const INJECT: Readonly<Record<Scenario, (deps: InjectDeps) => Promise<Fault>>> = {
  damage,
  unreadable,
  'during-repair': duringRepair,
};

async function damage(deps: InjectDeps): Promise<Fault> {
  const { cluster, victim, random } = deps;
  const { server } = victim;
  const role = (await cluster.leader()) === victim ? 'leader' : 'follower';
  const signal = pick(random, ['SIGSTOP', 'SIGSTOP', 'SIGTERM', 'SIGKILL']);
  server.signal(signal);
  await (signal === 'SIGSTOP' ? sleep(20) : server.exited());
  // This is synchronous, so the supervisor cannot restart the member first.
  const { text, isInLastGroup } = damageFile(deps);
  server.signal('SIGCONT');
  const description = `${text}, on ${victim.name}, a ${signal === 'SIGSTOP' ? 'running' : 'stopped'} ${role}`;
  return { description, isInLastGroup, isTransient: false, isMiss: false };
}

/** Every byte in use is equally likely. etcd makes its system calls directly, so it cannot be given EIO. */
function damageFile({ victim: { server }, random, disks }: InjectDeps): { text: string; isInLastGroup: boolean } {
  const isEtcd = server.kind === 'etcd';
  const records = random.below(2) === 0 ? walRecords(server.dataDir) : undefined;
  const extents: readonly Extent[] =
    records ?? (isEtcd ? boltPages(join(server.dataDir, 'member/snap/db')) : lmdbPages(databasePath(server.dataDir)));
  let left = random.below(extents.reduce((sum, { length }) => sum + length, 0));
  const { path, offset: start, length } = extents.find((extent) => (left -= extent.length) < 0) as Extent;
  const offset = start + length + left;
  const kind = (['bit flip', 'zeroed block', 'truncation', 'EIO'] as const)[random.below(isEtcd ? 3 : 4)];
  if (kind === 'bit flip') flipBit(path, offset, random.below(8));
  else if (kind === 'zeroed block') zeroBlock(path, offset);
  else if (kind === 'truncation') truncateSync(path, offset);
  else disks.injectBadSector(path, offset);
  const lastGroup = records?.findLast(({ type }) => type === CRC_RECORD);
  const lastByte = kind === 'bit flip' ? offset : blockStart(offset) + PAGE_BYTES - 1;
  const isInLastGroup = !isEtcd && kind !== 'truncation' && lastGroup?.path === path && lastByte >= lastGroup.offset;
  return { text: `${kind} at ${offset} of ${basename(path)}`, isInLastGroup };
}

function unreadable(deps: InjectDeps): Promise<Fault> {
  return failReads(deps, chooseMembers(deps));
}

/** Half of the time all members, as when shared storage fails. Otherwise the victim, or all its peers. */
function chooseMembers({ cluster: { members }, victim, random }: InjectDeps): readonly ClusterMember[] {
  const peers = members.filter((member) => member !== victim);
  return pick(random, [members, members, [victim], peers.length > 0 ? peers : members]);
}

async function failReads({ disks, random }: InjectDeps, members: readonly ClusterMember[]): Promise<Fault> {
  const files = pick(random, ['database', 'database', 'wal', 'wal', 'markers', 'all']);
  const calls = pick(random, ['read', 'read', 'read', 'open', 'read+open']);
  const otherErrno = pick(random, calls === 'open' ? ['EMFILE', 'EACCES'] : ['ESTALE', 'ETIMEDOUT']);
  // EIO behind a readable header is the easiest to mistake for damage.
  const errno = random.below(4) > 0 ? 'EIO' : otherErrno;
  const fromOffset = random.below(4) > 0 && calls === 'read' && files !== 'markers' ? 2 * PAGE_BYTES : 0;
  // A member retries for 10 s before it starts a repair.
  const durationMs = pick(random, [1000, 12_000]) + random.below(6000);
  // A scrub or a start makes a member read its files. Only a start reads the markers.
  const signal = pick(
    random,
    files === 'markers' ? ['SIGTERM', 'SIGKILL'] : ['SIGUSR2', 'SIGUSR2', 'SIGTERM', 'SIGKILL'],
  );
  const failures = (): number => members.reduce((sum, { name }) => sum + disks.failedReads(name), 0);
  const before = failures();
  const ends = members.map(({ name }) => disks.failReads(name, { files, calls, errno, fromOffset }));
  for (const { server } of members) server.signal(signal);
  await happensWithin(FIRST_FAILURE_MS_MAX, () => failures() > before);
  await sleep(durationMs);
  for (const end of ends) end();
  const failed = failures() - before;
  const what = `${errno} on ${calls} of ${files}${fromOffset > 0 ? ` from ${fromOffset}` : ''}`;
  const description = `${what} for ${durationMs} ms, with ${signal}, on ${names(members)} (${failed} calls failed)`;
  return { description, isTransient: true, isInLastGroup: false, isMiss: failed === 0 };
}

/** The repair follows damage, or reads that keep failing. Then members are killed, or their reads fail. */
async function duringRepair(deps: InjectDeps): Promise<Fault> {
  const { victim, disks, random } = deps;
  const record = join(victim.server.dataDir, 'member', 'repairs');
  const recordedMs = (): number | undefined => statSync(record, { throwIfNoEntry: false })?.mtimeMs;
  const before = recordedMs();
  const files = pick(random, [undefined, undefined, 'database', 'wal']);
  const endReadFault = files && disks.failReads(victim.name, { files });
  const first = files
    ? { description: `EIO on read of ${files}, on ${victim.name}`, isTransient: true, isInLastGroup: false }
    : await damage(deps);
  victim.server.signal('SIGUSR2');
  const hasBegun = await happensWithin(DETECTION_MS_MAX, () => recordedMs() !== before);
  await sleep(random.below(1000));
  const members = chooseMembers(deps);
  const second = random.below(3) === 0 ? await kill(members) : await failReads(deps, members);
  endReadFault?.();
  const description = `${first.description}; ${hasBegun ? 'during the' : 'without a'} repair, ${second.description}`;
  return { ...first, description, isMiss: !hasBegun || second.isMiss };
}

async function kill(members: readonly ClusterMember[]): Promise<Fault> {
  await Promise.all(members.map(({ server }) => server.kill()));
  return { description: `SIGKILL to ${names(members)}`, isTransient: true, isInLastGroup: false, isMiss: false };
}

async function happensWithin(timeoutMs: number, condition: () => boolean): Promise<boolean> {
  for (const deadlineMs = performance.now() + timeoutMs; performance.now() < deadlineMs; await sleep(20))
    if (condition()) return true;
  return false;
}

const names = (members: readonly ClusterMember[]): string => members.map(({ name }) => name).join('+');
