/**
 * A member's check of the backup. The writer checks that what it wrote is still there and is what a restore would choose.
 * Every other member checks that it could take over: it sees a current backup, has its key, and can write.
 */
import { redactUrl } from '#core/base/redact-url.ts';
import type { Problem } from '#core/base/self-check.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Archive } from './archive.ts';
import type { Gap } from './gaps.ts';
import { dismissalAdvice } from './histories.ts';
import type { Inspection, RestorableState } from './inspection.ts';
import type { BackedUpMember } from './member-log.ts';
import type { OwnHistory } from './own-history.ts';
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
  readonly writer: Pick<BackupWriter, 'written' | 'checkListingSoon' | 'refusal'> & {
    readonly history: Pick<OwnHistory, 'pollSoon'>;
  };
  readonly member: Pick<BackedUpMember, 'applied'>;
  readonly clock: Clock;
}

export class BackupCheck {
  readonly name = 'backup';
  readonly intervalMs: number;
  readonly gapMs: number;
  /** The generation that a restore would choose, as of the last run. */
  latestGeneration: string | undefined;
  /** Of the current history, as of the last run. */
  gaps: readonly Gap[] = [];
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
    this.latestGeneration = inspection.rivalry === undefined ? latest?.generation : undefined;
    this.gaps = inspection.gaps ?? [];
    // The rivals may be parts of one log, which this member can prove.
    if (inspection.rivalry !== undefined) writer.history.pollSoon();
    // The writer confirms the loss, and replaces what is missing with a snapshot.
    if (isIncomplete) writer.checkListingSoon();
    const problem =
      this.#destinationProblem(inspection) ??
      (written === undefined ? this.#takeoverProblem(inspection) : writerProblem(inspection, written));
    return [
      ...(writeError === undefined ? [] : [{ name: 'unwritable', detail: writeError } as const]),
      ...(problem === undefined ? [] : [problem]),
    ];
  }

  #destinationProblem({ rivalry, shortfall, archived }: Inspection): Problem<'backup'> | undefined {
    const {
      writer: { refusal },
      url,
    } = this.#deps;
    if (refusal !== undefined) return { name: refusal.problem, detail: refusal.message };
    if (rivalry !== undefined) return { name: 'shadowing', detail: `${rivalry}: ${dismissalAdvice(redactUrl(url))}` };
    if (shortfall !== undefined) return { name: 'incomplete', detail: shortfall };
    return archived === undefined ? undefined : { name: 'archived', detail: archived };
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
  const { latest, isIncomplete, isMixed } = inspection;
  if (isIncomplete) return { name: 'incomplete', detail: `${own.generation} does not reach index ${own.index}` };
  if (isMixed) return { name: 'mixed', detail: `the terms in ${latest?.generation} decrease` };
  if (latest?.generation === own.generation) return undefined;
  return { name: 'superseded', detail: `a restore would choose ${latest?.generation} instead of ${own.generation}` };
}
