/**
 * `quorate drill`: restores the newest state with the code of `quorate restore`, converts it as a member's first start
 * would, and compares its hash with the running cluster's.
 */
import { statfsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setImmediate as nextIteration } from 'node:timers/promises';
import type { ObjectStore } from '#adapters/backup/object-store.ts';
import { EtcdError } from '#core/base/etcd-error.ts';
import { humanSize } from '#core/base/human-size.ts';
import { messageOf } from '#core/base/thrown.ts';
import { DataDirectory } from '#member/bootstrap/directory/data-directory.ts';
import { judgeDrill, type Reference, type RestoredCopy } from '../../doctor/drill.ts';
import { known, Missing, type Observed } from '../../doctor/facts.ts';
import type { MvccStore } from '#core/mvcc/store.ts';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import { startProgress } from '#adapters/platform/progress.ts';
import type { DirectoryAccess } from '#core/ports/directory-access.ts';
import { runWithPauses, workOf } from '#core/ports/job.ts';
import {
  IncompleteBackup,
  restoreBackup,
  type RestoreBackupOptions,
  type Restored,
} from '#member/restore/restore-backup.ts';
import { ETCD_DATABASE_FILE } from '#adapters/storage/database-files.ts';
import { withConnection } from '../client/connection.ts';
import { keyOptions, keysOf, withBackupAt } from '../data/backup-commands.ts';
import { BadArguments, milliseconds, text, type Args } from '../data/command-parts.ts';
import { withLocalBackup } from '../data/local-backup.ts';
import { withSnapshotStore } from '../data/snapshot-store.ts';
import { observe, PROBE_KEY } from '../doctor/prober.ts';
import type { Output } from '../output.ts';
import { withTemporaryDirectory } from '../temporary-files.ts';
import { LiveCluster } from '../undo/live-cluster.ts';
import { awaitRevision, readReference } from './reference.ts';
import type { DrillReport } from './report.ts';
import { spaceOf } from '#adapters/platform/volume.ts';

/** Two copies of the database exist at a time. The third allows for the replayed log and for the formats' overhead. */
const COPIES = 3;
const WAL_BYTES = 128 * 1024 * 1024;
const ROWS_PER_PAUSE = 10_000;
/** The restored member never starts. */
const PEER_URLS = ['http://localhost:2380'];
const MEMBER = {
  name: 'drill',
  walDir: '',
  initialCluster: [{ name: 'drill', peerURLs: PEER_URLS }],
  initialClusterToken: 'drill',
  advertisePeerURLs: PEER_URLS,
};

interface Drill {
  readonly backup: Pick<RestoreBackupOptions, 'store' | 'key' | 'keyFor' | 'target' | 'access'>;
  readonly cluster: Observed<LiveCluster>;
  /** The temporary directory. */
  readonly dir: string;
  readonly waitMs: number;
}

/** The last attempt of a restore, which plans anew if objects have been merged meanwhile. */
interface Attempt {
  readonly reference: Observed<Reference>;
  readonly revision: number;
  readonly bytes: number;
  /** Wall time of the listing. */
  readonly listedMs: number;
  /** Monotonic time at which the download began. */
  readonly startMs: number;
}

export async function drill(given: Args, output: Output, access: DirectoryAccess): Promise<DrillReport> {
  const args = await withLocalBackup(given, 'url');
  const waitMs = milliseconds(args, 'wait');
  const workDir = 'work-dir' in args ? text(args, 'work-dir') : undefined;
  if (workDir === '') throw new BadArguments('--work-dir is empty');
  const source = { ...keyOptions(keysOf(args)), target: { generation: text(args, 'generation') }, access };
  const against = (cluster: Observed<LiveCluster>): Promise<DrillReport> =>
    withBackupAt(text(args, 'url'), output, (store) =>
      withTemporaryDirectory('drill', (dir) => run({ backup: { ...source, store }, cluster, dir, waitMs }), workDir),
    ).catch(failedRestore);
  try {
    return await withConnection(args, output, (connection) => against(new LiveCluster(connection, PROBE_KEY)));
  } catch (error) {
    // Whether the backup restores matters most when the cluster is down.
    if (!(error instanceof EtcdError)) throw error;
    return against(new Missing(error.message.replaceAll('\n', '; ')));
  }
}

function failedRestore(error: unknown): DrillReport {
  if (!(error instanceof IncompleteBackup))
    return { status: 'failure', evidence: `cannot restore: ${messageOf(error)}` };
  const next = 'save a snapshot of the cluster now, and run `quorate backups --check`';
  return { status: 'failure', evidence: `cannot restore: ${error.problem}`, next };
}

