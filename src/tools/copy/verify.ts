/** Compares a copy with its source, key by key. */
import { equalBytes } from '#core/base/bytes.ts';
import { keyText } from '#core/base/key-text.ts';
import type { KeyValue } from '#core/gen/mvccpb.ts';
import { pairsAt, type CopyPair } from './pairs.ts';
import type { CopyRequest, CopyResult } from './request.ts';

/** Repeating the copy cannot resolve it. */
export class Mismatch extends Error {}

export interface Verification {
  /** The revision at which the source is read. It may be NOW. */
  readonly readAt: number;
  /** No key of the source may be newer. */
  readonly revision: number;
  readonly isCounterpart: (originalLease: bigint, copyLease: bigint) => boolean;
}

export async function verifyCopy(request: CopyRequest, verification: Verification): Promise<CopyResult> {
  const { readAt, revision, isCounterpart } = verification;
  const result = { revision, keys: 0, bytes: 0, expired: 0 };
  for await (const pair of pairsAt(request, readAt)) {
    const { key, original, copy } = pair;
    if (original !== undefined) checkUnchanged(original, revision);
    if (original === undefined || copy === undefined) {
      if (!(await isExpired(request, pair))) throw new Mismatch(differenceText(pair));
      result.expired++;
    } else if (equalBytes(original.value, copy.value) && isCounterpart(original.lease, copy.lease)) {
      result.keys++;
      result.bytes += key.length + copy.value.length;
    } else throw new Mismatch(differenceText(pair));
  }
  return result;
}

export function checkUnchanged({ key, modRevision }: KeyValue, revision: number): void {
  if (modRevision <= revision) return;
  throw new Mismatch(
    `the source has changed since revision ${revision}: ${keyText(key)} was written at revision ${modRevision}. Stop its clients`,
  );
}

/** For a key that only one side has. An expiry is no client's write, and stopping the clients causes it. */
export async function isExpired({ source, mode }: CopyRequest, { original, copy }: CopyPair): Promise<boolean> {
  const { lease } = (original ?? copy) as KeyValue;
  // The source does not know the leases of a clone.
  if (lease === 0n || (original === undefined && mode === 'clone')) return false;
  return (await source.leaseTtl(lease)) === undefined;
}

export function differenceText({ key, original, copy }: CopyPair): string {
  if (copy === undefined) return `the destination lacks ${keyText(key)}`;
  if (original === undefined) return `the destination has ${keyText(key)}, which the source has deleted or never had`;
  return `${keyText(key)} has another value or lease in the destination than in the source`;
}
