/**
 * Passes a server's unrecoverable failures to its owner. The command exits then. An embedded member is stopped instead,
 * and that stop must leave the files as safe as an exit does.
 */
import { asError } from '#core/base/thrown.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { Flusher } from '#server/state/flusher.ts';
import type { RunMark } from '../bootstrap/repair/run-mark.ts';
import type { MemberDeps } from './member-deps.ts';

export class FailureReports {
  /** Each is set as soon as the start has made it. */
  runMark: Pick<RunMark, 'keep'> | undefined;
  flusher: Pick<Flusher, 'abandonBuffer'> | undefined;
  readonly onFatal: MemberDeps['onFatal'];
  /** undefined: exceptions reach the process. */
  readonly onUncaught: MemberDeps['onUncaught'];

  constructor(report: MemberDeps['onFatal'], catchesExceptions: boolean) {
    this.onFatal = (what, error) => {
      this.runMark?.keep();
      report(what, error);
    };
    const onUncaught = (error: unknown): void => {
      // The exception may have interrupted a change of the buffer. The WAL still has every entry.
      this.flusher?.abandonBuffer();
      this.onFatal('uncaught exception', asError(error));
    };
    this.onUncaught = catchesExceptions ? onUncaught : undefined;
  }

  /** Returns a clock that passes the exceptions of its callbacks to onUncaught. */
  guard(clock: Clock): Clock {
    const { onUncaught } = this;
    if (onUncaught === undefined) return clock;
    const guarded = (run: () => void) => (): void => {
      try {
        run();
      } catch (error) {
        onUncaught(error);
      }
    };
    return {
      wallMs: () => clock.wallMs(),
      monotonicMs: () => clock.monotonicMs(),
      after: (delayMs, run) => clock.after(delayMs, guarded(run)),
      soon: (run) => clock.soon(guarded(run)),
    };
  }
}
