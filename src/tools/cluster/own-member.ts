/** The checks before a command stops this machine's member: that must cost neither a quorum nor the last copy of the data. */
import { parseMetrics, total } from '#core/base/metrics-text.ts';
import type { MetricName } from '#core/base/metric-names.ts';
import { quorumSize } from '#core/raft/quorum.ts';
import { SAVE_FIRST, SEE_DELETED_WAL } from '../doctor/deleted-wal.ts';
import type { Installed } from './config-file.ts';
import { acceptsConnections } from './preflight.ts';
import { Refusal, type Context } from './steps.ts';
import { votersOf, type MemberStatus } from './view.ts';
import { hasLog } from './wal-directory.ts';

const METRICS_TIMEOUT_MS = 5000;

/** A member that runs on a deleted WAL. The fields are missing if only its metrics respond. */
export type OpenCopy = Partial<Pick<MemberStatus, 'clusterId' | 'revision'>>;

/**
 * Refuses if the member runs on a deleted WAL, unless `hasOtherCopy` shows that its data outlives a stop. Resolves to
 * whether it runs on one.
 */
export async function requireOtherCopy(
  context: Context,
  installed: Installed | undefined,
  hasOtherCopy: (copy: OpenCopy) => boolean | Promise<boolean> = () => false,
  nextStep: string = SEE_DELETED_WAL,
): Promise<boolean> {
  const copy = installed && (await openCopyOf(context, installed));
  if (copy === undefined) return false;
  if (await hasOtherCopy(copy)) return true;
  const revision = copy.revision === undefined ? '' : ` at revision ${copy.revision}`;
  throw new Refusal(`the WAL of this machine's member was deleted${revision}, and ${SAVE_FIRST}. Then ${nextStep}`);
}

async function openCopyOf(context: Context, installed: Installed): Promise<OpenCopy | undefined> {
  if (!(await acceptsConnections(installed.peerUrl))) return undefined;
  try {
    const status = await context.connect().status(installed.clientUrl);
    return status.isWalDeleted === true ? status : undefined;
  } catch {
    return (await isSet(installed, 'quorate_wal_deleted').catch(() => undefined)) === true ? {} : undefined;
  }
}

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
    const electors = voters.filter(({ state }) => state !== undefined && state.isWalDeleted !== true);
    return view.hasQuorum || electors.length >= quorumSize(voters.length);
  } catch {
    return isSet(installed, 'etcd_server_has_leader').catch(() => undefined);
  }
}

/** The metrics port also responds if the certificates have expired, or if the member has had no quorum since its start. */
async function isSet({ config }: Installed, gauge: MetricName): Promise<boolean | undefined> {
  const url = config.listenMetricsUrls.find(({ text }) => text.startsWith('http:'));
  if (url === undefined) return undefined;
  const response = await fetch(`${url.text}/metrics`, { signal: AbortSignal.timeout(METRICS_TIMEOUT_MS) });
  const value = total(parseMetrics(await response.text()), gauge);
  return value === undefined ? undefined : value > 0;
}
