/** Faults that take several steps, in which a member returns without data that it had and does not know it. */
import { MessageType, type Message } from '#core/gen/raftpb.ts';
import type { Raft } from '#core/raft/raft.ts';
import type { Fault } from '../plan.ts';
import type { SimNode, SimProcess } from './sim-node.ts';
import type { SimWorld } from './sim-world.ts';
import { Violation } from './violation.ts';

type FaultOf<Kind extends Fault['kind']> = Extract<Fault, { kind: Kind }>;

/** A rolled-back member that has not yet received a message that reveals the rollback. */
interface Unrevealed {
  readonly node: SimNode;
  /** The leader that remembers what the member acknowledged, in `term` and up to `match`. */
  readonly leader: SimProcess;
  readonly term: number;
  readonly match: number;
}

const POLL_MS = 50;
/** Long enough for an election among those that are left. */
const OUTAGE_MS = 4000;

export class Incidents {
  readonly #world: SimWorld;
  /** For the next member that joins. */
  #joinerFault: FaultOf<'emptyJoiner'> | undefined;
  #unrevealed: Unrevealed | undefined;

  constructor(world: SimWorld) {
    this.#world = world;
  }

  begin(node: SimNode, fault: FaultOf<'bootstrapAgain' | 'emptyJoiner' | 'rollBackDisk'>): void {
    if (fault.kind === 'emptyJoiner') this.#joinerFault = fault;
    else this.#run(fault.kind === 'bootstrapAgain' ? this.#bootstrapAgain(fault) : this.#rollBack(node, fault));
  }

