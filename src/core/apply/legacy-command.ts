/**
 * Decodes the two v2 requests that etcd up to 3.5 still writes to the log: a member's attributes and the cluster
 * version. No other v2 request affects v3 state.
 */
import { utf8Encode } from '../base/utf8.ts';
import { WireError } from '../base/wire.ts';
import { decodeRequest, type Request } from '../gen/etcdserver.ts';
import { decodeMember } from '../membership/member.ts';
import type { Command } from './command.ts';

const ATTRIBUTES_PATH = /^\/0\/members\/([0-9a-f]{1,16})\/attributes$/;
const VERSION_PATH = '/0/version';

/** Returns undefined for any other v2 request, and for data that is not a v2 request. */
export function legacyCommandOf(data: Uint8Array): Command | undefined {
  const request = decoded(data);
  if (request?.method !== 'PUT') return undefined;
  if (request.path === VERSION_PATH) return { kind: 'clusterVersionSet', request: { ver: request.val } };
  const id = ATTRIBUTES_PATH.exec(request.path)?.[1];
  if (id === undefined) return undefined;
  const { name, clientURLs } = decodeMember(utf8Encode(request.val));
  const memberAttributes = { name, clientUrls: [...clientURLs] };
  return { kind: 'memberAttrSet', request: { memberID: BigInt(`0x${id}`), memberAttributes } };
}

function decoded(data: Uint8Array): Request | undefined {
  try {
    return decodeRequest(data);
  } catch (error) {
    if (error instanceof WireError) return undefined;
    throw error;
  }
}
