/** The members table. */
import type { VNode } from 'preact';
import type { ClusterView, MemberView, StatusView } from './cluster-view.ts';
import { Heads } from './controls.tsx';
import { explainMember } from './errors.ts';
import { bytes, count, NONE, percent, seconds } from './format.ts';
import { lag, membersByName, nameOf, roundTrip } from './readings.ts';

interface Props {
  readonly cluster: ClusterView;
  readonly isStale: boolean;
}

const NUMBERS = ['Term', 'Applied index', 'Lag', 'Round trip', 'Database'];

export function MembersTable(props: Props): VNode {
  return (
    <section class="card members scroll" aria-label="Members">
      <table>
        <Heads names={['Member', 'Role', ...NUMBERS, 'Release']} numbers={NUMBERS} />
        <tbody>
          {membersByName(props.cluster).map((member) => (
            <MemberRow key={member.id} member={member} {...props} />
          ))}
        </tbody>
      </table>
    </section>
  );
}

function MemberRow({ cluster, member, isStale }: Props & { readonly member: MemberView }): VNode {
  const { id, status, error, clientURLs, peerURLs } = member;
  const isSelf = id === cluster.memberId;
  const role = roleOf(cluster, member);
  const troubles = [...(error === undefined ? [] : [explainMember(error)]), ...(status?.errors ?? [])];
  return (
    <tr>
      <td data-label="Member">
        <div class="who">
          <span class={`dot ${isStale ? 'unknown' : healthOf(member)}`} />
          <div>
            <span
              class="name"
              title={`id ${id}${isSelf ? ', serves this page' : ''}\npeer URLs ${peerURLs.join(', ')}`}
            >
              {nameOf(member)}
            </span>
            <span class="detail">{clientURLs.map((url) => url.replace(/^https?:\/\//, '')).join(', ')}</span>
            <span class="trouble">{troubles.join('; ').replaceAll('etcdserver: ', '')}</span>
          </div>
        </div>
      </td>
      <td data-label="Role">
        {isStale ? <span class="badge">was {role}</span> : <span class={`badge ${role}`}>{role}</span>}
      </td>
      <td class="number" data-label="Term">
        {count(status?.term)}
      </td>
      <td class="number" data-label="Applied index">
        {count(status?.appliedIndex)}
      </td>
      <td class="number" data-label="Lag">
        {count(lag(cluster, member))}
      </td>
      <td class="number" data-label="Round trip">
        {isSelf ? <span class="muted">this member</span> : seconds(roundTrip(member))}
      </td>
      <td class="number" data-label="Database">
        {bytes(status?.dbSizeBytes)}
        {status !== undefined && status.quotaBytes > 0 && <QuotaMeter {...status} />}
      </td>
      <td data-label="Release">{releaseOf(status)}</td>
    </tr>
  );
}

function releaseOf(status: StatusView | undefined): string {
  if (status === undefined) return NONE;
  return status.release === undefined ? `etcd API ${status.version}` : `quorate ${status.release}`;
}

function QuotaMeter(status: StatusView): VNode {
  // Free pages are reused, so they do not count against the quota.
  const share = status.quotaUsedBytes / status.quotaBytes;
  const title = `${bytes(status.quotaUsedBytes)} in use, ${percent(100 * share)} of the quota; ${freeSpace(status)}`;
  return <meter high={0.8} value={share} title={title} />;
}

/** What may still be written before the quota refuses it. */
export function freeSpace({ quotaUsedBytes, quotaBytes }: StatusView): string {
  if (quotaBytes === 0) return 'no quota';
  return `${bytes(Math.max(0, quotaBytes - quotaUsedBytes))} free of ${bytes(quotaBytes)}`;
}

function roleOf(cluster: ClusterView, { id, isLearner, status, connectedMs }: MemberView): string {
  if (isLearner) return 'learner';
  // A member that fails only the status request, as with a rejected certificate, still has its role.
  if (status === undefined && connectedMs === undefined && id !== cluster.memberId) return 'unreachable';
  return id === cluster.leader ? 'leader' : 'follower';
}

/** good: responds without errors; warn: responds with errors; bad: does not respond. */
function healthOf({ status }: MemberView): 'good' | 'warn' | 'bad' {
  if (status === undefined) return 'bad';
  return status.errors.length > 0 ? 'warn' : 'good';
}
