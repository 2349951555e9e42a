/**
 * The format of object names. A listing alone reveals every restore point, without reading any object.
 *
 * - `g00000003-1f9c02ab-plain/snapshot-<index>-<term>-<revision>-<time>-<mark>`
 * - `g00000003-1f9c02ab-plain/log-<first index>-<last index>-<term>-<revision>-<time>-<mark>`
 */

/** Identifies a history by one request entry: no two clusters have the same request at the same index. */
export interface Mark {
  readonly index: number;
  /** 16 hexadecimal digits, from the entry's bytes. */
  readonly hash: string;
}

/** The cluster's state after applying every entry up to and including `index`. */
export interface RestorePoint {
  readonly index: number;
  readonly term: number;
  readonly revision: number;
  /** The writer's wall clock. It may be lower than that of an earlier restore point: see timeline.ts. */
  readonly timeMs: number;
  /** The mark of the newest request entry, if one is known. */
  readonly mark: Mark | undefined;
}

/**
 * A generation is one cluster history with continuous revisions. A restore, a new bootstrap or a change of the
 * encryption key begins a new generation.
 */
export interface GenerationName {
  /** Later generations have higher numbers. */
  readonly number: number;
  /** 8 hexadecimal digits: 4 from the cluster ID, then 4 random ones. Earlier releases chose all 8 at random. */
  readonly tag: string;
  /** The ID of the encryption key, or `plain`. */
  readonly key: string;
}

export type ObjectName =
  | { readonly kind: 'snapshot'; readonly generation: GenerationName; readonly end: RestorePoint }
  | { readonly kind: 'log'; readonly generation: GenerationName; readonly first: number; readonly end: RestorePoint };

const INDEX_DIGITS = 16;
const NUMBER_DIGITS = 8;
const CLUSTER_DIGITS = 4;
const GENERATION = /^g(\d{8,15})-([0-9a-f]{8})-(plain|[0-9a-f]{16})$/;
const OBJECT = /^(snapshot|log)-((?:\d{16}-){1,2})(\d+)-(\d+)-(\d+)-(?:none|(\d+)\.([0-9a-f]{16}))$/;

export function generationText({ number, tag, key }: GenerationName): string {
  return `g${String(number).padStart(NUMBER_DIGITS, '0')}-${tag}-${key}`;
}

/** The tag of a new generation. `random` has 4 hexadecimal digits, which distinguish generations with the same number. */
export function generationTag(clusterId: bigint, random: string): string {
  return clusterId.toString(16).padStart(CLUSTER_DIGITS, '0').slice(-CLUSTER_DIGITS) + random;
}

export function clusterTagOf({ tag }: GenerationName): string {
  return tag.slice(0, CLUSTER_DIGITS);
}

/** Also true for 1 in 65,536 pairs of unrelated generations. */
export function haveSameCluster(a: GenerationName, b: GenerationName): boolean {
  return a.tag.startsWith(clusterTagOf(b));
}

export function objectText(name: ObjectName): string {
  const { end } = name;
  const indexes = name.kind === 'log' ? [name.first, end.index] : [end.index];
  const mark = end.mark === undefined ? 'none' : `${end.mark.index}.${end.mark.hash}`;
  const parts = [name.kind, ...indexes.map(indexText), end.term, end.revision, end.timeMs, mark];
  return `${generationText(name.generation)}/${parts.join('-')}`;
}

/** Returns undefined for a name that is neither a snapshot nor a log object. */
export function parseObjectName(text: string): ObjectName | undefined {
  const [first = '', second = '', ...more] = text.split('/');
  const generation = parseGeneration(first);
  const found = OBJECT.exec(second);
  if (generation === undefined || found === null || more.length > 0) return undefined;
  const [, kind, indexes = '', ...rest] = found;
  const numbers = [...indexes.split('-').slice(0, -1), ...rest.slice(0, 3), rest[3] ?? '0'].map(Number);
  if (!numbers.every(Number.isSafeInteger)) return undefined;
  const [markIndex = 0, timeMs = 0, revision = 0, term = 0, index = 0, from] = numbers.reverse();
  const mark = rest[4] === undefined ? undefined : { index: markIndex, hash: rest[4] };
  const end = { index, term, revision, timeMs, mark };
  if (kind === 'snapshot') return from === undefined ? { kind, generation, end } : undefined;
  return from === undefined || from > index || from === 0 ? undefined : { kind: 'log', generation, first: from, end };
}

export function parseGeneration(text: string): GenerationName | undefined {
  const [, number, tag = '', key = ''] = GENERATION.exec(text) ?? [];
  return number === undefined ? undefined : { number: Number(number), tag, key };
}

export function indexText(index: number): string {
  return String(index).padStart(INDEX_DIGITS, '0');
}
