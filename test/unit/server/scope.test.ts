import { getEventListeners } from 'node:events';
import { describe, expect, test } from 'vitest';
import { Scope } from '#server/scope.ts';
import { abortable, sleep } from '#server/sleep.ts';

describe('a scope', () => {
  test('closes its resources once, the newest first, and waits for each', async () => {
    const scope = new Scope();
    const closed: string[] = [];
    scope.own({ close: () => closed.push('file') });
    scope.child().defer(() => closed.push('child'));
    scope.own({ stop: () => Promise.resolve().then(() => closed.push('thread')) });
    await Promise.all([scope.close(), scope.close()]);
    expect(closed).toEqual(['thread', 'child', 'file']);
    expect(() => scope.defer(() => {})).toThrow('closed scope');
  });

  test('closes the remaining resources after a failure, and reports the first error', async () => {
    const scope = new Scope();
    const closed: string[] = [];
    scope.defer(() => closed.push('lock'));
    scope.defer(() => Promise.reject(new Error('second')));
    scope.defer(() => Promise.reject(new Error('first')));
    await expect(scope.close()).rejects.toThrow('first');
    expect(closed).toEqual(['lock']);
  });

  test('passes an abort to its children without closing anything', () => {
    const scope = new Scope();
    const child = scope.child();
    const closed: string[] = [];
    child.defer(() => closed.push('file'));
    scope.abort('cancelled');
    expect([child.signal.reason, scope.child().signal.reason, closed]).toEqual(['cancelled', 'cancelled', []]);
  });

  test('is not aborted, and closes without an error, after a child has failed both to open and to close', async () => {
    const scope = new Scope();
    const child = scope.child();
    child.defer(() => Promise.reject(new Error('cannot close')));
    await expect(child.closeOnFailure(() => Promise.reject(new Error('cannot open')))).rejects.toThrow('cannot open');
    expect([child.signal.aborted, scope.signal.aborted]).toEqual([true, false]);
    expect(getEventListeners(scope.signal, 'abort')).toEqual([]);
    await expect(scope.close()).resolves.toBeUndefined();
  });
});

describe('a wait with a signal', () => {
  const timers = new Set<() => void>();
  const clock = {
    after: (_ms: number, run: () => void) => {
      timers.add(run);
      return () => void timers.delete(run);
    },
  };

  test('rejects with the reason of the abort, and leaves no timer', async () => {
    const scope = new Scope();
    const waits = [sleep(clock, 10, scope.signal), abortable(new Promise(() => {}), scope.signal)];
    scope.abort(new Error('cancelled'));
    waits.push(sleep(clock, 10, scope.signal), abortable(Promise.resolve(), scope.signal));
    for (const wait of waits) await expect(wait).rejects.toThrow('cancelled');
    expect(timers.size).toBe(0);
  });

  test('removes its listener when it ends', async () => {
    const { signal } = new Scope();
    const slept = abortable(sleep(clock, 10, signal), signal);
    for (const run of timers) run();
    timers.clear();
    await slept;
    await Promise.resolve();
    expect(getEventListeners(signal, 'abort')).toEqual([]);
  });
});
