/**
 * Checks etcd's watch guarantees for one watch across reconnects: filtered, ordered, unique, atomic, reliable,
 * resumable, bookmarkable, and with exact previous values.
 */
import { toBinaryString } from '#core/base/bytes.ts';
import { decodeEvent, EventType, type Event } from '#core/gen/mvccpb.ts';
import type { WatchResponse } from '#core/gen/rpc.ts';
import { inRange, type MvccModel, type Version } from '../../model/mvcc-model.ts';
import { encodedText, versionText } from '../model/versions.ts';
import type { WatchAction } from '../plan.ts';
import { require, Violation } from '../world/violation.ts';

export class Watched {
  readonly action: WatchAction;
  readonly name: string;
  readonly #store: MvccModel;
  /** All matching changes below this revision have been delivered, and none from it on, except as `#at` records. */
  nextRev: number;
  /** The position in the list of changes from which to search for the next event. */
  #at = 0;
  /** Where the fragments received so far began; undefined if no more are expected. */
  #fragmentsFrom: number | undefined;
  events = 0;

  /** `nextRev` is the first revision that the watch must receive. */
  constructor(name: string, action: WatchAction, store: MvccModel, nextRev: number) {
    this.name = name;
    this.action = action;
    this.#store = store;
    this.nextRev = nextRev;
    this.#moveTo(nextRev);
  }

  /** After a reconnect, incomplete fragments are discarded and the watch restarts at `nextRev`. */
  reconnected(): void {
    if (this.#fragmentsFrom === undefined) return;
    this.#at = this.#fragmentsFrom;
    this.#fragmentsFrom = undefined;
  }

  /** Checks a response with events. */
  take(response: WatchResponse, compactRev: number): void {
    const revision = response.header?.revision ?? 0;
    this.#fragmentsFrom ??= this.#at;
    for (const encoded of response.events) this.#takeEvent(decodeEvent(encoded), compactRev);
    if (response.fragment) return;
    this.#fragmentsFrom = undefined;
    this.complete(revision, 'a response');
  }

  /** Checks that every event up to `revision` has arrived. */
  complete(revision: number, after: string): void {
    require(this.#fragmentsFrom === undefined, 'watch fragments', () => `${this.name}: ${after} amid fragments`);
    require(revision <= this.#store.revision, 'watch from the future', () => `${this.name}: ${after} at ${revision}`);
    const missing = this.#peek();
    const isWhole = missing === undefined || missing.main > revision;
    require(isWhole, 'watch event missing', () => {
      return `${this.name}: ${after} at ${revision}, without ${missing && describe(missing)}`;
    });
    if (revision + 1 > this.nextRev) this.#moveTo(revision + 1);
  }

  /** Whether an event is still to come. */
  get isBehind(): boolean {
    return this.#peek() !== undefined;
  }

  /** Skips compacted revisions. */
  skipTo(revision: number): void {
    this.#fragmentsFrom = undefined;
    this.#moveTo(Math.max(revision, this.nextRev));
  }

  #takeEvent(event: Event, compactRev: number): void {
    const { key, prevKv: wantsPrev } = this.action;
    require(event.kv !== undefined, 'watch event', () => `${this.name}: an event without kv`);
    const got = encodedText(event.kv);
    const expected = this.#peek();
    if (expected === undefined) throw new Violation('watch event invented', `${this.name} on ${key}: ${got}`);
    const wanted = expected.isTombstone ? tombstoneText(expected) : versionText(expected);
    const isType = expected.isTombstone === (event.type === EventType.DELETE);
    require(isType && got === wanted, 'watch event', () => `${this.name} on ${key}: got ${got}, expected ${wanted}`);
    this.#at++;
    this.events++;
    const prev = event.prevKv === undefined ? undefined : encodedText(event.prevKv);
    if (wantsPrev !== true) {
      require(prev === undefined, 'watch prev_kv', () => `${this.name}: ${prev} was not requested`);
      return;
    }
    const before = this.#store.at(toBinaryString(keyOf(expected)), expected.main - 1);
    const mustHave = before === undefined ? undefined : versionText(before);
    const mayLack = expected.main - 1 < compactRev;
    const isRight = prev === mustHave || (mayLack && prev === undefined);
    require(isRight, 'watch prev_kv', () => `${this.name}: ${got} was ${prev}, should be ${mustHave}`);
  }

  /** Advances to the next change that matches the watch. */
  #peek(): Version | undefined {
    const { versions } = this.#store;
    while (this.#at < versions.length && !this.#wants(versions[this.#at] as Version)) this.#at++;
    return versions[this.#at];
  }

  #wants({ key, main, isTombstone }: Version): boolean {
    if (main < this.nextRev) return false;
    const { key: from, end = '', noPut, noDelete } = this.action;
    if (isTombstone ? noDelete === true : noPut === true) return false;
    return inRange(key, from, end);
  }

  #moveTo(nextRev: number): void {
    const { versions } = this.#store;
    this.nextRev = nextRev;
    while (this.#at < versions.length && (versions[this.#at] as Version).main < nextRev) this.#at++;
  }
}

function keyOf({ key }: Version): Uint8Array {
  return Buffer.from(key, 'latin1');
}

function tombstoneText({ key, main }: Version): string {
  return `${key}=@${main}/c0/v0`;
}

function describe(version: Version): string {
  return version.isTombstone ? `the deletion ${tombstoneText(version)}` : versionText(version);
}
