/** The headers that identify a member, and the version and cluster checks on them (etcd-behaviour §9.1). */
import type { IncomingHttpHeaders, IncomingMessage, OutgoingHttpHeaders } from 'node:http';
import { PEER_CONDITIONS, type Leadership, type MemberProgress } from '#server/peers/peer-transport.ts';

/** The oldest cluster this protocol works in. */
export const MIN_CLUSTER_VERSION = '3.0.0';
/** The version assumed if the header is missing. */
const UNSTATED_VERSION = '2.0.0';

/** Error texts that etcd members match on. */
export const INCOMPATIBLE_VERSION = 'incompatible version';
export const CLUSTER_ID_MISMATCH = 'cluster ID mismatch';

/** Sent with the response to GET /members: the last log term and the applied index. etcd members do not send it. */
const PROGRESS_HEADER = 'x-quorate-progress';
const CONDITIONS_HEADER = 'x-quorate-conditions';
/** The last log index. It has its own header, because peers accept no further field in PROGRESS_HEADER. */
const LAST_INDEX_HEADER = 'x-quorate-last-index';
/** The term, its leader in hexadecimal, and the last index in memory. */
const LEADERSHIP_HEADER = 'x-quorate-leadership';
/** Sent with lease renewals: the term whose leader the sender confirms itself. */
const CONFIRMING_TERM_HEADER = 'x-quorate-confirming-term';

/**
 * Whether the sender presented a trusted peer certificate. LMDB does not validate its file, so database images are
 * accepted only from such senders.
 */
export function isMember({ socket }: IncomingMessage): boolean {
  return 'authorized' in socket && socket.authorized === true;
}

/** This member's identity in the peer protocol. */
export interface PeerIdentity {
  readonly id: bigint;
  readonly clusterId: bigint;
  /** The etcd release whose protocol this server speaks, such as 3.7.4. */
  readonly serverVersion: string;
  /** This member's peer URLs, so that a member that does not know it yet can respond. */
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

/** The reason to refuse a peer's request; undefined if its version and cluster ID are acceptable. */
export function refusal(self: PeerIdentity, headers: IncomingHttpHeaders): string | undefined {
  const theirs = versionOf(headers['x-server-version']);
  const theirMinimum = versionOf(headers['x-min-cluster-version']);
  const own = versionOf(self.serverVersion);
  const compatible = theirs >= versionOf(MIN_CLUSTER_VERSION) && own >= theirMinimum;
  if (!compatible) return INCOMPATIBLE_VERSION;
  if (headers['x-etcd-cluster-id'] !== hexId(self.clusterId)) return CLUSTER_ID_MISMATCH;
  return undefined;
}

export function progressHeaders({
  logTerm,
  appliedIndex,
  lastIndex,
  conditions = [],
  leadership,
}: MemberProgress): Record<string, string> {
  return {
    [PROGRESS_HEADER]: `${logTerm}/${appliedIndex}`,
    [LAST_INDEX_HEADER]: `${lastIndex ?? ''}`,
    ...(conditions.length > 0 && { [CONDITIONS_HEADER]: conditions.join() }),
    ...(leadership && {
      [LEADERSHIP_HEADER]: `${leadership.term}/${hexId(leadership.leader)}/${leadership.appendedIndex}`,
    }),
  };
}

export function parseProgress(headers: IncomingHttpHeaders): MemberProgress | undefined {
  const progress = headerText(headers[PROGRESS_HEADER]) ?? '';
  const [, logTerm, appliedIndex] = /^(\d{1,15})\/(\d{1,15})$/.exec(progress) ?? [];
  if (logTerm === undefined) return undefined;
  const lastIndex = headerText(headers[LAST_INDEX_HEADER]) ?? '';
  const reported = headerText(headers[CONDITIONS_HEADER])?.split(',');
  return {
    conditions: reported && PEER_CONDITIONS.filter((condition) => reported.includes(condition)),
    logTerm: Number(logTerm),
    appliedIndex: Number(appliedIndex),
    lastIndex: /^\d{1,15}$/.test(lastIndex) ? Number(lastIndex) : undefined,
    leadership: parseLeadership(headerText(headers[LEADERSHIP_HEADER]) ?? ''),
  };
}

function parseLeadership(text: string): Leadership | undefined {
  const [, term, leader, appendedIndex] = /^(\d{1,15})\/([\da-f]{1,16})\/(\d{1,15})$/.exec(text) ?? [];
  if (leader === undefined) return undefined;
  return { term: Number(term), leader: BigInt(`0x${leader}`), appendedIndex: Number(appendedIndex) };
}

export function confirmingHeaders(term: number | undefined): OutgoingHttpHeaders {
  return term === undefined ? {} : { [CONFIRMING_TERM_HEADER]: `${term}` };
}

/** undefined if the header is missing or malformed. */
export function parseConfirmingTerm(headers: IncomingHttpHeaders): number | undefined {
  const text = headerText(headers[CONFIRMING_TERM_HEADER]) ?? '';
  return /^\d{1,15}$/.test(text) ? Number(text) : undefined;
}

export function headerText(value: string | string[] | undefined): string | undefined {
  return Array.isArray(value) ? value[0] : value;
}

/** The major and minor version as one number. NaN for an invalid version, so that every comparison fails. */
function versionOf(header: string | string[] | undefined): number {
  const [, major, minor] = /^(\d{1,4})\.(\d{1,4})\.\d+/.exec(headerText(header) || UNSTATED_VERSION) ?? [];
  return Number(major) * 10_000 + Number(minor);
}
