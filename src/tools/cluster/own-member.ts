/** `join` and `recover` stop the member that a machine already runs. This checks that doing so costs no quorum. */
import { parseMetrics, total } from '#core/base/metrics-text.ts';
import type { Installed } from './config-file.ts';
import { acceptsConnections } from './preflight.ts';
import { quorumOf } from './quorum.ts';
import { Refusal, type Context } from './steps.ts';
import { votersOf } from './view.ts';
import { hasLog } from './wal-directory.ts';

const METRICS_TIMEOUT_MS = 5000;

/** Resolves to whether the member runs. Refuses with `advice` unless it is down or seen to have no quorum. */
export async function requireNoQuorum(context: Context, installed: Installed, advice: string): Promise<boolean> {
  // A member on a new disk opens its peer port only once a peer has responded.
  if (!(await acceptsConnections(installed.peerUrl)))
    return !hasLog(installed.config) && context.host.isRunning(installed.config.dataDir);
  const mayServe = await mayHaveQuorum(context, installed);
  if (mayServe === false) return true;
  throw new Refusal(
    mayServe === undefined
      ? "this machine's member runs, but does not say whether it has a quorum: stop it if its cluster is lost"
      : `this machine's member is part of a quorum: ${advice}`,
  );
}

async function mayHaveQuorum(context: Context, installed: Installed): Promise<boolean | undefined> {
  try {
    const view = await context.connect().observe([installed.clientUrl]);
    const voters = votersOf(view);
    // Enough voters that respond may be in an election.
    return view.hasQuorum || voters.filter(({ state }) => state !== undefined).length >= quorumOf(voters.length);
  } catch {
    return hasLeader(installed).catch(() => undefined);
  }
}

/** The metrics port also responds if the certificates have expired, or if the member has had no quorum since its start. */
async function hasLeader({ config }: Installed): Promise<boolean | undefined> {
  const url = config.listenMetricsUrls.find(({ text }) => text.startsWith('http:'));
  if (url === undefined) return undefined;
  const response = await fetch(`${url.text}/metrics`, { signal: AbortSignal.timeout(METRICS_TIMEOUT_MS) });
  const value = total(parseMetrics(await response.text()), 'etcd_server_has_leader');
  return value === undefined ? undefined : value > 0;
}
