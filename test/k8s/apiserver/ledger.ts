import type { Findings } from './findings.ts';

/** One change of one object, as its writer or a watch observed it. */
export interface Change {
  readonly revision: number;
  readonly key: string;
  readonly type: 'PUT' | 'DELETE';
  /** Set for a put. */
  readonly value: string;
  /** The previous mod_revision, or 0 for a creation. */
  readonly prevRevision: number;
}

interface Entry extends Change {
  /** The numbers of the caches that received the change. */
  readonly seenBy: Set<number>;
  readonly notedMs: number;
}

interface Follower {
  /** The revision of its initial list. It receives no changes up to this revision. */
  since: number;
  /** The revision up to which it claims to be complete. */
  position: number;
}

/** Longer than any request waits for its response. */
const KEEP_MS = 40_000;

/**
 * All changes of one resource type, merged from write responses and all watches. No two sources may contradict each
 * other, and a watch that has reached a revision must have received every change up to it.
 *
 * To bound memory, a change is pruned once every watch has it and no response can still refer to it.
 */
export class Ledger {
  readonly #findings: Findings;
  readonly #name: string;
  readonly #entries = new Map<number, Map<string, Entry>>();
  readonly #followers = new Map<number, Follower>();
  #checked = 0;
  #acknowledgedMax = 0;

  constructor(name: string, findings: Findings) {
    this.#name = name;
    this.#findings = findings;
  }

  /** The number of delivered changes that were checked. */
  get checked(): number {
    return this.#checked;
  }

  /** The highest revision of an acknowledged write. */
  get acknowledgedMax(): number {
    return this.#acknowledgedMax;
  }

  /** A follower starts or restarts from a list at `revision`. */
  starts(follower: number, revision: number): void {
    this.#followers.set(follower, { since: revision, position: revision });
  }

  /** Records an acknowledged write. */
  acknowledged(change: Change, nowMs: number): void {
    this.#acknowledgedMax = Math.max(this.#acknowledgedMax, change.revision);
    const entry = this.#note(change, nowMs, 'its writer received');
    for (const [number, { since, position }] of this.#followers) {
      if (change.revision <= since || change.revision > position) continue;
      this.#expectSeen(entry, number, position);
    }
  }

  /** Records an event that a watch received. */
  delivered(follower: number, change: Change, nowMs: number): void {
    this.#checked++;
    const entry = this.#note(change, nowMs, `watch ${follower} received`);
    const isNew = !entry.seenBy.has(follower);
    this.#findings.hold(isNew, 'each event once', () => `${this.#name}, watch ${follower}: ${shown(change)} again`);
    entry.seenBy.add(follower);
  }

  /** Records that a follower is complete up to `revision`, by an event or a progress notification. */
  reached(number: number, revision: number): void {
    const follower = this.#followers.get(number);
    if (follower === undefined) throw new Error(`follower ${number} has not started`);
    for (let at = follower.position + 1; at <= revision; at++) {
      for (const entry of this.#entries.get(at)?.values() ?? []) this.#expectSeen(entry, number, revision);
    }
    follower.position = Math.max(follower.position, revision);
  }

  forgetOld(nowMs: number): void {
    const all = Math.min(...[...this.#followers.values()].map(({ position }) => position));
    for (const [revision, entries] of this.#entries) {
      const isOld = [...entries.values()].every(({ notedMs }) => nowMs - notedMs > KEEP_MS);
      if (isOld && revision <= all) this.#entries.delete(revision);
    }
  }

  #note(change: Change, nowMs: number, who: string): Entry {
    let entries = this.#entries.get(change.revision);
    if (entries === undefined) {
      entries = new Map();
      this.#entries.set(change.revision, entries);
    }
    const known = entries.get(change.key);
    if (known !== undefined) {
      const same =
        known.type === change.type && known.value === change.value && known.prevRevision === change.prevRevision;
      this.#findings.hold(same, 'responses and watch events agree', () => {
        return `${this.#name}: ${who} ${shown(change)}, but an earlier source had ${shown(known)}`;
      });
      return known;
    }
    const entry: Entry = { ...change, seenBy: new Set(), notedMs: nowMs };
    entries.set(change.key, entry);
    return entry;
  }

  #expectSeen(entry: Entry, follower: number, revision: number): void {
    this.#findings.hold(entry.seenBy.has(follower), 'a watch has no gap', () => {
      return `${this.#name}, watch ${follower} is at ${revision} and never received ${shown(entry)}`;
    });
  }
}

function shown({ revision, key, type, value, prevRevision }: Change): string {
  return `${type} ${key}@${revision} after ${prevRevision} (${value.slice(0, 40)})`;
}
