/**
 * Asks the serving members for their leader and their member list. Members of one cluster agree on both. A token from one
 * side of a split is not valid on the other, so a member that denies its status still reveals by its metrics that it leads.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { EMPTY } from '#core/base/bytes.ts';
import { known, metric, Missing, type ClusterView, type Observed, type Scrape } from '../../doctor/facts.ts';
import { decodeMemberListResponse } from '#core/gen/rpc.ts';
import type { ConnectionSettings } from '../client/options.ts';
import { readScrape } from './http-facts.ts';
import { observe, readStatus, type Probe, type RpcProbe } from './prober.ts';

/** An election or a membership change makes the responses differ for a moment. */
const ATTEMPTS = 4;
const RETRY_MS = 400;

export interface ViewSource {
  readonly id: string;
  readonly rpc: RpcProbe | undefined;
  readonly scraped: Probe | undefined;
}

type Responses = Pick<RpcProbe, 'status' | 'list'> & { readonly scrape: Observed<Scrape> | undefined };

/** Resolves to the members' views if they keep differing in the same way, and otherwise to none. */
export async function differingViews(
  sources: readonly ViewSource[],
  settings: ConnectionSettings,
): Promise<ClusterView[]> {
  const serving = sources.flatMap(({ id, rpc, scraped }) =>
    rpc === undefined || rpc.readError !== undefined ? [] : { id, rpc, scraped },
  );
  let views = serving.map(({ id, rpc, scraped }) => viewOf(id, { ...rpc, scrape: scraped?.scrape }));
  for (let same = 1, attempt = 1; differ(views) && attempt < 2 * ATTEMPTS; attempt++) {
    await sleep(RETRY_MS);
    const next = await Promise.all(
      serving.map(async ({ id, rpc, scraped }) => viewOf(id, await askAgain(rpc, scraped, settings))),
    );
    same = JSON.stringify(next) === JSON.stringify(views) ? same + 1 : 1;
    if (same === ATTEMPTS) return views;
    views = next;
  }
  return [];
}

/** Repeats only the calls that have succeeded. */
async function askAgain(rpc: RpcProbe, scraped: Probe | undefined, settings: ConnectionSettings): Promise<Responses> {
  const { call } = rpc;
  const [status, list, scrape] = await Promise.all([
    rpc.status instanceof Missing ? rpc.status : readStatus(call),
    rpc.list instanceof Missing ? rpc.list : observe(call('Cluster/MemberList', EMPTY).then(decodeMemberListResponse)),
    rpc.status instanceof Missing ? scraped && readScrape(scraped.route, settings) : undefined,
  ]);
  return { status, list, scrape };
}

function viewOf(memberId: string, { status, list, scrape }: Responses): ClusterView {
  const memberIds = known(list)
    ?.members.map(({ ID }) => ID.toString(16))
    .sort();
  if (!(status instanceof Missing))
    return { memberId, leaderId: status.leader === 0n ? undefined : status.leader.toString(16), memberIds };
  const own = known(scrape);
  const leads = own?.memberId === memberId && metric(own, 'etcd_server_is_leader') > 0;
  return { memberId, leaderId: leads ? memberId : undefined, memberIds };
}

function differ(views: readonly ClusterView[]): boolean {
  const leaders = new Set(views.flatMap(({ leaderId }) => leaderId ?? []));
  return leaders.size > 1 || new Set(views.flatMap(({ memberIds }) => memberIds?.join() ?? [])).size > 1;
}
