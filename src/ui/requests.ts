/** A view owns its requests. Only these hooks create an Api, and it is aborted when the view changes or leaves. */
import { useLayoutEffect, useReducer, useState } from 'preact/hooks';
import { Api } from './api.ts';
import { POLL_SECONDS } from './history.ts';
import { useSession } from './session.ts';

/** Runs `task` until the view leaves, or until one of `inputs` changes, which starts it anew. */
export function useTask(task: (api: Api) => Promise<void>, inputs: readonly unknown[]): void {
  const { login, end } = useSession();
  // Preact would defer the cleanup of a plain effect until after the next paint.
  useLayoutEffect(() => {
    const owner = new AbortController();
    const onLoginNeeded = (): void => end(login === undefined ? '' : 'The login has expired. Log in again.');
    task(new Api(owner.signal, login?.token, onLoginNeeded)).catch((error: unknown) => {
      if (!owner.signal.aborted) reportError(error);
    });
    return () => owner.abort();
  }, inputs);
}

/** Has neither `value` nor `error` while the request runs. */
export interface Loaded<T> {
  readonly value?: T;
  readonly error?: unknown;
  readonly retry: () => void;
}

/** The result of `load` for these `inputs`, and never the result for earlier ones. */
export function useLoad<T>(
  load: (api: Api) => Promise<T>,
  inputs: readonly (string | number | boolean | undefined)[],
): Loaded<T> {
  const [attempt, retry] = useCounter();
  const id = JSON.stringify([attempt, ...inputs]);
  const [result, setResult] = useState<{ readonly id: string; readonly value?: T; readonly error?: unknown }>();
  useTask(
    async (api) => {
      setResult(undefined);
      const outcome = await load(api).then(
        (value) => ({ value }),
        (error: unknown) => ({ error }),
      );
      if (!api.signal.aborted) setResult({ id, ...outcome });
    },
    [id],
  );
  return { ...(result?.id === id && result), retry };
}

/** A number, and a function that increments it and redraws the view. */
export function useCounter(): [number, () => void] {
  return useReducer<number, void>((count) => count + 1, 0);
}

/** Repeats `step` while the page is visible. After a slow step, it pauses for `pauseFactor` times the step's duration. */
export async function poll(api: Api, step: () => Promise<void>, pauseFactor = 0): Promise<void> {
  for (;;) {
    const startedMs = performance.now();
    if (!document.hidden) await step();
    const tookMs = performance.now() - startedMs;
    await api.pause(Math.max(POLL_SECONDS * 1000 - tookMs, POLL_SECONDS * 500, pauseFactor * tookMs));
  }
}
