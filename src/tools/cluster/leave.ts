/** `leave`: removes a running member without an election, and keeps its data. */
import { readInstalled, type Installed } from './config-file.ts';
import { hasDataOf, whyNotOwn, type ClusterAddress } from './identity.ts';
import { requireOtherCopy } from './own-member.ts';
import { whyNotRemove } from './quorum.ts';
import { readRecord, writeRecord } from './record.ts';
import { briefly, observeQuorum, Refusal, retry, runSteps, type Context, type Step } from './steps.ts';
import { endpointsOf, labelOf, leaderOf, servingVoters } from './view.ts';
import type { ClusterView, MemberView } from './view.ts';

/** A member of any machine, which may run etcd, by its name or ID; or else this machine's member. */
export type Leaver = string | Installed;

export interface Left {
  readonly view: ClusterView;
  /** False if the cluster did not list the member. */
  readonly wasMember: boolean;
  /** Set if it was this machine's member, which is now stopped. */
  readonly own: Installed | undefined;
}

export function findMember({ members }: ClusterView, who: Leaver): MemberView | undefined {
  const [found, ...others] = members.filter(({ id, name, peerUrls }) =>
    typeof who === 'string' ? who === name || who === id : peerUrls.includes(who.peerUrl),
  );
  if (found !== undefined && others.length > 0)
    throw new Refusal(`several members are named ${found.name}: give an ID`);
  if (found !== undefined || typeof who === 'string') return found;
  // A restore may have listed the member under another peer URL. It then shows its ID at its own client URL.
  return members.find(({ name, state }) => state?.url === who.clientUrl && name === who.machine.name);
}

/** Resolves to this machine's member, if that is the one that leaves. */
async function ownLeaver(context: Context, view: ClusterView, who: Leaver): Promise<Installed | undefined> {
  const { host } = context;
  const installed = typeof who === 'string' ? readInstalled(host.layout) : who;
  const member = findMember(view, who);
  if (installed === undefined) return undefined;
  if (member !== undefined) {
    const reason = await whyNotOwn(context, installed, view, member);
    if (reason === undefined) return installed;
    // Neither a removed member nor its copy should start again.
    if (typeof who === 'string') return hasDataOf(installed, view, member) ? installed : undefined;
    throw new Refusal(
      `${labelOf(member)} may be another machine's member, because ${reason}. ` +
        `To remove it wherever it runs, give --name ${member.id}`,
    );
  }
  if (typeof who === 'string') {
    // An interrupted run has removed the member, and has yet to stop it.
    const record = who === installed.machine.name ? readRecord(host.layout) : undefined;
    if (record?.operation !== 'leave' || (record.clusterId ?? view.clusterId) !== view.clusterId) return undefined;
  }
  // A member with data ignores the peer URL in its configuration, so that URL may be outdated.
  if (view.members.some(({ state }) => state?.url === installed.clientUrl))
    throw new Refusal(`this machine's member runs, but not at ${installed.peerUrl}: correct ${host.layout.configFile}`);
  return installed;
}

export async function leave(context: Context, { endpoints, clusterId }: ClusterAddress, who: Leaver): Promise<Left> {
  const { host } = context;
  const api = context.connect();
  let view = await retry(briefly(context), () => observeQuorum(api, endpoints, clusterId));
  const own = await ownLeaver(context, view, who);
  await requireOtherCopy(context, own, (copy) => copy.clusterId === view.clusterId);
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
  if (own !== undefined)
    writeRecord(host.layout, { operation: 'leave', clusterId: view.clusterId, endpoints: [...new Set(remaining)] });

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
    ...(own === undefined ? [] : [{ name: 'Stop the member', run: () => host.stop(own.config.dataDir) }]),
  ];
  const intent = member && `Removing ${labelOf(member)} (${member.id}) from cluster ${view.clusterId}.`;
  await runSteps(context, intent ?? `Cluster ${view.clusterId} has no such member.`, steps);
  return {
    view: { ...view, members: view.members.filter(({ id }) => id !== member?.id) },
    wasMember: member !== undefined,
    own,
  };
}
