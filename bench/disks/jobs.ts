/** What a member does besides serving requests. Each job leaves a running cluster for the next. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { decodeJsonMessage, encodeJsonMessage, USAGE_REPORT_PATH } from '#adapters/rpc/services/usage-service.ts';
import { must } from '#core/base/assert.ts';
import { EMPTY } from '#core/base/bytes.ts';
import * as rpc from '#core/gen/rpc.ts';
import type { UsageReport } from '#core/ports/usage-report.ts';
import { CallError, type Client, PATH } from '../load/client.ts';
import { peerUrlOf } from '../servers/server.ts';
import type { Profile } from './profiles.ts';
import { type Member, type Rig, until, withClient } from './rig.ts';
import { MEAN_WRITE_BYTES, POD_BYTES, PODS } from './traffic.ts';
import { type Figures, type Goal, retainedShare } from './verdicts.ts';

/** With 500 MB, this gives five minutes of 60 writes per second. */
const VERSIONS_PER_MEGABYTE = 36;
/** Lets V8 compile the write path of a restarted member. */
const WARM_UP_WRITES_PER_MEGABYTE = 6;
const PAGE_KEYS = 10_000;
const COMPACTIONS = 10;
const COMPACTED = 'finished scheduled compaction';

export interface Job {
  readonly goal: Goal;
  /** It needs a feature that etcd lacks. */
  readonly isOwn?: boolean;
  readonly run: (rig: Rig, profile: Profile) => Promise<Figures>;
}

/** In the order of a run. Jobs that restart a member come last, because a fresh process is slower. */
export const JOBS = {
  ordinary: { goal: 'reference', run: ordinary },
  compaction: { goal: 'latency', run: (rig, profile) => compaction(rig, profile, false) },
  'physical-compaction': { goal: 'duration', run: (rig, profile) => compaction(rig, profile, true) },
  scrub: { goal: 'latency', isOwn: true, run: scrub },
  usage: { goal: 'latency', isOwn: true, run: usage },
  snapshot: { goal: 'duration', run: callOnLeader((client) => client.drain(PATH.snapshot, EMPTY)) },
  defragmentation: { goal: 'duration', run: callOnLeader((client) => client.unary(PATH.defragment, EMPTY)) },
  join: { goal: 'duration', run: joinLearner },
  backup: { goal: 'latency', isOwn: true, run: backup },
  'cold-start': { goal: 'duration', run: coldStart },
  growth: { goal: 'size', isOwn: true, run: growth },
} as const satisfies Record<string, Job>;

export type JobName = keyof typeof JOBS;

async function ordinary(rig: Rig, profile: Profile): Promise<Figures> {
  await warmUp(rig);
  // Twice as long, because other jobs are judged by this p99.
  return rig.measure(profile, await rig.leader(), () => sleep(2000 * rig.settings.seconds));
}

async function compaction(rig: Rig, profile: Profile, physical: boolean): Promise<Figures> {
  await dropHistory(rig);
  await rig.write(VERSIONS_PER_MEGABYTE * rig.settings.megabytes);
  return measureCompaction(rig, profile, physical);
}

/** Compacts all history. A physical compaction ends with the leader's response, and another when all members have finished. */
export async function measureCompaction(rig: Rig, profile: Profile, physical: boolean): Promise<Figures> {
  const [leader, finished] = [await rig.leader(), rig.expectLog(COMPACTED)];
  const figures = await rig.measure(profile, leader, async () => {
    await compact(leader, physical);
    if (!physical) await finished();
  });
  await finished();
  return figures;
}

/** On all members at once, or the quorum would hide the effect. */
async function scrub(rig: Rig, profile: Profile): Promise<Figures> {
  return rig.measure(profile, await rig.leader(), () => {
    const finished = rig.expectLog('a scrub found no damage');
    for (const { server } of rig.running) process.kill(must(server, 'a running member').pid, 'SIGUSR2');
    return finished();
  });
}

/** One scan is too short for a p99, so it is repeated. */
async function usage(rig: Rig, profile: Profile): Promise<Figures> {
  const leader = await rig.leader();
  // A grouping that the member does not keep needs a scan of all keys.
  const query = encodeJsonMessage({ etcdPrefixes: ['/registry', '/other'] });
  return rig.measure(profile, leader, async () => {
    let scans = 0;
    for (const isOver = timer(rig); !isOver(); scans++) await call(leader, USAGE_REPORT_PATH, query);
    return scans;
  });
}

function callOnLeader(use: (client: Client) => Promise<unknown>): Job['run'] {
  return async (rig, profile) => {
    const leader = await rig.leader();
    return rig.measure(profile, leader, async () => {
      await withClient(leader, use);
    });
  };
}

