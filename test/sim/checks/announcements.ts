/** Checks when a leader announces its syncs. raft-logs.ts checks what the followers then commit. */
import type { Message } from '#core/gen/raftpb.ts';
import { isAnnouncement } from '#core/raft/announcements.ts';
import type { SimProcess } from '../world/sim-node.ts';
import type { SimWorld } from '../world/sim-world.ts';
import { require } from '../world/violation.ts';

export class Announcements {
  readonly #world: SimWorld;
  #lastMs = -Infinity;

  constructor(world: SimWorld) {
    this.#world = world;
  }

  /** Call when the process sends a message. */
  sent({ name, member }: SimProcess, message: Message): void {
    if (!isAnnouncement(message)) return;
    const { marks, nodes, nowMs, plan, roster } = this.#world;
    // Once per run, so that a batch counts its runs with announcements.
    if (this.#lastMs === -Infinity) marks.hit('announced');
    this.#lastMs = nowMs;
    const earlier = nodes[plan.knobs.earlierRelease ?? -1]?.name;
    const urls = member?.state.cluster.members().flatMap(({ peerURLs }) => peerURLs) ?? [];
    const isMixed = earlier !== undefined && urls.some((url) => roster.nameAt(url) === earlier);
    require(!isMixed, 'announced beside an earlier release', () => `${name} announces, and ${earlier} is a member`);
    const { expectsAnnouncements: expectation, horizonMs } = plan.knobs;
    const isUseless = expectation?.isExpected === false && nowMs >= expectation.fromMs && nowMs < horizonMs;
    require(!isUseless, 'announced without a gain', () => `${name} announces entry ${message.index}`);
  }

  /** Call at the horizon. */
  checkExpected(): void {
    const { expectsAnnouncements: expectation } = this.#world.plan.knobs;
    if (expectation?.isExpected !== true) return;
    require(this.#lastMs >= expectation.fromMs, 'no announcement', () => `none since ${expectation.fromMs} ms`);
  }
}