async function run(options: Drill): Promise<DrillReport> {
  const { backup, cluster, dir, waitMs } = options;
  const startRevision = cluster instanceof Missing ? cluster : await observe(cluster.currentRevision());
  const isServing = !(startRevision instanceof Missing);
  if (isServing) await awaitRevision(backup.store, backup.target, startRevision, waitMs);
  const directory = new DataDirectory(new NodeFileSystem(), { dataDir: join(dir, 'data') });
  const { restored, attempt, voterIds } = await restoreCopy(
    { ...options, cluster: isServing ? cluster : startRevision },
    directory.dataDir,
  );
  const { reference, revision } = attempt;
  const examine = async (store: MvccStore): Promise<DrillReport> => {
    const restoreSeconds = Math.round(performance.now() - attempt.startMs) / 1000;
    if (store.currentRev !== revision)
      throw new Error(`the backup names revision ${revision}, but holds ${store.currentRev}`);
    const copy = { revision, voterIds, detours: restored.warnings, ...(await hashLike(reference, store)) };
    const { status, evidence, next } = judgeDrill({ restored: copy, startRevision, reference });
    const { generation, timeMs } = restored;
    const [time, ageSeconds] = [new Date(timeMs).toISOString(), (attempt.listedMs - timeMs) / 1000];
    return {
      status,
      evidence,
      next,
      restored: { generation, revision, keys: store.keyCount, time, ageSeconds, restoreSeconds },
    };
  };
  return withSnapshotStore(join(directory.databaseDir, ETCD_DATABASE_FILE), 'Opening', examine, dir);
}

async function restoreCopy(
  { backup, cluster, dir }: Drill,
  dataDir: string,
): Promise<{ restored: Restored; attempt: Attempt; voterIds: bigint[] }> {
  const status = cluster instanceof Missing ? undefined : known(await observe(cluster.status()));
  const progress = await startProgress('Reading the backup');
  let attempt: Attempt | undefined;
  let readBytes = 0;
  let voterIds: bigint[] = [];
  const restored = await restoreBackup({
    ...MEMBER,
    ...backup,
    dataDir,
    exact: true,
    store: readOnly(backup.store, (bytes) => progress.update((readBytes += bytes) / (attempt as Attempt).bytes)),
    beforeDownload: async ({ snapshot, logs, end: { revision } }) => {
      const listedMs = Date.now();
      const bytes = logs.reduce((sum, log) => sum + log.bytes, snapshot.bytes);
      if (attempt === undefined) checkFreeSpace(dirname(dir), Math.max(bytes, status?.dbSizeInUse ?? 0));
      // The hash comes first, because the cluster may compact this revision during the restore.
      const reference = cluster instanceof Missing ? cluster : await observe(readReference(cluster, revision));
      attempt = { reference, revision, bytes, listedMs, startMs: performance.now() };
      readBytes = 0;
    },
    checkVoters: (voters) => {
      // The next step has its own bar.
      progress.stop();
      voterIds = voters.map(({ id }) => id);
    },
  }).finally(() => progress.stop());
  return { restored, attempt: attempt as Attempt, voterIds };
}

function checkFreeSpace(dir: string, databaseBytes: number): void {
  const [free, needed] = [spaceOf(statfsSync(dir))?.freeBytes, COPIES * databaseBytes + WAL_BYTES];
  // Some file systems report no size.
  if (free === undefined || free >= needed) return;
  throw new Error(
    `${dir} has ${humanSize(free)} free, and the drill needs about ${humanSize(needed)}: choose another --work-dir`,
  );
}

function readOnly(store: ObjectStore, onRead: (bytes: number) => void): ObjectStore {
  const refuse = (): Promise<never> => Promise.reject(new Error('a drill must not change the backup'));
  return {
    create: refuse,
    remove: refuse,
    close: () => store.close(),
    list: (prefix, call) => store.list(prefix, call),
    async *read(name, call) {
      for await (const chunk of store.read(name, call)) {
        onRead(chunk.length);
        yield chunk;
      }
    },
  };
}

/** A hash depends on the compact revision, so the copy first repeats a compaction that the backup does not have yet. */
async function hashLike(
  reference: Observed<Reference>,
  store: MvccStore,
): Promise<Pick<RestoredCopy, 'hashes' | 'compactRevision'>> {
  const wanted = known(known(reference)?.hash)?.compactRevision;
  if (wanted !== undefined && wanted > store.compactRev) store.compact(wanted);
  const work = workOf(store.hashKvJob(0), ROWS_PER_PAUSE);
  const { hash, twin = hash, compactRevision } = await runWithPauses(work, ROWS_PER_PAUSE, nextIteration);
  return { hashes: [hash, twin], compactRevision };
}
