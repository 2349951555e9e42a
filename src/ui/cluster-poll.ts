/** Polls the cluster's state and the serving member's metrics, for the banners and the overview. */
import { useState } from 'preact/hooks';
import type { ClusterView } from './cluster-view.ts';
import { explain } from './errors.ts';
import { History, POLL_SECONDS, type Row } from './history.ts';
import { figures, type Reading } from './readings.ts';
import { poll, useTask } from './requests.ts';
import { Risks } from './risks.ts';

/** A member that hangs fails a request only at its timeout, but its figures are old before that. */
const STALE_MS = 4 * POLL_SECONDS * 1000;
const BLOCKED =
  'The content security policy blocks the requests of this page. ' +
  'A reverse proxy must forward the Host header, and name its path prefix in X-Forwarded-Prefix.';

export interface Polled extends Reading {
  readonly cluster: ClusterView;
  readonly row: Row;
  /** Describes what the latencies measure. */
  readonly latencyOf: string | undefined;
  readonly risks: string;
}

export interface ClusterState {
  /** The latest poll that succeeded. */
  readonly latest?: Polled | undefined;
  readonly history: History;
  readonly isStale: boolean;
  /** Why the last poll failed, wholly or in part. Empty if it succeeded. */
  readonly problem: string;
}

export function useCluster(): ClusterState {
  const [state, setState] = useState<ClusterState>(() => ({ history: new History(), isStale: false, problem: '' }));
  useTask(
    async (api) => {
      await api.pause(STALE_MS);
      setState((old) => ({
        ...old,
        isStale: true,
        problem: old.problem || 'There is no recent response from the server.',
      }));
    },
    [state.latest],
  );
  useTask((api) => {
    const { history } = state;
    const risks = new Risks();
    let before: Reading | undefined;
    let latest: Polled | undefined;
    let isBlocked = false;
    const noteViolation = ({ effectiveDirective }: SecurityPolicyViolationEvent): void => {
      isBlocked ||= effectiveDirective === 'connect-src' && latest === undefined;
    };
    document.addEventListener('securitypolicyviolation', noteViolation, { signal: api.signal });
    return poll(api, async () => {
      const results = await Promise.allSettled([api.cluster(), api.metrics()]);
      const [cluster, metrics] = [valueOf(results[0]), valueOf(results[1])];
      const reading = { seconds: Date.now() / 1000, cluster, metrics };
      const { row, latencyOf = latest?.latencyOf } = figures(before, reading);
      before = reading;
      history.add(reading.seconds, row);
      if (cluster !== undefined)
        latest = { ...reading, cluster, row, latencyOf, risks: risks.text(cluster, metrics, performance.now() / 1000) };
      const failed = results.find((result) => result.status === 'rejected');
      const problem = failed === undefined ? '' : isBlocked ? BLOCKED : explain(failed.reason);
      setState({ latest, history, isStale: cluster === undefined, problem });
    });
  }, []);
  return state;
}

function valueOf<T>(result: PromiseSettledResult<T>): T | undefined {
  return result.status === 'fulfilled' ? result.value : undefined;
}
