/** `leave`: removes a running member without an election, and keeps its data. */
import type { Installed } from './config-file.ts';
import { whyNotRemove } from './quorum.ts';
import { writeRecord } from './record.ts';
import { briefly, observeQuorum, Refusal, retry, runSteps, type Context, type Step } from './steps.ts';
import { endpointsOf, labelOf, leaderOf, servingVoters } from './view.ts';
import type { ClusterView, MemberView } from './view.ts';

/** A member of any machine, which may run etcd, by its name or ID; or else this machine's member. */
export type Leaver = string | Installed;

export interface Left {
  readonly view: ClusterView;
  /** False if the cluster did not list the member. */
  readonly wasMember: boolean;
}

export function findMember({ members }: ClusterView, who: Leaver): MemberView | undefined {
  const [found, ...others] = members.filter(({ id, name, peerUrls }) =>
    typeof who === 'string' ? who === name || who === id : peerUrls.includes(who.peerUrl),
  );
  if (found !== undefined && others.length > 0)
    throw new Refusal(`several members are named ${found.name}: give an ID`);
  return found;
}

export async function leave(context: Context, endpoints: readonly string[], who: Leaver): Promise<Left> {
  const { host } = context;
  const api = context.connect();
  let view = await retry(briefly(context), () => observeQuorum(api, endpoints));
  const member = findMember(view, who);
  const remaining = [...endpointsOf(view.members.filter((each) => each !== member)), ...endpoints];
  // An obstacle may pass, because no member serves during a change of leader.
  const check = async (): Promise<MemberView | undefined> => {
    view = await observeQuorum(api, remaining, view.clusterId);
    const listed = view.members.find(({ id }) => id === member?.id);
    const obstacle = listed && whyNotRemove(view, listed.id);
    if (listed !== undefined && obstacle !== undefined) throw new Error(`${labelOf(listed)} cannot leave: ${obstacle}`);
    return listed;
  };
  /** Repeats `change` on a fresh view until it has nothing left to do. */
  const step = (name: string, change: (listed: MemberView) => Promise<void> | undefined): Step => ({
    name,
    run: () =>
      retry(context, async () => {
        const listed = await check();
        if (listed !== undefined) await change(listed);
      }),
  });
  await retry(briefly(context), check);
  // A member with data ignores the peer URL in its configuration, so that URL may be outdated.
  if (typeof who !== 'string' && member === undefined && view.members.some(({ state }) => state?.url === who.clientUrl))
    throw new Refusal(`this machine's member runs, but not at ${who.peerUrl}: correct ${host.layout.configFile}`);
  if (typeof who !== 'string') writeRecord(host.layout, { operation: 'leave', endpoints: [...new Set(remaining)] });

  const transfer = step('Transfer leadership, if it leads', ({ id }) => {
    const leader = leaderOf(view);
    if (leader.id !== id) return undefined;
    const [next] = servingVoters(view)
      .filter((voter) => voter !== leader)
      .sort((a, b) => b.state.appliedIndex - a.state.appliedIndex);
    return api.moveLeader(leader.state.url, next?.id ?? '');
  });
  // The member itself might exit before it responds.
  const remove = step('Remove the member', ({ id }) =>
    api.remove(servingVoters(view).find((voter) => voter.id !== id)?.state.url ?? '', id),
  );
  const steps = [
    ...(member === undefined ? [] : [transfer, remove]),
    ...(typeof who === 'string' ? [] : [{ name: 'Stop the member', run: () => host.stop(who.config.dataDir) }]),
  ];
  const intent = member && `Removing ${labelOf(member)} (${member.id}) from cluster ${view.clusterId}.`;
  await runSteps(context, intent ?? `Cluster ${view.clusterId} has no such member.`, steps);
  return {
    view: { ...view, members: view.members.filter(({ id }) => id !== member?.id) },
    wasMember: member !== undefined,
  };
}
