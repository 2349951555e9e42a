/** The headers by which members know each other, and whether they may talk (etcd-behaviour §9.1). */
import type { IncomingHttpHeaders, IncomingMessage, OutgoingHttpHeaders } from 'node:http';
import type { MemberProgress } from '../server/peers/peer-transport.ts';

/** The oldest cluster this protocol works in. */
export const MIN_CLUSTER_VERSION = '3.0.0';
/** What a member is that does not say. */
const UNSTATED_VERSION = '2.0.0';

/** Answers that both sides know by their text. */
export const INCOMPATIBLE_VERSION = 'incompatible version';
export const CLUSTER_ID_MISMATCH = 'cluster ID mismatch';

/** With the answer to GET /members: how far who answers has come. etcd's members do not send it. */
const PROGRESS_HEADER = 'x-quorate-progress';
/** Likewise: the index of the last entry in its log. Members of earlier releases take nothing more in the other header. */
const LAST_INDEX_HEADER = 'x-quorate-last-index';

/**
 * Whether the sender has shown a certificate that makes it a member. LMDB trusts what is in its file, so that an image of a database is taken
 * from nobody else.
 */
export function isMember({ socket }: IncomingMessage): boolean {
  return 'authorized' in socket && socket.authorized === true;
}

/** Who this member is. */
export interface PeerIdentity {
  readonly id: bigint;
  readonly clusterId: bigint;
  /** This server's, like 3.7.4: the release of etcd whose protocol it speaks. */
  readonly serverVersion: string;
  /** This member's own URLs: a peer that does not know it yet can answer there. */
  urls: readonly string[];
}

/** Ids in paths and headers: lower-case hex without padding. */
export function hexId(id: bigint): string {
  return id.toString(16);
}

/** undefined if it is not the hex of an unsigned 64-bit number. */
export function parseHexId(text: string): bigint | undefined {
  return /^[0-9a-fA-F]{1,16}$/.test(text) ? BigInt(`0x${text}`) : undefined;
}

/** For every request to a peer. */
export function requestHeaders(self: PeerIdentity): OutgoingHttpHeaders {
  return {
    'X-Server-From': hexId(self.id),
    'X-Server-Version': self.serverVersion,
    'X-Min-Cluster-Version': MIN_CLUSTER_VERSION,
    'X-Etcd-Cluster-ID': hexId(self.clusterId),
    'X-PeerURLs': self.urls.join(','),
  };
}

/** Why a request from another member cannot be answered; undefined if it can. */
export function refusal(self: PeerIdentity, headers: IncomingHttpHeaders): string | undefined {
  const theirs = versionOf(headers['x-server-version']);
  const theirMinimum = versionOf(headers['x-min-cluster-version']);
  const own = versionOf(self.serverVersion);
  const compatible = theirs >= versionOf(MIN_CLUSTER_VERSION) && own >= theirMinimum;
  if (!compatible) return INCOMPATIBLE_VERSION;
  if (headers['x-etcd-cluster-id'] !== hexId(self.clusterId)) return CLUSTER_ID_MISMATCH;
  return undefined;
}

export function progressHeaders({ logTerm, appliedIndex, lastIndex }: MemberProgress): Record<string, string> {
  return { [PROGRESS_HEADER]: `${logTerm}/${appliedIndex}`, [LAST_INDEX_HEADER]: `${lastIndex ?? ''}` };
}

export function parseProgress(headers: IncomingHttpHeaders): MemberProgress | undefined {
  const progress = headerText(headers[PROGRESS_HEADER]) ?? '';
  const [, logTerm, appliedIndex] = /^(\d{1,15})\/(\d{1,15})$/.exec(progress) ?? [];
  if (logTerm === undefined) return undefined;
  const lastIndex = headerText(headers[LAST_INDEX_HEADER]) ?? '';
  return {
    logTerm: Number(logTerm),
    appliedIndex: Number(appliedIndex),
    lastIndex: /^\d{1,15}$/.test(lastIndex) ? Number(lastIndex) : undefined,
  };
}

export function headerText(value: string | string[] | undefined): string | undefined {
  return Array.isArray(value) ? value[0] : value;
}

/** Major and minor version as one number; NaN, which compares with nothing, for what is no version. */
function versionOf(header: string | string[] | undefined): number {
  const [, major, minor] = /^(\d{1,4})\.(\d{1,4})\.\d+/.exec(headerText(header) || UNSTATED_VERSION) ?? [];
  return Number(major) * 10_000 + Number(minor);
}
