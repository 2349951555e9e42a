/**
 * A command that is about to be proposed. The proposing member may apply `kind` and `request` directly. Every other
 * member, and this one after a restart, applies what it decodes from the log entry. Both forms must agree, so only this
 * file creates them, from the same bytes.
 */
import { Slab } from '../base/slab.ts';
import { sharedWriter } from '../base/wire.ts';
import {
  decodeInternalRaftRequest,
  encodeInternalRaftRequest,
  type InternalRaftRequestInit,
  type RequestHeader,
  writeInternalRaftRequest,
  writeRequestHeader,
} from '../gen/raft-internal.ts';
import {
  decodeCompactionRequest,
  decodeDeleteRangeRequest,
  decodeLeaseGrantRequest,
  decodeLeaseRevokeRequest,
  decodePutRequest,
  decodeTxnRequest,
  encodeDeleteRangeRequest,
  encodeTxnRequest,
} from '../gen/rpc.ts';
import { commandOf, type Command } from './command.ts';
import { deletionHasEmptyRangeEnd, txnHasEmptyRangeEnd } from './empty-range-end.ts';

/** Larger entries get their own buffer. */
const SMALL_BYTES_MAX = 4096;
/** The log drops entries in the order of their creation, so slabs are freed in order too. */
const ENTRIES = new Slab(16 * SMALL_BYTES_MAX, SMALL_BYTES_MAX);

/** Only functions of this file can make a value with this property. */
declare const fromBytes: unique symbol;

export type Kind = Command['kind'];

type Requests = { [C in Command as C['kind']]: C extends { readonly request: infer R } ? R : undefined };

export interface Proposal<K extends Kind = Kind> {
  readonly kind: K;
  readonly request: Requests[K];
  /** The entry without its header: a request as the client encoded it, or one that this member composed. */
  readonly entry: Uint8Array | InternalRaftRequestInit;
  readonly [fromBytes]: true;
}

/** Tags (field number << 3 | 2) of the entry fields that hold client-encoded requests, and of the header. */
const REQUEST_TAGS = { put: 34, deleteRange: 42, txn: 50, compaction: 58, leaseGrant: 66, leaseRevoke: 74 };
const HEADER_TAG = 802;

const DECODERS = {
  put: decodePutRequest,
  deleteRange: decodeDeleteRangeRequest,
  txn: decodeTxnRequest,
  compaction: decodeCompactionRequest,
  leaseGrant: decodeLeaseGrantRequest,
  leaseRevoke: decodeLeaseRevokeRequest,
};

/** Requests that the log holds as their client encoded them. */
export type ReceivedKind = keyof typeof DECODERS;

/**
 * An encoded request, which goes into the log as it is, unless it has an explicitly empty `range_end`. Throws WireError
 * if it is malformed.
 */
export function received<K extends ReceivedKind>(kind: K, bytes: Uint8Array): Proposal<K> {
  const request = DECODERS[kind](bytes);
  return { kind, request, entry: withoutEmptyRangeEnds(kind, bytes) } as unknown as Proposal<K>;
}

/** The encoders omit empty fields. */
function withoutEmptyRangeEnds(kind: ReceivedKind, bytes: Uint8Array): Uint8Array {
  if (kind === 'txn' && txnHasEmptyRangeEnd(bytes)) return encodeTxnRequest(decodeTxnRequest(bytes));
  if (kind === 'deleteRange' && deletionHasEmptyRangeEnd(bytes)) {
    return encodeDeleteRangeRequest(decodeDeleteRangeRequest(bytes));
  }
  return bytes;
}

/** A request that this member composes. `entry` has one field and no header. */
export function composed<K extends Kind = Kind>(entry: InternalRaftRequestInit): Proposal<K> {
  const command = commandOf(decodeInternalRaftRequest(encodeInternalRaftRequest(entry)));
  return { ...command, entry } as unknown as Proposal<K>;
}

/** Encodes the log entry. The proposer waits for it under the header's id, and it is applied as the header's user. */
export function encodeProposal({ kind, entry }: Proposal, header: RequestHeader): Uint8Array {
  const writer = sharedWriter();
  if (entry instanceof Uint8Array) {
    // Same output as writeInternalRaftRequest, without testing each of an entry's 33 optional fields.
    writer.bytes(REQUEST_TAGS[kind as ReceivedKind], entry);
    const mark = writer.begin(HEADER_TAG);
    writeRequestHeader(header, writer);
    writer.end(mark);
  } else {
    writeInternalRaftRequest({ ...entry, header }, writer);
  }
  return writer.length > SMALL_BYTES_MAX ? writer.finish() : ENTRIES.copyOf(writer.view());
}
