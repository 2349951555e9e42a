/** One cluster of real processes, and the faults that it gets one after the other. */
import { mkdtempSync, rmSync, truncateSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { SeededRandom } from '../../src/base/random.ts';
import {
  blockStart,
  boltPages,
  databasePath,
  flipBit,
  lmdbPages,
  walRecords,
  zeroBlock,
  BadSectors,
  type Extent,
} from '../support/file-damage.ts';
import { samplesOf } from '../support/exposition.ts';
import { scrape } from '../support/metrics.ts';
import { quorateOutput } from '../support/run-subcommand.ts';
import type { ServerKind, ServerProcess } from '../support/server-process.ts';
import { TestCluster, type ClusterMember, type Founder } from '../support/test-cluster.ts';
import { Workload, preload } from './workload.ts';

/** Each of three members gets two faults, because a third would make its repair back off. */
const FAULTS_PER_MEMBER = 2;
const REPAIR_MS_MAX = 60_000;
/** A member that has ended this often in a row counts as stopped. */
const EXITS_MAX = 3;
const CRC_RECORD = 4;
const REFUSAL: Readonly<Record<ServerKind, RegExp>> = {
  quorate: /^quorate: .*(damaged|corrupt|does not fit).*snapshot save/m,
  etcd: /"level":"fatal"/,
};

export interface Outcome {
  readonly seed: number;
  readonly members: number;
  readonly fault: string;
  /**
   * - `harmless`: the member served correct data without noticing anything. A later write had replaced the bytes, or they had no meaning.
   * - `stopped`: the member refuses to start, and names the damage.
   * - `broken`: it crashes or hangs.
   */
  readonly end: 'harmless' | 'repaired' | 'stopped' | 'broken';
  /** From the fault until the member has served all keys and passed a scrub. */
  readonly tookMs: number;
  /** The damage reached into the last group of the WAL and no further, which cannot be distinguished from a torn write. */
  readonly isInLastGroup: boolean;
  readonly wrong: readonly string[];
  readonly lost: readonly string[];
  /** The end of the member's log, unless it is healthy. */
  readonly log: string;
}

export interface RoundOptions {
  readonly server: ServerKind;
  readonly seed: number;
  /** A snapshot with the preloaded keys. */
  readonly snapshot: string;
  /** Returns false if the campaign needs no more faults. */
  readonly wantsFault: () => boolean;
}

/** One round in five has a single member, which writes a backup. Most start from a snapshot, so that the WAL cannot rebuild them. */
export async function runRound({ server, seed, snapshot, wantsFault }: RoundOptions): Promise<Outcome[]> {
  const random = new SeededRandom(seed);
  const count = seed % 5 === 0 ? 1 : 3;
  const isRestored = seed % 4 !== 1;
  const dir = mkdtempSync(join(tmpdir(), 'damage-'));
  const sectors = server === 'quorate' ? new BadSectors() : undefined;
  const restore = async ({ name, peerUrl }: Founder, initial: string): Promise<string> => {
    const flags = [`--name=${name}`, `--initial-cluster=${initial}`, `--initial-advertise-peer-urls=${peerUrl}`];
    if (isRestored) await quorateOutput('snapshot', 'restore', snapshot, `--data-dir=${join(dir, name)}`, ...flags);
    return join(dir, name);
  };
  const flags = server === 'quorate' && count === 1 ? [`--backup-to=file://${dir}/backup`] : [];
  const kinds = Array.from({ length: count }, (): ServerKind => server);
  const cluster = await TestCluster.start(kinds, flags, {
    prepare: restore,
    ...(sectors && { quorate: sectors.command }),
  });
  const workload = new Workload(random);
  const outcomes: Outcome[] = [];
  try {
    if (!isRestored) await preload((await cluster.leader()).client);
    workload.start(cluster.members.map(({ client }) => client));
    // The first flush.
    await sleep(1500);
    if (flags.length > 0) await firstBackupSnapshot((await cluster.leader()).server);
    for (let at = 0; at < count * FAULTS_PER_MEMBER && wantsFault(); at++) {
      const outcome = await runFault({
        cluster,
        victim: cluster.members[at % count] as ClusterMember,
        workload,
        random,
        sectors,
      });
      outcomes.push({ ...outcome, seed, members: count });
      if (outcome.log !== '' || outcome.wrong.length + outcome.lost.length > 0) break;
    }
    return outcomes;
  } finally {
    await workload.stop();
    await cluster.stop();
    sectors?.remove();
    rmSync(dir, { recursive: true, force: true });
  }
}

async function firstBackupSnapshot({ endpoint }: ServerProcess): Promise<void> {
  for (const deadlineMs = performance.now() + REPAIR_MS_MAX; performance.now() < deadlineMs; await sleep(100))
    if ((samplesOf(await scrape(endpoint)).get('quorate_backup_snapshot_timestamp_seconds') ?? 0) > 0) return;
  throw new Error('the backup got no snapshot');
}

interface FaultDeps {
  readonly cluster: TestCluster;
  readonly victim: ClusterMember;
  readonly workload: Workload;
  readonly random: SeededRandom;
  readonly sectors: BadSectors | undefined;
}

async function runFault(deps: FaultDeps): Promise<Omit<Outcome, 'seed' | 'members'>> {
  const { cluster, victim, workload, random, sectors } = deps;
  const { server } = victim;
  const role = (await cluster.leader()) === victim ? 'leader' : 'follower';
  const detections = (await figuresOf(server)).detections;
  const signal = (['SIGSTOP', 'SIGSTOP', 'SIGTERM', 'SIGKILL'] as const)[random.below(4)] as NodeJS.Signals;
  server.signal(signal);
  await (signal === 'SIGSTOP' ? sleep(20) : server.exited());
  const { text, isInLastGroup } = inflict(deps);
  server.signal('SIGCONT');
  const startMs = performance.now();
  const end = await settle(victim, workload, detections);
  const tookMs = performance.now() - startMs;
  const isHealthy = end === 'harmless' || end === 'repaired';
  const log = isHealthy ? '' : server.logTail(12) || 'no output';
  sectors?.heal();
  for (const { client } of isHealthy ? cluster.members : []) await workload.check(client).catch(() => {});
  const fault = `${text}, on a ${signal === 'SIGSTOP' ? 'running' : 'stopped'} ${role}`;
  return { fault, end, tookMs, isInLastGroup, wrong: workload.wrong.splice(0), lost: workload.lost.splice(0), log };
}

/** Every byte in use is equally likely. etcd makes its system calls directly, so it cannot be given EIO. */
function inflict({ victim: { server }, random, sectors }: FaultDeps): { text: string; isInLastGroup: boolean } {
  const records = random.below(2) === 0 ? walRecords(server.dataDir) : undefined;
  const extents: readonly Extent[] =
    records ??
    (server.kind === 'etcd'
      ? boltPages(join(server.dataDir, 'member/snap/db'))
      : lmdbPages(databasePath(server.dataDir)));
  let left = random.below(extents.reduce((sum, { length }) => sum + length, 0));
  const { path, offset: start, length } = extents.find((extent) => (left -= extent.length) < 0) as Extent;
  const offset = start + length + left;
  const kind = (['bit flip', 'zeroed block', 'truncation', 'EIO'] as const)[
    random.below(sectors === undefined ? 3 : 4)
  ];
  if (kind === 'bit flip') flipBit(path, offset, random.below(8));
  else if (kind === 'zeroed block') zeroBlock(path, offset);
  else if (kind === 'truncation') truncateSync(path, offset);
  else sectors?.spoil(path, offset);
  const lastGroup = records?.findLast(({ type }) => type === CRC_RECORD);
  const lastByte = kind === 'bit flip' ? offset : blockStart(offset) + 4095;
  const isInLastGroup =
    server.kind === 'quorate' && kind !== 'truncation' && lastGroup?.path === path && lastByte >= lastGroup.offset;
  return { text: `${kind} at ${offset} of ${basename(path)}`, isInLastGroup };
}

/** Restarts the member whenever it has ended, until it serves all keys. A quorate member must also pass a scrub, and etcd a restart. */
async function settle(
  { server, client }: ClusterMember,
  workload: Workload,
  detectionsBefore: number,
): Promise<Outcome['end']> {
  let exits = 0;
  for (const deadlineMs = performance.now() + REPAIR_MS_MAX; performance.now() < deadlineMs; await sleep(50)) {
    if (!server.running) {
      if (exits++ === EXITS_MAX) return REFUSAL[server.kind].test(server.logTail()) ? 'stopped' : 'broken';
      await server.restart().catch(() => {});
    }
    try {
      await workload.check(client);
      if (server.kind === 'etcd') {
        if (exits > 0) return 'harmless';
        server.signal('SIGTERM');
        await server.exited();
        continue;
      }
      const { passes, startedAt } = await figuresOf(server);
      server.signal('SIGUSR2');
      for (let polls = 0; polls < 100; polls++) {
        await sleep(100);
        const now = await figuresOf(server);
        if (now.startedAt !== startedAt || now.isPending) break;
        if (now.passes > passes) return now.detections > detectionsBefore ? 'repaired' : 'harmless';
      }
    } catch {
      // It is restarting.
    }
  }
  return 'broken';
}

async function figuresOf({
  endpoint,
}: ServerProcess): Promise<{ detections: number; passes: number; isPending: boolean; startedAt: number }> {
  const samples = samplesOf(await scrape(endpoint));
  const value = (name: string): number => samples.get(name) ?? 0;
  return {
    detections: value('quorate_damage_detected_total'),
    passes: value('quorate_scrub_passes_total'),
    isPending: value('quorate_repair_pending') === 1,
    startedAt: value('process_start_time_seconds'),
  };
}
