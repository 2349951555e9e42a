/** The fault type `crash`: load, SIGKILL at a random time, a restart and a check, all on one data directory. */
import { closeSync, openSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { DATABASE_FILE } from '#adapters/storage/database-files.ts';
import { readJournal } from '#adapters/storage/database/journal.ts';
import { readNewestCommit } from '#adapters/storage/lmdb/meta-pages.ts';
import { PageView } from '#adapters/storage/lmdb/reader/page-view.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { startEtcd } from '../../support/real-etcd.ts';
import type { ServerKind } from '../../support/server-process.ts';
import type { FaultType, Round } from '../campaign.ts';
import { CrashingMember } from './crashing-member.ts';

const FIRST_WRITES_MS_MAX = 5000;
const LOAD_MS_MAX = 120;

export class CrashFaults implements FaultType {
  readonly isSequential = true;
  crashes = 0;
  acknowledged = 0;
  /** Crashes after a compaction that left an index checkpoint unfinished. */
  withinCheckpoint = 0;
  readonly #kind: ServerKind;
  #member: CrashingMember | undefined;

  constructor(kind: ServerKind) {
    this.#kind = kind;
  }

  async prepare(directory: string): Promise<void> {
    const options = { dataDir: join(directory, 'data'), logPath: join(directory, 'member.log') };
    const member = new CrashingMember(await (this.#kind === 'etcd' ? startEtcd(options) : startQuorate(options)));
    this.#member = member;
    await member.withClient((client) => member.verifier.addBallast(client));
  }

  async run({ random }: Round): Promise<string> {
    const member = this.#member as CrashingMember;
    const { model } = member.verifier;
    const result = await member.killUnderLoad(random, model.revision, async (load) => {
      // A round without acknowledged writes would check nothing.
      const [wanted, deadlineMs] = [1 + random.below(40), Date.now() + FIRST_WRITES_MS_MAX];
      while (load.acknowledged < wanted && Date.now() < deadlineMs) await sleep(1);
      await sleep(random.below(LOAD_MS_MAX));
    });
    if (this.#kind === 'quorate' && model.compactRevision > 0 && isWithinCheckpoint(member.server.dataDir))
      this.withinCheckpoint++;
    await member.server.restart();
    const { revision, acknowledged, unacknowledgedKept } = await member.verify(result);
    this.crashes++;
    this.acknowledged += acknowledged;
    return `revision ${revision}; found ${acknowledged} acknowledged writes and ${unacknowledgedKept} others`;
  }

  summary(): string {
    return `${this.acknowledged} acknowledged writes survived ${this.crashes} crashes, ${this.withinCheckpoint} of them within a checkpoint`;
  }

  async close(): Promise<void> {
    await this.#member?.server.stop();
  }
}

function isWithinCheckpoint(dataDir: string): boolean {
  const fd = openSync(join(dataDir, 'member', 'snap', DATABASE_FILE), 'r');
  try {
    return readJournal(new PageView({ fd, file: 0, ...readNewestCommit(fd) })).older !== undefined;
  } finally {
    closeSync(fd);
  }
}
