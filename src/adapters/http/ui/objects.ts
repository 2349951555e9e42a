/**
 * GET /ui/api/objects: metadata of the Kubernetes objects in a key range, without their contents. The server extracts
 * it so that the values of Secrets do not reach the browser.
 */
import { setImmediate } from 'node:timers/promises';
import { successor } from '#core/base/bytes.ts';
import type { KeyValue } from '#core/gen/mvccpb.ts';
import type { ObjectView } from '../../../ui/cluster-view.ts';
import { objectFacts } from './kubernetes-object.ts';

/** A page of the key browser. */
const OBJECTS_MAX = 50;

export interface FirstKeyRequest {
  readonly key: Uint8Array;
  /** Empty: this key alone. */
  readonly rangeEnd: Uint8Array;
  /** 0: the current one. */
  readonly revision: number;
}

export interface KeySource {
  /** Returns the first key-value in the range. Rejects with an EtcdError if `token` may not read the range. */
  firstKey(token: string | undefined, request: FirstKeyRequest): Promise<KeyValue | undefined>;
}

/** `query` has `key` and `end` (base64), `limit` and `revision`. Reads one value at a time to bound memory. */
export async function readObjects(
  source: KeySource,
  token: string | undefined,
  query: URLSearchParams,
): Promise<ObjectView[]> {
  const bytes = (name: string): Uint8Array => Buffer.from(query.get(name) ?? '', 'base64');
  const integer = (name: string): number => Math.max(0, Math.trunc(Number(query.get(name))) || 0);
  const rangeEnd = bytes('end');
  const revision = Math.min(integer('revision'), Number.MAX_SAFE_INTEGER);
  const objects: ObjectView[] = [];
  let key = bytes('key');
  for (let left = Math.min(integer('limit') || 1, OBJECTS_MAX); left > 0; left--) {
    const found = await source.firstKey(token, { key, rangeEnd, revision });
    if (found === undefined) break;
    const facts = objectFacts(found.value);
    if (facts !== undefined) objects.push({ key: Buffer.from(found.key).toString('base64'), ...facts });
    if (rangeEnd.length === 0) break;
    key = successor(found.key);
    await setImmediate();
  }
  return objects;
}
