/** Watches a member's metrics for a moment: one scrape shows neither current WAL syncs nor a fresh self-check. */
import { setTimeout as sleep } from 'node:timers/promises';
import { SELF_CHECK_PARAMETER } from '#core/base/self-check.ts';
import type { CheckName } from '../../doctor/checks.ts';
import { isDiskUndecided } from '../../doctor/disk.ts';
import { isLinkedTo, known, metric, Missing, type Scrape } from '../../doctor/facts.ts';
import { selfCheckOf } from '../../doctor/self-checks.ts';
import type { ConnectionSettings } from '../client/options.ts';
import type { Route } from '../client/routes.ts';
import { readScrape } from './http-facts.ts';

const POLL_MS = 400;
const DISK_MS_MAX = 3000;
/** A member that has just started may not have dialled all peers yet. */
const LINKS_MS_MAX = 2000;
const STARTED = 'process_start_time_seconds';

export interface WatchOptions {
  readonly settings: ConnectionSettings;
  readonly skipped: readonly CheckName[];
  /** The other members that serve, and that this one should therefore be connected to. */
  readonly peerIds: readonly string[];
}

/** Resolves to the last scrape, or to `first` if no other succeeds. */
export async function watchMember(route: Route, first: Scrape, options: WatchOptions): Promise<Scrape> {
  const { settings } = options;
  const hasChecks = selfCheckOf(first, 'start') !== undefined;
  const startMs = performance.now();
  let last = first;
  let isRequested = !hasChecks;
  const read = async (): Promise<boolean> => {
    const query = isRequested ? '' : `?${SELF_CHECK_PARAMETER}=true`;
    const next = known(await readScrape(route, settings, { query, flags: first.flags }));
    // A load balancer may choose another member, and a restart resets the counters.
    if (next?.memberId !== first.memberId || metric(next, STARTED) !== metric(first, STARTED))
      return next !== undefined;
    isRequested = true;
    last = { ...next, watch: { first: first.metrics, sinceRequestMs: performance.now() - startMs } };
    return true;
  };
  if (hasChecks && !(await read())) return last;
  do await sleep(POLL_MS);
  while ((await read()) && performance.now() - startMs < waitMsMax(last, options));
  return last;
}

/** For how long what is still undecided is worth waiting for. */
function waitMsMax(scrape: Scrape, { settings, skipped, peerIds }: WatchOptions): number {
  const checks = skipped.includes('backup') ? (['start'] as const) : (['start', 'backup'] as const);
  return Math.max(
    checks.some((check) => selfCheckOf(scrape, check) instanceof Missing) ? settings.commandTimeoutMs : 0,
    !skipped.includes('disk') && isDiskUndecided(scrape) ? DISK_MS_MAX : 0,
    peerIds.some((id) => !isLinkedTo(scrape, id)) ? LINKS_MS_MAX : 0,
  );
}
