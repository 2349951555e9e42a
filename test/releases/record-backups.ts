/**
 * Records the backups of a release, for test/integration/backup/earlier-backups.long.test.ts:
 *
 *   node test/releases/record-backups.ts <version>
 *
 * The release itself writes and restores them. Each has several generations, and one history that is plainly the current one.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { BackupLine } from '#tools/cli/data/list-backups.ts';
import { digestOf } from '../support/everything-digest.ts';
import { freePort } from '../support/free-port.ts';
import { withBundle } from '../support/quorate-process.ts';
import { RawClient } from '../support/raw-client.ts';
import { RECORDED_RELEASES, releasedOrPresent } from '../support/released-quorate.ts';
import { readEverything, writeRichData } from '../support/rich-data.ts';
import { commandOutput } from '../support/run-command.ts';
import { type Command, ServerProcess } from '../support/server-process.ts';
import { type ClusterMember, TestCluster } from '../support/test-cluster.ts';
import { eventually } from '../support/until.ts';
import { pack } from './archive.ts';
import { archiveOf, descriptionOf, FORMER_KEY, keptBackups, KEY } from './kept-backups.ts';
import type { KeptBackup, RestorePoint } from './kept-backups.ts';

/** A backup in the making, and the sole member that writes it. */
class Recording {
  readonly dir = mkdtempSync(join(tmpdir(), 'record-backups-'));
  readonly url = pathToFileURL(join(this.dir, 'backup')).href;
  readonly flags = [`--backup-to=${this.url}`, '--backup-interval=100ms'];
  readonly points: RestorePoint[] = [];
  readonly command: Command;
  readonly server: ServerProcess;

  constructor(command: Command, clientPort: number, peerPort: number) {
    this.command = command;
    const member = { clientUrl: `http://127.0.0.1:${clientPort}`, peerUrl: `http://127.0.0.1:${peerPort}` };
    this.server = ServerProcess.prepare(command, { dataDir: join(this.dir, 'data'), flags: this.flags, member });
  }

  /** Runs the member with these flags for the duration of `use`. */
  async serve<T>(flags: readonly string[], use: (client: RawClient) => Promise<T>): Promise<T> {
    await this.server.restart(flags);
    const client = new RawClient(this.server.endpoint);
    try {
      return await use(client);
    } finally {
      client.close();
      this.server.signal('SIGTERM');
      await this.server.exited();
    }
  }

  /** Writes some keys before and after a restore point, so that a new generation has a snapshot and a log. */
  async write(client: RawClient): Promise<RestorePoint> {
    const put = async (): Promise<RestorePoint> => {
      for (let i = 0; i < 4; i++) await client.put({ key: `early/${i}`, value: `point ${this.points.length}` });
      return this.mark(client);
    };
    await put();
    return put();
  }

  /** Waits until the backup has the current revision, and notes it as a restore point. */
  async mark(client: RawClient): Promise<RestorePoint> {
    const { header } = await client.range({ key: 'a' });
    const revision = Number(header.revision);
    const generation = await eventually(`revision ${revision} in the backup`, async () => {
      const last = (JSON.parse(await this.run('backups', this.url, '-w', 'json')) as BackupLine[]).at(-1);
      if (last?.toRevision !== revision) throw new Error(`the backup ends at ${last?.toRevision}`);
      return last.generation;
    });
    const point = { generation, revision, hash: (await client.hashKv(header.revision)).hash };
    this.points.push(point);
    return point;
  }

  loseData(): void {
    rmSync(this.server.dataDir, { recursive: true, force: true });
  }

  /** Replaces the member's data with what a restore command creates. */
  async restore(...words: readonly string[]): Promise<void> {
    const { name, dataDir, peerPort } = this.server;
    const url = `http://127.0.0.1:${peerPort}`;
    this.loseData();
    const member = [`--name=${name}`, `--initial-cluster=${name}=${url}`, `--initial-advertise-peer-urls=${url}`];
    await this.run(...words, `--data-dir=${dataDir}`, ...member);
  }

  run(...words: readonly string[]): Promise<string> {
    return commandOutput(this.command, ...words);
  }
}

/** Resolves to the flags of the member's last run. */
type Life = (recording: Recording) => Promise<readonly string[]>;

const LIVES: Readonly<Record<string, Life>> = {
  /** Three members change their leader. A restore rewinds them to one member, which later restores at its start. */
  async restored(recording) {
    const { command, flags, url } = recording;
    const cluster = await TestCluster.start(['quorate', 'quorate', 'quorate'], flags, { quorate: command });
    let wanted: RestorePoint;
    try {
      await recording.write((await cluster.leader()).client);
      const [successor] = (await cluster.followers()) as [ClusterMember];
      await cluster.moveLeader(successor);
      wanted = await recording.write(successor.client);
      await recording.write(successor.client);
    } finally {
      await cluster.stop();
    }
    await recording.restore('restore', `--from=${url}`, `--at-revision=${wanted.revision}`);
    await recording.serve([], (client) => recording.write(client));
    recording.loseData();
    return [`--restore-from=${url}`];
  },

  /** One member turns encryption on, is restored from a snapshot file, is forced into a new cluster, and changes its key. */
  async rekeyed(recording) {
    const former = `--backup-key-file=${FORMER_KEY}`;
    const file = join(recording.dir, 'snapshot.db');
    await recording.serve([], (client) => recording.write(client));
    await recording.serve([former], async (client) => {
      await recording.write(client);
      await recording.run('snapshot', 'save', file, `--endpoints=${recording.server.endpoint}`);
    });
    await recording.restore('snapshot', 'restore', file);
    await recording.serve([former], (client) => recording.write(client));
    await recording.serve([former, '--force-new-cluster'], (client) => recording.write(client));
    return [`--backup-key-file=${KEY}`];
  },
};

async function record(command: Command, archive: string, life: Life): Promise<KeptBackup> {
  const recording = new Recording(command, await freePort(), await freePort());
  try {
    const flags = await life(recording);
    const everything = await recording.serve(flags, async (client) => {
      await recording.write(client);
      const { revision } = await recording.write(client);
      await writeRichData(client, { alarm: false, compactAt: BigInt(revision) });
      await recording.mark(client);
      return digestOf(await readEverything(client));
    });
    pack(archive, recording.dir, 'backup', 'data');
    const isEncrypted = flags.includes(`--backup-key-file=${KEY}`);
    return { isEncrypted, hasData: true, points: recording.points, everything };
  } finally {
    rmSync(recording.dir, { recursive: true, force: true });
  }
}

await withBundle(async () => {
  const release = RECORDED_RELEASES.find((each) => each === process.argv[2]);
  if (release === undefined) throw new Error(`pass one of these versions: ${RECORDED_RELEASES.join(', ')}`);
  const command = await releasedOrPresent(release);
  const kept = keptBackups(release);
  // A recorded backup is never replaced.
  for (const [name, life] of Object.entries(LIVES))
    kept[name] ??= await record(command, archiveOf(release, name), life);
  writeFileSync(descriptionOf(release), `${JSON.stringify(kept, undefined, 2)}\n`);
});