async function joinLearner(rig: Rig, profile: Profile): Promise<Figures> {
  // The leader sends a snapshot only once it has dropped the start of its log.
  const { raftIndex } = await statusOf(await rig.leader());
  await rig.write(VERSIONS_PER_MEGABYTE * rig.settings.megabytes - raftIndex);
  const [leader, place] = [await rig.leader(), await rig.newPlace('learner')];
  const initialCluster = `${leader.place.initialCluster},${place.initialCluster}`;
  const learner = rig.add({ ...place, initialCluster, isLearner: true });
  const request = rpc.encodeMemberAddRequest({ peerURLs: [peerUrlOf(place)], isLearner: true });
  let ID = 0n;
  await until('the cluster to accept a member', async () => {
    try {
      ID = must(rpc.decodeMemberAddResponse(await call(leader, PATH.memberAdd, request)).member, 'the new member').ID;
    } catch (error) {
      // The members must have been connected for five seconds.
      if (!(error instanceof CallError && error.text.includes('unhealthy cluster'))) throw error;
    }
    return ID !== 0n;
  });
  const applied = async (member: Member): Promise<number> => (await statusOf(member)).raftAppliedIndex;
  const figures = await rig.measure(profile, learner, async () => {
    await rig.start(learner);
    const index = await applied(leader);
    await until('the learner to catch up', async () => (await applied(learner)) >= index);
  });
  await rig.remove(learner);
  await call(leader, PATH.memberRemove, rpc.encodeMemberRemoveRequest({ ID }));
  return figures;
}

/** The only member with a backup becomes the leader, and so writes its first snapshot, to the machine's own disk. */
async function backup(rig: Rig, profile: Profile): Promise<Figures> {
  const [writer, dir] = [await rig.stopFollower(), join(rig.dir, 'backup')];
  await rig.start(writer, [`--backup-to=${pathToFileURL(dir).href}`]);
  await warmUp(rig);
  const finished = rig.expectLog('wrote a snapshot into the backup', [writer]);
  const targetID = must((await statusOf(writer)).header, 'a header').memberId;
  await call(await rig.leader(), PATH.moveLeader, rpc.encodeMoveLeaderRequest({ targetID }));
  const figures = await rig.measure(profile, writer, finished);
  await rig.stopMember(writer);
  rmSync(dir, { recursive: true });
  await rig.start(writer);
  return figures;
}

/** From a follower's start until it has served a list of all pods, as its API server requests one. */
async function coldStart(rig: Rig, profile: Profile): Promise<Figures> {
  const member = await rig.stopFollower();
  member.device.remount();
  return rig.measure(profile, member, async (traffic) => {
    await rig.start(member);
    await traffic.addMember(member.place.port);
    await withClient(member, (client) => listPods(client, rig.pods));
  });
}

/** Discards the pages undecoded, because decoding them would delay this process's other requests. */
async function listPods(client: Client, pods: number): Promise<void> {
  for (let first = 0; first < pods; first += PAGE_KEYS) {
    const request = rpc.encodeRangeRequest({ ...PODS.range, key: PODS.key(first), limit: PAGE_KEYS });
    const { bytes } = await client.drain(PATH.range, request);
    if (bytes < Math.min(PAGE_KEYS, pods - first) * POD_BYTES)
      throw new Error(`a page of pods has only ${bytes} bytes`);
  }
}

/** Ten compactions at half the capacity. The capacity counts the time to write versions, and to compact them. */
async function growth(rig: Rig, profile: Profile): Promise<Figures> {
  await dropHistory(rig);
  const leader = await rig.leader();
  const finished = rig.expectLog(COMPACTED);
  const capacity = await rig.onProfile(profile, async () => {
    const startMs = performance.now();
    const writes = await withClient(leader, (client) => rig.workload.burst(client, timer(rig)));
    await compact(leader, true);
    return (1000 * writes) / (performance.now() - startMs);
  });
  await finished();
  const [{ seconds }, writesPerSecond] = [rig.settings, Math.ceil(capacity / 2)];
  const usedBytes: number[] = [];
  const fileBytes: number[] = [];
  const compactOften = async (): Promise<void> => {
    for (let i = 0; i < COMPACTIONS; i++) {
      await Promise.all([compact(leader, false), sleep(1000 * seconds)]);
      // dbSizeInUse includes the index journal, whose cycle is longer than this job.
      const report = decodeJsonMessage(await call(leader, USAGE_REPORT_PATH, EMPTY)) as UsageReport;
      usedBytes.push(must(report.database, "the database's usage").usedBytes);
      fileBytes.push((await statusOf(leader)).dbSize);
    }
  };
  await warmUp(rig);
  const figures = await rig.measure(profile, leader, compactOften, writesPerSecond);
  const share = retainedShare(usedBytes, writesPerSecond * seconds * MEAN_WRITE_BYTES);
  return { ...figures, growth: { writesPerSecond, usedBytes, fileBytes, share } };
}

function warmUp(rig: Rig): Promise<void> {
  return rig.write(WARM_UP_WRITES_PER_MEGABYTE * rig.settings.megabytes);
}

async function dropHistory(rig: Rig): Promise<void> {
  const finished = rig.expectLog(COMPACTED);
  await rig.write(1);
  await compact(await rig.leader(), true);
  await finished();
}

function compact(member: Member, physical: boolean): Promise<void> {
  return withClient(member, async (client) => client.compact({ revision: await client.revision(), physical }));
}

function call(member: Member, path: string, request: Uint8Array): Promise<Uint8Array> {
  return withClient(member, (client) => client.unary(path, request));
}

function statusOf(member: Member): Promise<rpc.StatusResponse> {
  return withClient(member, (client) => client.status());
}

/** Returns a function that reports whether the time of a measurement has passed. */
function timer({ settings }: Rig): () => boolean {
  const endMs = performance.now() + 1000 * settings.seconds;
  return () => performance.now() >= endMs;
}
