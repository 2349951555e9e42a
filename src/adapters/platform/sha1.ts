/** SHA-1, from which etcd derives member and cluster IDs. */
import { createHash } from 'node:crypto';

export function sha1(bytes: Uint8Array): Uint8Array {
  return createHash('sha1').update(bytes).digest();
}
