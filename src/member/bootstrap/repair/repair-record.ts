/** The file `member/repairs`: the damage that awaits repair, and the history of earlier repairs. */
import type { Clock } from '#core/ports/clock.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { Finding } from '#core/ports/verifier.ts';
import type { Marker, MarkerCodec } from '../directory/marker.ts';

/** Where a repair took the data from. `none`: a second verification found no damage. */
export const REPAIR_SOURCES = [
  'meta-page',
  'revisions',
  'wal',
  'database',
  'backup',
  'peer',
  'leader',
  'none',
] as const;
export type RepairSource = (typeof REPAIR_SOURCES)[number];

/** Damage that is found this often within REPEAT_WINDOW_MS delays the repair, twice as long each time. */
const REPEATS_FREE = 2;
const REPEAT_WINDOW_MS = 3600_000;
const DELAY_MS_FIRST = 2000;
const DELAY_MS_MAX = 5 * 60_000;

/** The last verdict on a database that was set aside. `unusable`: it was missing, outvoted, or too old for the WAL. */
export type SetAside = 'damaged' | 'unreadable' | 'unusable';

export interface PendingRepair {
  readonly file: Finding['file'];
  readonly fault: string;
  /** The reads of `file` have kept failing, and nothing has proved it damaged. */
  readonly isUnreadable?: boolean | undefined;
  /** A peer was known to hold other data than this member. */
  readonly peersDiffer?: boolean | undefined;
  /** Set together with `step`, except by earlier releases. */
  readonly setAside?: SetAside | undefined;
  /** Set if the state differs from that of these members, so that only theirs can repair it. Their IDs are in hexadecimal. */
  readonly majority?: readonly string[] | undefined;
  /**
   * - `replacing`: the damaged database has been set aside, or is about to be. A database in its place is not damaged.
   * - `discarding-log`: also, no peer supplies a state, so the next start gives up the log to get the leader's snapshot.
   */
  readonly step?: 'replacing' | 'discarding-log' | undefined;
  /** The WAL has been replaced, or is about to be. Consistent files then do not mean that the repair is complete. */
  readonly givesUpLog?: boolean | undefined;
}

export interface Stored {
  readonly pending?: PendingRepair | undefined;
  /** A repair that has given up the log. The files are consistent, and the leader still has to supply the data. */
  readonly rejoining?: PendingRepair | undefined;
  readonly detections: number;
  /** The wall times of the recent detections. */
  readonly recentMs: readonly number[];
  readonly repairs: Readonly<Partial<Record<RepairSource, number>>>;
}

export type OpenRepairs = Pick<Stored, 'pending' | 'rejoining'>;

const NO_HISTORY: Stored = { detections: 0, recentMs: [], repairs: {} };

export const REPAIRS_CODEC: MarkerCodec<Stored> = {
  encode: (stored) => JSON.stringify(stored),
  decode: (text, path) => {
    try {
      const stored = JSON.parse(text) as Stored;
      return { ...stored, recentMs: [...stored.recentMs], repairs: { ...stored.repairs } };
    } catch {
      // This file may be damaged too. A verification then shows whether a repair is due.
      return { ...NO_HISTORY, pending: { file: 'database', fault: `${path} is unreadable` } };
    }
  },
};

/** Whether the member's own database is the damaged one that it has set aside. */
export function isDatabaseSetAside({ pending, rejoining }: OpenRepairs = {}): boolean {
  return (pending?.step ?? rejoining?.step) !== undefined;
}

/** Whether the database that the pending repair has set aside returns if it passes a verification. */
export function mayResume({ pending, rejoining }: OpenRepairs): boolean {
  // After a rejoin has set it aside, the WAL is another than the one that the database was built from.
  if (pending?.step === undefined || rejoining?.step !== undefined) return false;
  return pending.majority === undefined && pending.setAside !== 'unusable';
}

/** Whether the database that was set aside may be deleted to make space for its replacement. */
export function isSetAsideExpendable({ pending, rejoining }: OpenRepairs): boolean {
  return ![pending, rejoining].some((repair) => repair?.setAside === 'unreadable' || mayHoldOtherData(repair));
}

function mayHoldOtherData(repair: PendingRepair | undefined): boolean {
  return repair?.step !== undefined && (repair.majority !== undefined || repair.peersDiffer === true);
}

