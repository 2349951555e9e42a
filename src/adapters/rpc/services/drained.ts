import { Code, EtcdError } from '#core/base/etcd-error.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { StreamCall } from '../transport.ts';

/** Resolves when the send backlog falls to DRAIN_MARK_BYTES or the call is cancelled. */
export function drained(call: StreamCall): Promise<void> {
  return new Promise((resolve) => {
    call.onDrain(resolve);
    call.ctx.onCancel(resolve);
  });
}

/** Like drained(), but rejects after `ms`, so that a slow client cannot hold a shared resource indefinitely. */
export function drainedWithin(call: StreamCall, clock: Clock, ms: number): Promise<void> {
  return new Promise((resolve, reject) => {
    const cancel = clock.after(ms, () => {
      call.ctx.refused?.('slow-snapshot');
      reject(new EtcdError(Code.DeadlineExceeded, 'the client reads too slowly'));
    });
    void drained(call).then(() => {
      cancel();
      resolve();
    });
  });
}
