/** A worker thread's end of worker-protocol.ts. */
import { parentPort, type Transferable } from 'node:worker_threads';
import { assert, must } from '#core/base/assert.ts';
import { limitThreadGarbage } from './garbage-limit.ts';
import { NodeClock } from './node-clock.ts';
import { READY, decodeError, encodeError, type FromWorker, type ToWorker, type WorkerApi } from './worker-protocol.ts';

export interface ServedCall<Api extends WorkerApi> {
  /** Aborts and input arrive only while the handler yields to the event loop. */
  readonly signal: AbortSignal;
  onInput?: (input: Api['input']) => void;
  report(progress: Api['progress']): void;
}

/**
 * Runs `handle` for each request. It must have released the caller's files and pages when it settles.
 * `transferOf` lists the buffers of a result or a progress report that are moved instead of copied.
 */
export function serveCalls<Api extends WorkerApi>(
  handle: (request: Api['request'], call: ServedCall<Api>) => Api['result'] | Promise<Api['result']>,
  transferOf: (payload: Api['result'] | Api['progress']) => Transferable[] = () => [],
): void {
  const port = must(parentPort ?? undefined, 'port of a worker thread');
  const post = (message: FromWorker<Api>, transfer: Transferable[] = []): void => port.postMessage(message, transfer);
  const running = new Map<number, { readonly call: ServedCall<Api>; readonly abort: AbortController }>();
  const watchGarbage = limitThreadGarbage(new NodeClock());

  const serve = async (id: number, request: Api['request']): Promise<void> => {
    assert(!running.has(id), 'a call ID is used twice');
    const abort = new AbortController();
    const call: ServedCall<Api> = {
      signal: abort.signal,
      report: (progress) => post({ id, progress }, transferOf(progress)),
    };
    running.set(id, { call, abort });
    const endWatch = watchGarbage?.();
    try {
      const result = await handle(request, call);
      post({ id, result }, transferOf(result));
    } catch (error) {
      post({ id, error: encodeError(error) });
    } finally {
      endWatch?.();
      running.delete(id);
    }
  };

  port.on('message', (message: ToWorker<Api>) => {
    if ('request' in message) void serve(message.id, message.request);
    else if ('abort' in message) running.get(message.id)?.abort.abort(decodeError(message.abort));
    else running.get(message.id)?.call.onInput?.(message.input);
  });
  post(READY);
}