  opened({ node, member }: SimProcess): void {
    const fault = this.#joinerFault;
    if (fault === undefined || member?.state.rejoining?.isCertain !== false || this.#voters.length < 3) return;
    this.#joinerFault = undefined;
    this.#run(this.#emptyJoiner(node, fault));
  }

  /** A rollback that no leader remembers is undetectable, so the member hears only the leader that does. */
  mayReach(node: SimNode, { from, term }: Message): boolean {
    const unrevealed = this.#unrevealed;
    return unrevealed?.node !== node || (from === unrevealed.leader.member?.raft.id && term === unrevealed.term);
  }

  /**
   * A member that bootstrapped again knows no peer with its history, so any message that it sends goes to the real
   * cluster.
   */
  sentByDiverged({ name }: SimProcess, { type }: Message): void {
    const [kind] = Object.entries(MessageType).find(([, number]) => number === type) ?? [];
    this.#world.failed(new Violation('diverged member participates', `${name} sends ${kind}`));
  }

  afterEvent(): void {
    if (this.#unrevealed === undefined) return;
    const { node, leader, term, match } = this.#unrevealed;
    const raft = node.process?.alive === true ? node.process.member?.raft : undefined;
    const hasItAgain = raft !== undefined && raft.durableIndex >= match && raft.termAt(raft.durableIndex) === term;
    if (raft?.isCatchingUp === true) this.#world.marks.hit('rollbackRevealed');
    else if (!hasItAgain) {
      if (leader.alive && leader.member?.raft.role === 'leader' && leader.member.raft.term === term) return;
      node.loseDisk(1);
    }
    this.#unrevealed = undefined;
  }

  /** The first member of a cluster that grew from one returns with an empty disk and its first flags. */
  async #bootstrapAgain({ downMs, othersDownMs }: FaultOf<'bootstrapAgain'>): Promise<void> {
    const world = this.#world;
    const first = world.nodes[0] as SimNode;
    if (!(await this.#until(() => first.process !== undefined && !first.joins && world.survivesLossOf(first)))) return;
    world.marks.hit('bootstrappedAgain');
    world.line(`${first.name} loses its disk, and will bootstrap again`);
    first.loseDisk(downMs, true);
    first.divergence = 'unnoticed';
    if (othersDownMs > 0) for (const node of world.nodes.slice(1)) node.crash(false, othersDownMs);
  }

  /** A minority misses the first run of a member that joins. Then that member loses its disk, and meets only this minority. */
  async #emptyJoiner(joiner: SimNode, { afterMs, downMs }: FaultOf<'emptyJoiner'>): Promise<void> {
    const world = this.#world;
    const others = this.#voters.filter((node) => node !== joiner);
    const followers = others.filter(({ process }) => process?.member?.raft.role !== 'leader');
    const lagging = followers.slice(0, Math.floor(others.length / 2));
    for (const node of lagging) node.crash(false, OUTAGE_MS);
    if (await this.#until(() => joiner.serving !== undefined)) {
      await world.sleep(afterMs, 'incident');
      if (!this.#isOver && joiner.process !== undefined && world.survivesLossOf(joiner)) {
        world.marks.hit('joinerEmptied');
        joiner.loseDisk(downMs);
        for (const node of others) if (!lagging.includes(node)) node.crash(false, OUTAGE_MS);
      }
    }
    for (const node of lagging) if (world.roster.isMember(node.name)) node.start();
  }

  async #rollBack(node: SimNode, { afterMs, downMs }: FaultOf<'rollBackDisk'>): Promise<void> {
    const world = this.#world;
    const old = node.serving?.member?.raft;
    // A copy of a sole voter elects itself, and no leader is left to remember anything.
    if (old === undefined || old.isCatchingUp || old.awaitsSnapshot || old.configuration.voters.size < 2) return;
    const copied = logOf(old);
    const restores = [node.disk.files.copy(), node.database.copy()];
    const { losses } = node;
    await world.sleep(afterMs, 'incident');
    let found: Unrevealed | undefined;
    const isDetectable = (): boolean => {
      found = this.#remembered(node, old.id, copied);
      return found !== undefined && node.process !== undefined && world.survivesLossOf(node);
    };
    if (!(await this.#until(isDetectable)) || node.losses !== losses) return;
    world.marks.hit('diskRolledBack');
    world.line(`the disk of ${node.name} is rolled back`);
    node.rollBack(downMs, () => restores.forEach((restore) => restore()));
    this.#unrevealed = found;
  }

  /** A leader that has committed an entry which the member acknowledged, and which the copy lacks. */
  #remembered(node: SimNode, id: bigint, copied: CopiedLog): Unrevealed | undefined {
    for (const { process: leader } of this.#world.nodes) {
      const raft = leader?.member?.raft;
      if (leader === undefined || raft?.role !== 'leader' || leader.node === node) continue;
      const match = raft.status().progress.get(id)?.match ?? 0;
      const index = Math.min(match, raft.committed);
      const term = raft.termAt(index);
      if (index > copied.committed && term !== undefined && copied.terms.get(index) !== term) {
        return { node, leader, term: raft.term, match };
      }
    }
    return undefined;
  }

  get #voters(): SimNode[] {
    const { nodes, log, roster } = this.#world;
    const voters = log.reference.cluster.members.filter(({ isLearner }) => !isLearner);
    return nodes.filter(({ name }) => voters.some(({ peerURLs }) => roster.nameAt(peerURLs[0] ?? '') === name));
  }

  get #isOver(): boolean {
    return this.#world.nowMs >= this.#world.plan.knobs.horizonMs;
  }

  /** False if the time for faults ends first. */
  async #until(holds: () => boolean): Promise<boolean> {
    while (!this.#isOver && !holds()) await this.#world.sleep(POLL_MS, 'incident');
    return !this.#isOver;
  }

  #run(steps: Promise<void>): void {
    steps.catch((error: unknown) => this.#world.failed(Violation.of(error)));
  }
}

interface CopiedLog {
  readonly committed: number;
  /** The terms of the entries after `committed`, by index. */
  readonly terms: ReadonlyMap<number, number | undefined>;
}

function logOf(raft: Raft): CopiedLog {
  const { committed, lastIndex } = raft;
  const indexes = Array.from({ length: lastIndex - committed }, (_, at) => committed + 1 + at);
  return { committed, terms: new Map(indexes.map((index) => [index, raft.termAt(index)])) };
}
