/** Collects the status of all reachable members, at most once per second however many dashboards are open. */
import type { Clock } from '#core/ports/clock.ts';
import { quorumSize } from '#core/raft/quorum.ts';
import type { ClusterView, LostQuorum, MemberView } from '../../../ui/cluster-view.ts';
import { messageOf } from '#core/base/thrown.ts';
import type { ClusterSource, KnownMember, OwnView } from './cluster-source.ts';

export const CACHED_MS = 1000;
const STATUS_TIMEOUT_MS = 1500;
/** Far above any real cluster size. Further members are listed without a status. */
const MEMBERS_ASKED_MAX = 32;

type Collected = Omit<ClusterView, 'gateway'>;

export function lostQuorum({
  leader,
  members,
  memberId,
}: Pick<OwnView, 'leader' | 'members' | 'memberId'>): LostQuorum | undefined {
  const voters = members.filter(({ isLearner }) => !isLearner);
  const reachable = voters.filter(({ id, connectedMs }) => id === memberId || connectedMs !== undefined).length;
  const needed = quorumSize(voters.length);
  return leader === '0' && reachable < needed ? { reachable, voters: voters.length, needed } : undefined;
}

export class ClusterCollector {
  readonly #source: ClusterSource;
  readonly #clock: Clock;
  #latest: { readonly startedMs: number; readonly view: Promise<Collected> } | undefined;

  constructor(source: ClusterSource, clock: Clock) {
    this.#source = source;
    this.#clock = clock;
  }

  /** Returns the cluster state, cached for CACHED_MS. Rejects with an EtcdError if `token` is not authorized. */
  async view(token: string | undefined): Promise<Collected> {
    await this.#source.permit(token);
    const nowMs = this.#clock.monotonicMs();
    // All authorized users share the cache, because a member's status does not depend on the user.
    if (this.#latest === undefined || nowMs - this.#latest.startedMs >= CACHED_MS) {
      this.#latest = { startedMs: nowMs, view: this.#collect(token) };
    }
    return this.#latest.view;
  }

  async #collect(token: string | undefined): Promise<Collected> {
    const { members, status, ...own } = this.#source.own();
    const backups = this.#source.backups();
    const asked = members.map(async (member, index): Promise<MemberView> => {
      if (member.id === own.memberId) return { ...member, status };
      return index < MEMBERS_ASKED_MAX ? this.#ask(member, token) : { ...member, error: 'not asked' };
    });
    return { ...own, ...(backups !== undefined && { backups }), members: await Promise.all(asked) };
  }

  async #ask(member: KnownMember, token: string | undefined): Promise<MemberView> {
    try {
      return { ...member, status: await this.#source.status(member.clientURLs, token, STATUS_TIMEOUT_MS) };
    } catch (error) {
      return { ...member, error: messageOf(error) };
    }
  }
}
