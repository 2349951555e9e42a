/**
 * The names and encodings of the markers in `member/`. Only DataDirectory reads and writes them.
 *
 * Earlier releases read the same files after a rollback, so no name or encoding may change. A new fact gets a new
 * marker, which they ignore. The table in docs/internals/formats.md, "Marker files", gives the order of each write and the
 * meaning of malformed content.
 */
import type { Superseded } from '#adapters/backup/lineage.ts';
import { parseLocalRecord, type LocalRecord } from '#adapters/backup/local-record.ts';
import { originText, parseOrigin, type Origin } from '#adapters/backup/origin.ts';
import type { RejoiningOptions } from '#core/raft/types.ts';
import { decodeAgreement, encodeAgreement, type AgreementRecord } from '#server/integrity/baselines.ts';
import { PEERS_CODEC, type KnownCluster } from '../repair/known-peers.ts';
import { REPAIRS_CODEC, type Stored as StoredRepairs } from '../repair/repair-record.ts';
import type { MarkerCodec } from './marker.ts';

export type RejoiningMark = Omit<RejoiningOptions, 'onCertain'>;
export type Compared = 'whole' | 'lacking';

/** An operator chose this data over whatever the backup holds. The next listing replaces this with names. */
export const ALL = 'all';

export interface MarkerValues {
  /** The member has or may have lost its log, and has not caught up (docs/internals/raft.md, "Members without data"). */
  readonly rejoining: RejoiningMark;
  /** The result of compared-data.ts. */
  readonly compared: Compared;
  /** What is known about the equality of this member's data and its peers'. */
  readonly agreement: AgreementRecord;
  /** Describes a conflict with another member's history. The member refuses to start. */
  readonly diverged: string;
  /** An operator has chosen this history. */
  readonly authoritative: true;
  /** The runs since the last clean stop or complete verification. It is the file's length. */
  readonly running: number;
  readonly repairs: StoredRepairs;
  readonly peers: KnownCluster;
  /** The last start had --force-new-cluster. */
  readonly forced: true;
  /** --restore-from created the data. The first start keeps a copy of the restored files in `importCopy`. */
  readonly automaticRestore: { readonly importCopy: string | undefined };
  /** The generations of the backup that this data replaces. */
  readonly superseded: Superseded | typeof ALL;
  /** What this data was restored from. */
  readonly origin: Origin;
  /** The members that `recover` has given up, in the form of core/membership/given-up.ts. */
  readonly givenUp: readonly bigint[];
  /** This data's history in the backup. */
  readonly backupHistory: LocalRecord;
}

export type MarkerName = keyof MarkerValues;
export type Markers = { readonly [Name in MarkerName]?: MarkerValues[Name] | undefined };

type MarkerTable = { readonly [Name in MarkerName]: MarkerCodec<MarkerValues[Name]> & { readonly file: string } };

export const MARKERS: MarkerTable = {
  rejoining: { file: 'rejoining', encode: encodeRejoining, decode: decodeRejoining },
  compared: { file: 'compared', encode: (result) => result, decode: (text) => (text === 'lacking' ? text : 'whole') },
  agreement: { file: 'agreement', encode: encodeAgreement, decode: decodeAgreement },
  diverged: { file: 'diverged', encode: (conflict) => `${conflict}\n`, decode: (text) => text.trim() },
  authoritative: { file: 'authoritative', encode: () => '', decode: () => true },
  running: { file: 'running', encode: (runs) => '\0'.repeat(runs), decode: (text) => text.length },
  repairs: { file: 'repairs', ...REPAIRS_CODEC },
  peers: { file: 'peers', ...PEERS_CODEC },
  forced: {
    file: 'forced-new-cluster',
    encode: () => '--force-new-cluster was carried out. Start once without it, to use it again.\n',
    decode: () => true,
  },
  automaticRestore: { file: 'automatic-restore', encode: jsonLine, decode: decodeAutomaticRestore },
  superseded: {
    file: 'supersedes-backup',
    encode: (generations) => jsonLine({ generations }),
    decode: decodeSuperseded,
  },
  origin: { file: 'origin', encode: (origin) => `${originText(origin)}\n`, decode: (text) => parseOrigin(text.trim()) },
  givenUp: {
    file: 'given-up',
    encode: (ids) => ids.map((id) => `${id.toString(16)}\n`).join(''),
    decode: (text) => Array.from(text.matchAll(/^[0-9a-f]{1,16}$/gm), ([id]) => BigInt(`0x${id}`)),
  },
  backupHistory: {
    file: 'backup-history',
    encode: (history) => jsonLine({ history }),
    decode: (text) => parseLocalRecord(jsonField(text, 'history')),
  },
};

const ROLLED_BACK = /^rolled back in term (\d+)(?:, from entry (\d+) of term (\d+))?$/;
const VOTE_FLOOR = /^new voter, from entry (\d+) of term (\d+)$/;

/** Every certain loss is written as a rollback. */
function encodeRejoining({ isCertain, rollbackTerm = 0, discardedEnd, voteFloor }: RejoiningMark): string {
  const end = isCertain ? discardedEnd : voteFloor;
  const from = end === undefined ? '' : `, from entry ${end.index} of term ${end.term}`;
  return isCertain ? `rolled back in term ${rollbackTerm}${from}` : `new voter${from}`;
}

/** Unknown text means a certain loss. Earlier releases stored a role or a voter count, which may be outdated. */
function decodeRejoining(text: string): RejoiningMark {
  const [, floorIndex, floorTerm] = VOTE_FLOOR.exec(text) ?? [];
  if (floorIndex !== undefined)
    return { isCertain: false, voteFloor: { index: Number(floorIndex), term: Number(floorTerm) } };
  const [, term = '0', endIndex, endTerm] = ROLLED_BACK.exec(text) ?? [];
  const discardedEnd = endIndex === undefined ? undefined : { index: Number(endIndex), term: Number(endTerm) };
  return { isCertain: !text.startsWith('new '), rollbackTerm: term === '0' ? undefined : Number(term), discardedEnd };
}

function decodeAutomaticRestore(text: string): MarkerValues['automaticRestore'] {
  const name = jsonField(text, 'importCopy');
  // The first start deletes this directory, so no other name is accepted.
  return { importCopy: typeof name === 'string' && /^(member\/)?etcd-original(-\d+)?$/.test(name) ? name : undefined };
}

/** A malformed record supersedes nothing, which can only cause a refusal. */
function decodeSuperseded(text: string): MarkerValues['superseded'] {
  const generations = jsonField(text, 'generations');
  if (generations === ALL) return ALL;
  const entries = typeof generations === 'object' && generations !== null ? Object.entries(generations) : [];
  return Object.fromEntries(entries.filter((entry): entry is [string, number] => typeof entry[1] === 'number'));
}

function jsonLine(value: object): string {
  return `${JSON.stringify(value)}\n`;
}

function jsonField(text: string, field: string): unknown {
  try {
    return (JSON.parse(text) as Record<string, unknown>)[field];
  } catch {
    return undefined;
  }
}
