/** Changes the membership of a cluster whose members may be down, without a leader, or not yet healthy. */
import type { RawClient } from './raw-client.ts';
import type { TestCluster } from './test-cluster.ts';
import { until, WAIT_MS } from './until.ts';

type ListedMember = Awaited<ReturnType<RawClient['memberList']>>['members'][number];

const CALL = { timeoutMs: 5000 };

export class Membership {
  readonly #cluster: TestCluster;
  readonly #timeoutMs: number;

  constructor(cluster: TestCluster, timeoutMs = WAIT_MS) {
    this.#cluster = cluster;
    this.#timeoutMs = timeoutMs;
  }

  add(peerUrl: string, isLearner = false): Promise<void> {
    return this.#change('MemberAdd', peerUrl, (listed) => (listed ? undefined : { peerURLs: [peerUrl], isLearner }));
  }

  promote(peerUrl: string): Promise<void> {
    return this.#change('MemberPromote', peerUrl, (listed) => (listed?.isLearner ? { ID: listed.ID } : undefined));
  }

  remove(peerUrl: string): Promise<void> {
    return this.#change('MemberRemove', peerUrl, (listed) => listed && { ID: listed.ID });
  }

  /** Tries the running members in turn. A failed request may have been applied: `requestFor` then returns undefined. */
  #change(method: string, peerUrl: string, requestFor: (listed?: ListedMember) => object | undefined): Promise<void> {
    let attempts = 0;
    const attempt = async (): Promise<boolean> => {
      const { running } = this.#cluster;
      const client = running[attempts++ % running.length]?.client;
      if (client === undefined) return false;
      const { members } = await client.memberList({ linearizable: true }, CALL);
      const request = requestFor(members.find(({ peerURLs }) => peerURLs.includes(peerUrl)));
      if (request !== undefined) await client.unary('etcdserverpb.Cluster', method, request, CALL);
      return true;
    };
    return until(`${method} of ${peerUrl}`, attempt, this.#timeoutMs);
  }
}
