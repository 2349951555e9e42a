/**
 * Runs the real backup writer on every member, under wall-clock jumps, with periods of seconds in place of days.
 *
 * The backup only observes the cluster: it has its own random numbers, its clock costs no time, its snapshots are stand-ins, and a stop does
 * not wait for it. So a plan takes the same course with and without it.
 */
import { StoreArchive, type Archive } from '#adapters/backup/archive.ts';
import { parseHistoryRecord } from '#adapters/backup/history-records.ts';
import type { LocalRecord } from '#adapters/backup/local-record.ts';
import type { LocalLineage } from '#adapters/backup/own-history.ts';
import type { BackedUpMember } from '#adapters/backup/member-log.ts';
import { BackupWriter, type BackupSettings } from '#adapters/backup/writer.ts';
import { must } from '#core/base/assert.ts';
import { SeededRandom } from '#core/base/random.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Logger } from '#core/ports/logger.ts';
import { PLAIN_CODEC } from '../../support/plain-backup.ts';
import { BackupBook, type Upload } from '../checks/backup-book.ts';
import type { Machine } from './machine.ts';
import type { SimProcess } from './sim-node.ts';
import { SimStore } from './sim-store.ts';
import type { SimWorld } from './sim-world.ts';
import { require, Violation } from './violation.ts';

const SETTINGS: BackupSettings = {
  intervalMs: 200,
  snapshotMs: 1200,
  keepMs: 3000,
  keepSnapshots: 0,
  mergeMs: 900,
  finishMs: 0,
};
/** Some day in 2027. */
const EPOCH_MS = 1_800_000_000_000;
const JUMPS_MS = [2000, 5000, 3 * 3_600_000, 365 * 86_400_000];
const JUMP_COUNTS = [0, 1, 2, 4];
const BACKUP_EVERY = 3;
const CATCH_UP_POLL_MS = 20;
/** Separates the backup's random sequences from the others of the seed. */
const SEED_OFFSET = 0x6261_636b;

export function writesBackup(seed: number): boolean {
  return new SeededRandom(seed + SEED_OFFSET).below(BACKUP_EVERY) === 0;
}

/** The cluster does not wait for its stop. */
class ObservingWriter extends BackupWriter {
  override stop(): Promise<void> {
    void super.stop();
    return Promise.resolve();
  }
}

export class SimBackup {
  readonly book: BackupBook;
  readonly #world: SimWorld;
  readonly #random: SeededRandom;
  readonly #objects = new Map<string, Uint8Array>();
  /** Added to the plan's own clock jumps. They persist across restarts. */
  readonly #offsetsMs = new Map<Machine, number>();

  /** In place of the marker files, whose writes would change the plan's course. */
  readonly #records = new Map<Machine, LocalRecord>();