export interface RepairRecordDeps {
  /** Gives the database that was set aside a unique name. Returns its path, or undefined if there is none. */
  readonly keepSetAside: () => string | undefined;
  /** A peer was known to differ when the member last ran. */
  readonly peersDiffer?: boolean;
  readonly marker: Marker<Stored>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Each change is durable when its method returns. */
export class RepairRecord {
  readonly #deps: RepairRecordDeps;
  #stored: Stored;

  constructor(deps: RepairRecordDeps) {
    this.#deps = deps;
    this.#stored = deps.marker.read() ?? NO_HISTORY;
  }

  get pending(): PendingRepair | undefined {
    return this.#stored.pending;
  }

  get rejoining(): PendingRepair | undefined {
    return this.#stored.rejoining;
  }

  get history(): Pick<Stored, 'detections' | 'repairs'> {
    return this.#stored;
  }

  /** How long the pending repair should wait, because a failing disk would otherwise keep the peers busy with snapshots. */
  get delayMs(): number {
    const repeats = this.#recentMs().length - REPEATS_FREE;
    return repeats <= 0 ? 0 : Math.min(DELAY_MS_FIRST * 2 ** (repeats - 1), DELAY_MS_MAX);
  }

  detected({ file, fault, isUnreadable = false, majority, peersDiffer = this.#deps.peersDiffer }: PendingRepair): void {
    const { clock, logger } = this.#deps;
    logger.error(isUnreadable ? 'the data stays unreadable' : 'found damaged data', { file, fault });
    const { detections, pending } = this.#stored;
    const recentMs = isUnreadable ? this.#recentMs() : [...this.#recentMs(), Math.round(clock.wallMs())];
    // A repair in progress keeps its step, and what it knows of the peers.
    const peers = {
      majority: majority ?? pending?.majority,
      peersDiffer: pending?.peersDiffer === true || peersDiffer,
    };
    const next = { ...pending, ...peers, file, fault, isUnreadable };
    this.#write({ ...this.#stored, pending: next, detections: detections + 1, recentMs });
  }

  /** `setAside` defaults to the last verdict. */
  advance(
    step: NonNullable<PendingRepair['step']>,
    setAside = this.pending?.setAside ?? this.rejoining?.setAside,
  ): void {
    const { pending } = this.#stored;
    if (pending === undefined || (pending.step === step && pending.setAside === setAside)) return;
    this.#write({ ...this.#stored, pending: { ...pending, step, setAside } });
  }

  /** Does nothing unless a repair is pending. */
  completed(source: RepairSource): void {
    this.#end('pending', source);
  }

  /** Call before the WAL is replaced, and awaitLeader() after it. */
  givingUpLog(): void {
    const { pending } = this.#stored;
    if (pending !== undefined) this.#write({ ...this.#stored, pending: { ...pending, givesUpLog: true } });
  }

  /** The pending repair continues as a rejoin. */
  awaitLeader(): void {
    const { pending, rejoining } = this.#stored;
    if (pending === undefined) return;
    // The repair that has set the database aside holds the facts about it.
    const open = rejoining?.step === undefined ? pending : rejoining;
    this.#write({ ...this.#stored, pending: undefined, rejoining: open });
  }

  /** Does nothing unless a repair awaits the leader. */
  caughtUp(): void {
    this.#end('rejoining', 'leader');
  }

  #end(which: keyof OpenRepairs, source: RepairSource): void {
    const { [which]: repair, repairs } = this.#stored;
    if (repair === undefined) return;
    const isFromPeer = source === 'peer' || source === 'leader';
    const kept = isFromPeer && mayHoldOtherData(repair) ? this.#deps.keepSetAside() : undefined;
    this.#write({ ...this.#stored, [which]: undefined, repairs: { ...repairs, [source]: (repairs[source] ?? 0) + 1 } });
    const fields = { file: repair.file, fault: repair.fault, source, ...(kept !== undefined && { kept }) };
    const message =
      source === 'none'
        ? 'a second verification found no damage: check the disk and the memory'
        : 'repaired damaged data';
    this.#deps.logger.warn(message, fields);
  }

  /** The files that awaited the repair are gone. */
  dropPending(): void {
    if ((this.pending ?? this.rejoining) === undefined) return;
    this.#write({ ...this.#stored, pending: undefined, rejoining: undefined });
  }

  #recentMs(): number[] {
    const nowMs = this.#deps.clock.wallMs();
    return this.#stored.recentMs.filter((timeMs) => Math.abs(nowMs - timeMs) < REPEAT_WINDOW_MS);
  }

  #write(stored: Stored): void {
    this.#deps.marker.write(stored);
    this.#stored = stored;
  }
}
