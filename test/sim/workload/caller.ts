/** Calls a member, records the timing, and checks what all calls have in common. */
import type { EtcdError } from '#core/base/etcd-error.ts';
import { etcdError } from '#core/base/etcd-error.ts';
import type { Outcome, ClientTimeouts } from '../world/sim-network.ts';
import type { SimNode } from '../world/sim-node.ts';
import type { SimWorld } from '../world/sim-world.ts';
import { require } from '../world/violation.ts';

/** When a call was sent, received and responded to, and the log's state at those times. */
export interface Window {
  readonly invokedMs: number;
  /** When the request reached the member; Infinity if it never did. */
  arrivedMs: number;
  /** The log's last index at those times. */
  readonly invokedIndex: number;
  arrivedIndex: number;
  respondedIndex: number;
  /** The newest revision that any client had seen when the call was made. */
  readonly seenRevision: number;
}

export interface Called {
  readonly outcome: Outcome;
  readonly window: Window;
}

/** Errors after which the outcome of the request is unknown. */
const OPEN_ERRORS: ReadonlySet<string> = new Set(
  (['Timeout', 'TimeoutDueToLeaderFail', 'TimeoutDueToConnectionLost', 'Stopped'] as const).map(
    (name) => etcdError(name).message,
  ),
);
/** Errors of a member that is temporarily unable to serve. */
const BUSY_ERRORS: ReadonlySet<string> = new Set([
  etcdError('TooManyRequests').message,
  etcdError('NoLeader').message,
  etcdError('LeaderChanged').message,
]);
const LEARNER = etcdError('NotSupportedForLearner').message;
/** A removed leader drops proposals. */
const DROPPED = 'raft proposal dropped';
const NO_SPACE = etcdError('NoSpace').message;

export class Caller {
  readonly world: SimWorld;
  readonly name: string;
  /** The client's preferred member, used for as long as it serves. */
  #home: SimNode;

  constructor(world: SimWorld, number: number) {
    this.world = world;
    this.name = `c${number}`;
    this.#home = world.nodes[number % world.nodes.length] as SimNode;
  }

  /** The member to talk to. */
  get node(): SimNode {
    if (this.#home.serving !== undefined) return this.#home;
    const others = this.world.nodes.filter(({ serving }) => serving !== undefined);
    return others.find(({ serving }) => serving?.isLearner === false) ?? others[0] ?? this.#home;
  }

  /** Switches to another member. */
  moveOn(): void {
    const { nodes, marks } = this.world;
    const at = nodes.indexOf(this.#home);
    const others = [...nodes.slice(at + 1), ...nodes.slice(0, at)];
    const next = others.find(({ serving }) => serving !== undefined);
    if (next === undefined) return;
    this.#home = next;
    marks.hit('clientMoved');
  }

  /** Whether members may be at different log positions. */
  get isCluster(): boolean {
    return this.world.nodes.length > 1;
  }

  /** Opens a window with the widest possible bounds. */
  window(): Window {
    const { nowMs, seenRevision, log } = this.world;
    const { index } = log.reference;
    return {
      invokedMs: nowMs,
      arrivedMs: Infinity,
      invokedIndex: index,
      arrivedIndex: index,
      respondedIndex: index,
      seenRevision,
    };
  }

  /**
   * A server-streaming call. `whole` assembles the response once the stream ends with OK. The client can give up early.
   */
  gather(
    path: string,
    request: Uint8Array,
    part: (bytes: Uint8Array) => void,
    whole: () => Uint8Array,
    giveUpMs?: number,
  ): Promise<Called> {
    const { world } = this;
    const window = this.window();
    return new Promise((resolve, reject) => {
      const settle = (outcome: Outcome): void => {
        window.respondedIndex = world.log.reference.index;
        resolve({ outcome, window });
      };
      const ended = (error: EtcdError | undefined): void => {
        try {
          settle(error === undefined ? { kind: 'reply', bytes: whole() } : { kind: 'error', error });
        } catch (broken) {
          reject(broken instanceof Error ? broken : new Error(String(broken)));
        }
      };
      const client = { message: part, ended, broken: () => settle({ kind: 'unknown' }) };
      const stream = world.network.openStream(this.node, path, client, request);
      if (stream === undefined) settle({ kind: 'refused' });
      else if (giveUpMs !== undefined) {
        world.scheduler.after(giveUpMs, `${this.name} gives up`, () => {
          stream.cancel();
          settle({ kind: 'unknown' });
        });
      }
    });
  }

  async call(path: string, request: Uint8Array, timeouts?: ClientTimeouts): Promise<Called> {
    const { world } = this;
    const { reference } = world.log;
    const window = this.window();
    const { node } = this;
    const outcome = await world.network.call(node, path, request, {
      timeouts,
      arrived: () => {
        window.arrivedMs = world.nowMs;
        window.arrivedIndex = reference.index;
      },
      responded: () => {
        window.respondedIndex = reference.index;
        if (node.serving?.member?.server.node.isLeader === false) world.marks.hit('servedByFollower');
        if (node.serving?.isLearner === true) world.marks.hit('servedByLearner');
      },
    });
    if (outcome.kind === 'unknown') window.respondedIndex = reference.index;
    return { outcome, window };
  }

  /** Whether the error only means that the member was unavailable or too slow, and so says nothing about the data. */
  isTemporary(error: EtcdError): boolean {
    const { message } = error;
    if (message.startsWith(etcdError('Timeout').message)) this.world.marks.hit('timeout');
    if (message === LEARNER) {
      this.world.marks.hit('learnerRefuses');
      this.moveOn();
      return true;
    }
    if (message === DROPPED && this.world.roster.changes('remove').length > 0) return true;
    if (OPEN_ERRORS.has(message) || BUSY_ERRORS.has(message)) return true;
    if (message !== NO_SPACE || this.world.plan.knobs.quotaBytes === 0) return false;
    this.world.marks.hit('noSpace');
    return true;
  }

  /** Checks the response to a request that went through the log with `tag`. `text` is the response as text, if any. */
  judgeLogged(tag: number, { outcome, window }: Called, text: string | undefined): void {
    const { log } = this.world;
    const applied = log.appliedOf(tag);
    switch (outcome.kind) {
      case 'reply': {
        require(applied !== undefined, 'acknowledged, not applied', () => `#${tag}: ${text}`);
        const expected = applied.error?.message ?? applied.responseText;
        require(text === expected, 'wrong response', () => `#${tag} got "${text}", should be "${expected}"`);
        const inTime = applied.index > window.invokedIndex && applied.index <= window.respondedIndex;
        require(inTime, 'applied outside its call', () =>
          `#${tag} applied at ${applied.index}, ${JSON.stringify(window)}`);
        return;
      }
      case 'error': {
        const { message } = outcome.error;
        if (message === DROPPED) log.refused(tag);
        if (this.isTemporary(outcome.error)) return;
        const expected = applied?.error?.message ?? applied?.responseText ?? 'not applied';
        require(message === expected, 'wrong response', () => `#${tag} got "${message}", should be "${expected}"`);
        return;
      }
      case 'refused':
        log.refused(tag);
        return;
      case 'unknown':
        this.world.unknownTags.push(tag);
    }
  }
}
