/** Generates the Raft log of the benchmark's Kubernetes workload. Equal settings give equal bytes. */
import { encodeInternalRaftRequest, type InternalRaftRequestInit } from '#core/gen/raft-internal.ts';
import {
  encodeCompactionRequest,
  encodeLeaseGrantRequest,
  encodeTxnRequest,
  type TxnRequestInit,
} from '#core/gen/rpc.ts';
import { type Resource, type Resources, resourcesOf } from '../kubernetes/resources.ts';
import { kubernetesSeries, Schedule, type Write } from '../kubernetes/schedule.ts';
import { PROFILES } from '../kubernetes/settings.ts';
import { guardedDelete, guardedPut, putsOf, seededRandom, valueOf } from '../load/workload.ts';

const PUTS_PER_TXN = 32;
const EVENTS_LEASE = 1n;
/** Values are slices of this many random bytes. */
const POOL_BYTES = 2 ** 21;

export interface LogSettings {
  /** The rate of writes is proportional to it. */
  readonly nodes: number;
  readonly pods: number;
  readonly objectBytes: number;
  /** The workload's time between two compactions. */
  readonly periodSeconds: number;
  readonly seed: number;
}

export class LogGenerator {
  readonly #resources: Resources;
  readonly #schedule: Schedule;
  readonly #periodMs: number;
  readonly #random: () => number;
  readonly #pool: Uint8Array;
  #untilMs = 0;
  #id = 0n;
  /** The store's revision after the entries so far, and at the start of the previous period. */
  #revision = 1;
  #compactAt = 1;

  constructor({ nodes, pods, objectBytes, periodSeconds, seed }: LogSettings) {
    const [largest] = PROFILES;
    const profile = { nodes, pods, podsReplacedPerSecond: (largest.podsReplacedPerSecond * nodes) / largest.nodes };
    this.#resources = resourcesOf(profile, objectBytes);
    this.#resources.events.lease = EVENTS_LEASE;
    this.#schedule = new Schedule(kubernetesSeries(profile, this.#resources));
    this.#periodMs = periodSeconds * 1000;
    this.#random = seededRandom(seed);
    this.#pool = valueOf(POOL_BYTES, this.#random);
  }

  /** The entries that create the initial objects. */
  *preload(): Generator<Uint8Array> {
    yield this.#entry({ leaseGrant: encodeLeaseGrantRequest({ ID: EVENTS_LEASE, TTL: 3600 }) });
    for (const resource of Object.values(this.#resources)) {
      for (let object = 0; object < resource.preloaded;) {
        const puts: [Uint8Array, Uint8Array][] = [];
        this.#revision++;
        for (; puts.length < PUTS_PER_TXN && object < resource.preloaded; object++) {
          puts.push([resource.keys.key(object), this.#value(resource)]);
          resource.revisions.set(object, this.#revision);
        }
        yield this.#txn(putsOf(puts));
      }
    }
  }

  /** The next period. Like an API server, it begins by compacting at the revision that it saw one period ago. */
  period(): Uint8Array[] {
    const entries = [this.#entry({ compaction: encodeCompactionRequest({ revision: this.#compactAt }) })];
    this.#compactAt = this.#revision;
    this.#untilMs += this.#periodMs;
    this.#schedule.advance(this.#untilMs, (write) => entries.push(this.#txn(this.#request(write))));
    return entries;
  }

  #request({ resource, object, isDelete }: Write): TxnRequestInit {
    const key = resource.keys.key(object);
    const seen = resource.revisions.get(object) ?? 0;
    if (isDelete) {
      if (resource.revisions.delete(object)) this.#revision++;
      return guardedDelete(key, seen);
    }
    resource.revisions.set(object, ++this.#revision);
    return guardedPut(key, this.#value(resource), seen, resource.lease);
  }

  #value({ valueBytes }: Resource): Uint8Array {
    const start = Math.floor(this.#random() * (POOL_BYTES - valueBytes));
    return this.#pool.subarray(start, start + valueBytes);
  }

  #txn(request: TxnRequestInit): Uint8Array {
    return this.#entry({ txn: encodeTxnRequest(request) });
  }

  #entry(fields: InternalRaftRequestInit): Uint8Array {
    return encodeInternalRaftRequest({ ...fields, header: { ID: ++this.#id } });
  }
}
