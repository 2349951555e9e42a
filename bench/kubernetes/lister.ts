/**
 * Reads a resource in pages, at the average rate of one full LIST every 5 minutes.
 *
 * The benchmark compacts 30 times as often as Kubernetes, so a full LIST could outlive its revision. Each LIST here reads up to
 * 10,000 objects at one revision, and the next one continues behind it. Every page asks for the rest of the prefix, as the API
 * server does, so the server also counts the remaining keys.
 */
import { decodeRangeResponse, encodeRangeRequest } from '#core/gen/rpc.ts';
import { keyOf } from '#core/mvcc/key-value.ts';
import { type Client, PATH } from '../load/client.ts';
import type { Resource } from './resources.ts';

const FULL_LIST_INTERVAL_MS = 300_000;
const LIST_OBJECTS = 10_000;
export const PAGE_OBJECTS = 500;

export class Lister {
  readonly resource: Resource;
  /** Objects per LIST. */
  readonly objects: number;
  readonly intervalMs: number;
  #from: Uint8Array;

  /** `pace` replaces the size and the rate of the LISTs. */
  constructor(resource: Resource, pace?: Pick<Lister, 'objects' | 'intervalMs'>) {
    this.resource = resource;
    this.objects = Math.min(pace?.objects ?? LIST_OBJECTS, resource.preloaded);
    this.intervalMs = pace?.intervalMs ?? (FULL_LIST_INTERVAL_MS * this.objects) / resource.preloaded;
    // A run covers only part of a large resource. In the middle, a page has the average number of keys left to count.
    const sample = Array.from({ length: 101 }, (_, i) => resource.keys.key(i)).sort((a, b) => Buffer.compare(a, b));
    this.#from = sample[50] as Uint8Array;
  }

  async list(client: Client): Promise<void> {
    const { key: first, rangeEnd } = this.resource.keys.range;
    let revision = 0;
    for (let left = this.objects; left > 0;) {
      const limit = Math.min(PAGE_OBJECTS, left);
      const request = encodeRangeRequest({ key: this.#from, rangeEnd, limit, revision });
      const { header, kvs, more } = decodeRangeResponse(await client.unary(PATH.range, request));
      const last = kvs.at(-1);
      const isEmpty = last === undefined && this.#from === first;
      if (isEmpty || (more && kvs.length !== limit))
        throw new Error(`a page of ${kvs.length} objects instead of ${limit}`);
      revision ||= header?.revision ?? 0;
      this.#from = more && last !== undefined ? Uint8Array.of(...keyOf(last), 0) : first;
      left -= kvs.length;
    }
  }
}
