/** Asks the serving members for their leader and their member list. Members of one cluster agree on both. */
import { setTimeout as sleep } from 'node:timers/promises';
import { EMPTY } from '../../base/bytes.ts';
import { known, type ClusterView } from '../../doctor/facts.ts';
import { decodeMemberListResponse } from '../../gen/rpc.ts';
import { observe, readStatus, type RpcProbe } from './prober.ts';

/** An election or a membership change makes the responses differ for a moment. */
const ATTEMPTS = 4;
const RETRY_MS = 400;

/** Resolves to the members' views if they keep differing in the same way, and otherwise to none. */
export async function differingViews(rpcs: readonly RpcProbe[]): Promise<ClusterView[]> {
  const serving = rpcs.filter(({ readError }) => readError === undefined);
  let views = serving.map(viewOf);
  for (let same = 1, attempt = 1; differ(views) && attempt < 2 * ATTEMPTS; attempt++) {
    await sleep(RETRY_MS);
    const next = await Promise.all(serving.map(askAgain));
    same = JSON.stringify(next) === JSON.stringify(views) ? same + 1 : 1;
    if (same === ATTEMPTS) return views;
    views = next;
  }
  return [];
}

async function askAgain({ call, memberId }: RpcProbe): Promise<ClusterView> {
  const [status, list] = await Promise.all([
    readStatus(call),
    observe(call('Cluster/MemberList', EMPTY).then(decodeMemberListResponse)),
  ]);
  return viewOf({ memberId, status, list });
}

function viewOf({ memberId = '', status, list }: Pick<RpcProbe, 'memberId' | 'status' | 'list'>): ClusterView {
  const leader = known(status)?.leader ?? 0n;
  const ids = known(list)?.members.map(({ ID }) => ID.toString(16));
  return { memberId, leaderId: leader === 0n ? undefined : leader.toString(16), memberIds: ids?.sort() };
}

function differ(views: readonly ClusterView[]): boolean {
  const leaders = new Set(views.flatMap(({ leaderId }) => leaderId ?? []));
  return leaders.size > 1 || new Set(views.flatMap(({ memberIds }) => memberIds?.join() ?? [])).size > 1;
}
