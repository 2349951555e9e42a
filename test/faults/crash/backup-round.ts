/**
 * The fault type `backup`: a crash of a member with a backup, which sometimes also loses its data directory. After
 * each, the newest state and a random revision are restored, and compared with the model of the history.
 */
import assert from 'node:assert/strict';
import { renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { toBinaryString } from '#core/base/bytes.ts';
import type { SeededRandom } from '#core/base/random.ts';
import { BackupDestination, hashOfDirectory } from '../../integration/backup/backup-destination.ts';
import type { MvccModel } from '../../model/mvcc-model.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import type { FaultType, Round } from '../campaign.ts';
import { CrashingMember } from './crashing-member.ts';
import type { LoadResult } from './load.ts';

/** The backup may lack the writes from this interval before the crash. */
const LOSS_MS_MAX = 2000;
const SAMPLE_MS = 50;
const ROUNDS_PER_DATA_LOSS = 4;

export interface BackupReport {
  readonly restoredRevision: number;
  /** The age at the crash of the oldest observed revision that the backup lacks; 0 if it lacks none. */
  readonly lostMs: number;
}

export class BackupFaults implements FaultType {
  readonly isSequential = true;
  readonly reports: BackupReport[] = [];
  readonly #lossMsMax: number;
  #series: Series | undefined;

  /** `margin` multiplies the allowed loss. The load lasts longer too, so that a stuck backup still exceeds it. */
  constructor(margin = 1) {
    this.#lossMsMax = margin * LOSS_MS_MAX;
  }

  async run({ random }: Round): Promise<string> {
    this.#series ??= await Series.begin();
    const losesData = random.below(ROUNDS_PER_DATA_LOSS) === 0;
    const report = await this.#series.crash(random, losesData, this.#lossMsMax);
    this.reports.push(report);
    if (losesData) await this.close();
    return `${losesData ? 'data lost' : 'killed'}; restored revision ${report.restoredRevision}, ${report.lostMs} ms missing`;
  }

  summary(): string {
    const lost = this.reports.map(({ lostMs }) => lostMs).sort((a, b) => a - b);
    const missing = `median ${lost[lost.length >> 1] ?? 0} ms, at most ${lost.at(-1) ?? 0} ms`;
    return `${lost.length} restores match the model; writes missing before the crash: ${missing}`;
  }

  async close(): Promise<void> {
    await this.#series?.end();
    this.#series = undefined;
  }
}

/** The rounds of one history, which ends with the loss of the data directory. */
class Series {
  readonly #backup: BackupDestination;
  readonly #member: CrashingMember;
  readonly #model: MvccModel;
  /** Each compaction, with the store's revision at that time. */
  readonly #compactions: { readonly compactRev: number; readonly atRevision: number }[] = [];

  private constructor(backup: BackupDestination, member: CrashingMember) {
    this.#backup = backup;
    this.#member = member;
    this.#model = member.verifier.model.store;
  }

  static async begin(): Promise<Series> {
    const backup = await BackupDestination.make();
    const flags = [`--backup-to=${backup.url}`, `--restore-from=${backup.url}`];
    const server = await startQuorate({ flags, dataDir: join(backup.dir, 'data') });
    // Once the first snapshot exists, every later write can be restored.
    await backup.untilHolds(1);
    return new Series(backup, new CrashingMember(server));
  }

  async end(): Promise<void> {
    await this.#member.server.stop();
    await this.#backup.remove();
  }

  async crash(random: SeededRandom, losesData: boolean, lossMsMax: number): Promise<BackupReport> {
    const member = this.#member;
    const observed: { revision: number; atMs: number }[] = [];
    const endMs = Date.now() + 100 + random.below(2 * lossMsMax);
    const result = await member.killUnderLoad(random, 0, (load) =>
      member.withClient(async (client) => {
        for (; Date.now() < endMs || load.acknowledged === 0; await sleep(SAMPLE_MS))
          observed.push({ revision: Number((await client.range({ key: 'none' })).header.revision), atMs: Date.now() });
      }),
    );
    const killedMs = Date.now();
    const { hash, hashRevision: restoredRevision } = await this.#restore();
    await (losesData ? this.#loseData(result) : member.server.restart().then(() => member.verify(result)));
    // The newest state may include a compaction that followed its last revision.
    this.#expectHash(hash, restoredRevision, [restoredRevision - 1, restoredRevision]);
    if (restoredRevision > 1) {
      const older = 2 + random.below(restoredRevision - 1);
      this.#expectHash((await this.#restore(`--at-revision=${older}`)).hash, older, [older - 1]);
    }
    if (losesData) await this.#expectRestoreAtStart(restoredRevision);
    else if (random.below(2) === 0) await this.#compact(this.#model.revision - random.below(20));
    const missing = observed.find(({ revision }) => revision > restoredRevision);
    const lostMs = missing === undefined ? 0 : killedMs - missing.atMs;
    if (lostMs > lossMsMax) throw new Error(`revision ${missing?.revision} was ${lostMs} ms old, and is lost`);
    return { restoredRevision, lostMs };
  }

  async #restore(...flags: readonly string[]): ReturnType<typeof hashOfDirectory> {
    const dataDir = await this.#backup.restore('--exact', ...flags);
    return hashOfDirectory(dataDir).finally(() => rmSync(dataDir, { recursive: true }));
  }

  /** Moves the data directory away. A server without a backup starts on it once, to complete the model. */
  async #loseData(load: LoadResult): Promise<void> {
    const dataDir = join(this.#backup.dir, 'lost');
    renameSync(this.#member.server.dataDir, dataDir);
    const server = await startQuorate({ dataDir });
    try {
      await this.#member.verify(load, server);
    } finally {
      await server.stop();
    }
  }

  async #expectRestoreAtStart(revision: number): Promise<void> {
    await this.#member.server.restart();
    const { kvs } = await this.#member.withClient((client) => client.range({ key: '\0', range_end: '\0' }));
    assert.deepEqual(
      kvs.map(({ key, value }) => [toBinaryString(key), toBinaryString(value)]),
      this.#model.liveAt(revision).map(({ key, value }) => [key, value]),
    );
  }

  async #compact(compactRev: number): Promise<void> {
    if (compactRev <= Math.max(1, this.#model.compactRev)) return;
    await this.#member.withClient((client) => client.compact({ revision: compactRev }));
    this.#model.compact(compactRev);
    this.#compactions.push({ compactRev, atRevision: this.#model.revision });
  }

  /** The state must include exactly the compactions that ran up to one of the revisions in `compactedBy`. */
  #expectHash(hash: number, revision: number, compactedBy: readonly number[]): void {
    const expected = compactedBy.map((by) =>
      this.#model.hash(revision, this.#compactions.findLast(({ atRevision }) => atRevision <= by)?.compactRev ?? -1),
    );
    if (!expected.includes(hash))
      throw new Error(`HashKV at ${revision} is ${hash} as restored, expected ${expected.join(' or ')}`);
  }
}
