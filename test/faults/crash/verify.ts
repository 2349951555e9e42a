import type { Event } from '../../support/api-messages.ts';
import { type Change, HistoryModel } from '../../support/history-model.ts';
import type { RawClient } from '../../support/raw-client.ts';
import { show } from '../../support/stream-inbox.ts';
import { openWatch } from '../../support/watch-helpers.ts';
import type { LoadResult, Write } from './load.ts';

export interface RoundReport {
  readonly acknowledged: number;
  /** Writes that were applied although their acknowledgement never arrived. */
  readonly unacknowledgedKept: number;
  readonly revision: number;
}

/** Sorts after the keys of the load. */
const BALLAST_PREFIX = 'z';
const BALLAST_VALUES = 17;

const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1');

/**
 * Tracks the server's history across crashes with a reference model. After each restart:
 * - every new revision must be the complete effect of exactly one write that was sent;
 * - every acknowledged write must be present at its acknowledged revision;
 * - the keys, HashKV and leases must equal the result of those writes.
 */
export class CrashVerifier {
  readonly model = new HistoryModel();
  readonly #leases = new Set<bigint>();

  /** Makes the database large enough for an index journal. */
  async addBallast(client: RawClient): Promise<void> {
    for (let at = 0; at < BALLAST_VALUES; at++) {
      const [key, value] = [`${BALLAST_PREFIX}${at}`, new Uint8Array(1024 ** 2).fill(at)];
      await client.put({ key, value });
      this.model.apply([{ put: key, value }]);
    }
  }

  async check(client: RawClient, load: LoadResult): Promise<RoundReport> {
    this.model.restart();
    const { header } = await client.range({ key: 'k', count_only: true });
    const acknowledged = load.writes.filter((write) => write.revision !== undefined);
    const highest = acknowledged.reduce(
      (max, write) => ((write.revision ?? 0n) > max ? (write.revision ?? 0n) : max),
      BigInt(this.model.revision),
    );
    if (header.revision < highest)
      throw new Error(`revision ${header.revision} after the restart, but ${highest} was acknowledged`);

    const kept = await this.#follow(client, load.writes, header.revision);
    await this.#compareKeys(client);
    await this.#compareHash(client, load);
    await this.#compareLeases(client, load);
    return { acknowledged: acknowledged.length, unacknowledgedKept: kept, revision: this.model.revision };
  }

  /** Matches each new revision with a write. Returns the number of unacknowledged writes among them. */
  async #follow(client: RawClient, writes: readonly Write[], upTo: bigint): Promise<number> {
    const byRevision = new Map<bigint, Write>();
    const unknown = new Set<Write>();
    for (const write of writes) {
      if (write.revision === undefined) unknown.add(write);
      else if (write.effective) byRevision.set(write.revision, write);
    }
    let kept = 0;
    for (const events of await this.#newRevisions(client, upTo)) {
      const revision = events[0]?.kv.mod_revision ?? 0n;
      if (revision !== BigInt(this.model.revision + 1))
        throw new Error(`revision ${revision} follows ${this.model.revision}`);
      let write = byRevision.get(revision);
      if (!write) {
        write = [...unknown].find((candidate) => this.#explains(candidate, events));
        if (!write) throw new Error(`no write explains revision ${revision}: ${show(events)}`);
        unknown.delete(write);
        kept++;
      } else if (!this.#explains(write, events)) {
        throw new Error(`revision ${revision} was acknowledged for ${show(write)}, and holds ${show(events)}`);
      }
      byRevision.delete(revision);
      this.model.apply(this.#effective(write.changes));
      this.#expectModelled(events);
    }
    if (byRevision.size > 0) throw new Error(`acknowledged writes are lost: ${show([...byRevision.values()])}`);
    return kept;
  }

  /** The events after the last check, grouped by revision. */
  async #newRevisions(client: RawClient, upTo: bigint): Promise<Event[][]> {
    const from = BigInt(this.model.revision + 1);
    if (upTo < from) return [];
    const { stream } = await openWatch(client, { key: '\0', range_end: Uint8Array.of(0), start_revision: from });
    const groups: Event[][] = [];
    for (let last = 0n; last < upTo;) {
      const response = await stream.next(10_000);
      if (response.canceled) throw new Error(`the history from ${from} on is gone: ${show(response)}`);
      for (const event of response.events) {
        if (event.kv.mod_revision !== last) groups.push([]);
        groups.at(-1)?.push(event);
        last = event.kv.mod_revision;
      }
    }
    stream.cancel();
    return groups;
  }

  /** Deleting a missing key changes nothing. */
  #effective(changes: readonly Change[]): Change[] {
    return changes.filter((change) => 'put' in change || this.model.get(change.delete) !== undefined);
  }

  #explains(write: Write, events: readonly Event[]): boolean {
    const changes = this.#effective(write.changes);
    return (
      changes.length === events.length &&
      changes.every((change, i) => {
        const event = events[i];
        if (!event) return false;
        if ('delete' in change) return event.type === 'DELETE' && text(event.kv.key) === change.delete;
        return event.type === 'PUT' && text(event.kv.key) === change.put && text(event.kv.value) === text(change.value);
      })
    );
  }

  /** Checks versions and create revisions, which the write does not contain. */
  #expectModelled(events: readonly Event[]): void {
    for (const { type, kv } of events) {
      if (type === 'DELETE') continue;
      const expected = this.model.get(text(kv.key));
      if (show(expected) !== show(kv)) throw new Error(`event ${show(kv)}, expected ${show(expected)}`);
    }
  }

  async #compareKeys(client: RawClient): Promise<void> {
    // The ballast is too large to compare each time. HashKV covers its values, and the count its index rows.
    const { kvs } = await client.range({ key: '\0', range_end: BALLAST_PREFIX });
    const { count } = await client.range({ key: '\0', range_end: Uint8Array.of(0), keys_only: true });
    const keys = this.model.keys();
    if (Number(count) !== keys.length) throw new Error(`there are ${count} keys, expected ${keys.length}`);
    const expected = keys.filter((key) => key < BALLAST_PREFIX).map((key) => this.model.get(key));
    if (show(kvs) !== show(expected)) throw new Error(`the keys are ${show(kvs)}, expected ${show(expected)}`);
  }

  async #compareHash(client: RawClient, load: LoadResult): Promise<void> {
    let response = await client.hashKv();
    const compacted = Number(response.compact_revision);
    const acknowledged = Math.max(-1, ...load.compactions);
    if (compacted < Math.max(acknowledged, this.model.compactRevision)) {
      throw new Error(
        `compacted at ${compacted}, but ${acknowledged} was acknowledged after ${this.model.compactRevision}`,
      );
    }
    if (compacted > this.model.compactRevision) this.model.compact(compacted);
    const { hash } = this.model.hashKv();
    for (let wait = 0; response.hash !== hash && wait < 20; wait++) {
      // The compaction may still be running in the background.
      await new Promise((resolve) => setTimeout(resolve, 50));
      response = await client.hashKv();
    }
    if (response.hash !== hash)
      throw new Error(`HashKV is ${response.hash} at ${this.model.revision}, expected ${hash}`);
  }

  async #compareLeases(client: RawClient, load: LoadResult): Promise<void> {
    for (const lease of load.leases) this.#leases.add(lease.id);
    const present = new Set((await client.leaseLeases()).leases.map((lease) => lease.ID));
    const lost = [...this.#leases].filter((id) => !present.has(id));
    if (lost.length > 0) throw new Error(`granted leases are lost: ${lost.join(', ')}`);
  }
}
