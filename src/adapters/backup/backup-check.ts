/**
 * A member's check of the backup. The writer checks that what it wrote is still there and is what a restore would choose.
 * Every other member checks that it could take over: it sees a current backup, has its key, and can write.
 */
import type { Problem } from '#core/base/self-check.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Archive } from './archive.ts';
import type { Inspection, RestorableState } from './inspection.ts';
import type { BackedUpMember } from './member-log.ts';
import type { BackupWriter } from './writer.ts';

const FOLDER = { intervalMs: 60_000, gapMs: 250 };
/** Each request to a bucket is billed. */
const BUCKET = { intervalMs: 30 * 60_000, gapMs: 2000 };
/** An NFS client may cache a folder's listing for a minute. */
const VISIBLE_MS = 120_000;
const LATE_INTERVALS = 5;

export interface BackupCheckDeps {
  readonly url: string;
  readonly keyId: string;
  /** --backup-interval. */
  readonly writeIntervalMs: number;
  readonly archive: Pick<Archive, 'inspect'>;
  readonly writer: Pick<BackupWriter, 'written' | 'checkListingSoon'>;
  readonly member: Pick<BackedUpMember, 'applied'>;
  readonly clock: Clock;
}

export class BackupCheck {
  readonly name = 'backup';
  readonly intervalMs: number;
  readonly gapMs: number;
  /** The generation that a restore would choose, as of the last run. */
  latestGeneration: string | undefined;
  readonly #deps: BackupCheckDeps;
  /** An index that was applied at that monotonic time, and that no listing has shown yet. */
  #awaited: { readonly index: number; readonly sinceMs: number } | undefined;

  constructor(deps: BackupCheckDeps) {
    this.#deps = deps;
    ({ intervalMs: this.intervalMs, gapMs: this.gapMs } = URL.parse(deps.url)?.protocol === 'file:' ? FOLDER : BUCKET);
  }

  async run(signal: AbortSignal): Promise<Problem<'backup'>[]> {
    const { archive, writer } = this.#deps;
    const { written } = writer;
    const inspection = await archive.inspect(written, signal);
    const { latest, isIncomplete, writeError } = inspection;
    this.latestGeneration = latest?.generation;
    // The writer confirms the loss, and replaces what is missing with a snapshot.
    if (isIncomplete) writer.checkListingSoon();
    const problem = written === undefined ? this.#takeoverProblem(inspection) : writerProblem(inspection, written);
    return [
      ...(writeError === undefined ? [] : [{ name: 'unwritable', detail: writeError } as const]),
      ...(problem === undefined ? [] : [problem]),
    ];
  }

  #takeoverProblem({ latest }: Inspection): Problem<'backup'> | undefined {
    const { keyId, member, clock, writeIntervalMs } = this.#deps;
    if (latest === undefined) return { name: 'no-backup' };
    if (latest.keyId !== keyId)
      return { name: 'other-key', detail: `this member has the key ${keyId}, unlike ${latest.generation}` };
    const nowMs = clock.monotonicMs();
    if (this.#awaited === undefined || latest.index >= this.#awaited.index)
      this.#awaited = { index: member.applied().index, sinceMs: nowMs };
    const { index, sinceMs } = this.#awaited;
    if (nowMs - sinceMs <= VISIBLE_MS + LATE_INTERVALS * writeIntervalMs) return undefined;
    return { name: 'behind', detail: `${latest.generation} ends at index ${latest.index}, before ${index}` };
  }
}

function writerProblem(inspection: Inspection, own: RestorableState): Problem<'backup'> | undefined {
  const { latest, isIncomplete, isMixed, shadowing } = inspection;
  if (isIncomplete) return { name: 'incomplete', detail: `${own.generation} does not reach index ${own.index}` };
  if (isMixed) return { name: 'mixed', detail: `the terms in ${latest?.generation} decrease` };
  if (latest?.generation === own.generation)
    return shadowing === undefined ? undefined : { name: 'shadowing', detail: shadowing };
  return { name: 'superseded', detail: `a restore would choose ${latest?.generation} instead of ${own.generation}` };
}
