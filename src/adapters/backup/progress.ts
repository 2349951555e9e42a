/**
 * Tracks which entries of this member's WAL the backup still needs: those after its end, and the mark by which a new leader recognises
 * its generation. The writer knows its own position. Any other member lists the destination, which works with a leader of any release.
 *
 * A listing that fails, or that shows no generation of this history, proves nothing, and changes nothing.
 */
import type { Clock } from '#core/ports/clock.ts';
import type { BackupNeeds } from '#server/state/backlog-hold.ts';
import type { RestorePoint } from './names.ts';

/** The pause between listings doubles while they show no progress. */
const PAUSE_MS_MIN = 1000;
const PAUSE_MS_MAX = 60_000;

export interface BackupProgressDeps {
  readonly clock: Clock;
  /** The end of this member's history, if a listing shows it. Never rejects. */
  readonly listedEnd: () => Promise<RestorePoint | undefined>;
  /** The end of the backup, while this member writes it. */
  readonly ownEnd: () => RestorePoint | undefined;
}

export class BackupProgress implements BackupNeeds {
  readonly #deps: BackupProgressDeps;
  #end: RestorePoint | undefined;
  #pauseMs = PAUSE_MS_MIN;
  /** Monotonic time before which no listing begins. Infinity during one. */
  #dueMs = -Infinity;

  constructor(deps: BackupProgressDeps) {
    this.#deps = deps;
  }

  get neededIndex(): number {
    this.#end = this.#deps.ownEnd() ?? this.#end;
    return this.#end?.mark?.index ?? this.#end?.index ?? 0;
  }

  refresh(): void {
    const { clock, ownEnd } = this.#deps;
    if (ownEnd() === undefined && clock.monotonicMs() >= this.#dueMs) void this.#refresh();
  }

  async #refresh(): Promise<void> {
    this.#dueMs = Infinity;
    const end = await this.#deps.listedEnd();
    const hasAdvanced = end !== undefined && end.index > (this.#end?.index ?? 0);
    this.#end = end ?? this.#end;
    this.#pauseMs = hasAdvanced ? PAUSE_MS_MIN : Math.min(2 * this.#pauseMs, PAUSE_MS_MAX);
    this.#dueMs = this.#deps.clock.monotonicMs() + this.#pauseMs;
  }
}