  constructor(world: SimWorld) {
    this.#world = world;
    this.#random = new SeededRandom(world.plan.seed + SEED_OFFSET + 1);
    this.book = new BackupBook(world, this.#objects, { keepMs: SETTINGS.keepMs, epochMs: EPOCH_MS });
    for (let left = this.#pick(JUMP_COUNTS); left > 0; left--) {
      const atMs = this.#random.fraction() * (world.plan.knobs.horizonMs + SETTINGS.keepMs);
      world.scheduler.at(atMs, 'clock jump', () => this.#jump());
    }
  }

  writerFor(process: SimProcess): (member: BackedUpMember) => BackupWriter {
    return (member) => {
      const clock = this.#clockOf(process);
      const store = new SimStore(this.#objects, clock, this.#random);
      const openStore = (): Promise<SimStore> => Promise.resolve(store);
      const uploads: Upload[] = [];
      return new ObservingWriter({
        settings: SETTINGS,
        keyId: 'plain',
        archive: this.#watched(new StoreArchive({ openStore, key: undefined, clock, codec: PLAIN_CODEC }), uploads),
        member: this.#observed(member, process, clock, uploads),
        clock,
        logger: this.#loggerOf(process),
        lineage: this.#lineageOf(process, member),
        randomHex: (digits) => Array.from({ length: digits }, () => this.#random.below(16).toString(16)).join(''),
      });
    };
  }

  #lineageOf({ node: { machine } }: SimProcess, member: BackedUpMember): LocalLineage {
    if (member.applied().index === 0) this.#records.delete(machine);
    return {
      url: 's3://sim/backup',
      load: () => this.#records.get(machine),
      save: (record) => void this.#records.set(machine, record),
      retiredKeyIds: () => [],
      beforeWriting: () => Promise.resolve(),
      superseded: () => ({}),
    };
  }

  /** Changes the clock of the leader or of a random machine. In half of the cases, corrects it later. */
  #jump(): void {
    const { nodes, scheduler } = this.#world;
    const leader = nodes.find(({ serving }) => serving?.member?.raft.role === 'leader');
    const { machine } = leader !== undefined && this.#random.below(3) > 0 ? leader : this.#pick(nodes);
    const shift = (byMs: number): void => {
      this.#offsetsMs.set(machine, (this.#offsetsMs.get(machine) ?? 0) + byMs);
      this.#world.line(`the backup's clock on ${machine.name} jumps by ${byMs} ms`);
    };
    const byMs = this.#pick(JUMPS_MS) * this.#pick([1, -1]);
    shift(byMs);
    if (this.#random.below(2) === 0) scheduler.after(this.#random.below(3000), 'clock jump', () => shift(-byMs));
  }

  #clockOf(process: SimProcess): Clock {
    const { scheduler } = this.#world;
    const { machine } = process.node;
    const startMs = scheduler.nowMs;
    const after = (delayMs: number, run: () => void): (() => void) =>
      scheduler.after(delayMs, `${process.name} backup`, () => (process.alive ? run() : undefined), machine);
    return {
      wallMs: () => Math.floor(EPOCH_MS + scheduler.nowMs + machine.wallOffsetMs + (this.#offsetsMs.get(machine) ?? 0)),
      monotonicMs: () => scheduler.nowMs - startMs,
      after,
      soon: (run) => void after(0, run),
    };
  }

  #observed(member: BackedUpMember, process: SimProcess, clock: Clock, uploads: Upload[]): BackedUpMember {
    const { reference } = this.#world.log;
    return {
      clusterId: member.clusterId,
      get isLeading() {
        return member.isLeading && (process.node.serving === process || process.isStopping);
      },
      get leaderCommitIndex() {
        return member.leaderCommitIndex;
      },
      applied: () => member.applied(),
      untilDurable: async (index, signal) => {
        const times = { wallMs: clock.wallMs(), nowMs: this.#world.nowMs };
        await member.untilDurable(index, signal);
        uploads.push({ ...times, awaitedIndex: index, durableIndex: process.member?.raft.durableIndex ?? 0 });
      },
      readLog: (after) => {
        // The wait that has just ended was for the lookup of this entry, so no upload follows it.
        if (uploads[0]?.awaitedIndex === after + 1) uploads.shift();
        return member.readLog(after);
      },
      // As a linearizable read, without its messages.
      catchUp: async () => {
        for (const { index } = reference; member.applied().index < index;) {
          await new Promise<void>((resolve) => void clock.after(CATCH_UP_POLL_MS, resolve));
        }
      },
      openSnapshot: () => Promise.resolve({ sizeBytes: 0, version: '', async *pieces() {}, close: () => {} }),
    };
  }

  /** Reports each write to the BackupBook, which checks the backup before and after each removal. */
  #watched(archive: Archive, uploads: Upload[]): Archive {
    const { book } = this;
    return {
      list: (signal) => archive.list(signal),
      merge: (own, rules, signal) => archive.merge(own, rules, signal),
      inspect: (written, signal) => archive.inspect(written, signal),
      device: (signal) => archive.device(signal),
      close: () => archive.close(),
      has: (name, signal) => {
        this.#check(() => require(false, 'backup refuses', () => 'a writer takes its history for lost'));
        return archive.has(name, signal);
      },
      remove: (name, signal) => archive.remove(name, signal),
      write: (name, content, signal) => {
        const { history } = parseHistoryRecord(name) ?? {};
        if (history !== undefined) this.#check(() => book.recording(name, history));
        else this.#check(() => book.writing(name, must(uploads.shift(), 'wait for the WAL before an upload')));
        return archive.write(name, content, signal);
      },
      removeOld: (own, rules, signal) => {
        this.#check(() => book.checkRetention());
        return archive.removeOld(own, rules, signal).finally(() => {
          this.#check(() => book.checkRetention());
          this.#check(() => book.checkRestorePoints(this.#random));
        });
      },
    };
  }

  /** The writer would mistake a thrown violation for a failure of the store. */
  #check(run: () => void): void {
    try {
      run();
    } catch (error) {
      this.#world.failed(Violation.of(error));
    }
  }

  #loggerOf({ name }: SimProcess): Logger {
    const { trace, scheduler } = this.#world;
    const log = (message: string, fields?: Record<string, unknown>): void =>
      trace.line(scheduler.nowMs, `${name} backup logs: ${message}`, () => JSON.stringify(fields ?? {}));
    return { debug: log, info: log, warn: log, error: log };
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#random.below(choices.length)] as T;
  }
}
