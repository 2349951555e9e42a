/** Derives a round's cluster and faults from its seed. */
import { SeededRandom } from '#core/base/random.ts';
import type { ServerKind } from '../support/server-process.ts';

export interface Shape {
  readonly kinds: readonly ServerKind[];
  /** How the cluster protects its keys. `certificates` means mutual TLS on the client and peer ports. */
  readonly access: 'open' | 'login' | 'certificates';
}

const allQuorate = ({ kinds }: Shape): boolean => !kinds.includes('etcd');
const hasPeers = ({ kinds }: Shape): boolean => kinds.length > 1;
const hasTls = ({ access }: Shape): boolean => access === 'certificates';

/** Which clusters each fault applies to, in the order of injection: those that restart a member come first. */
const APPLIES = {
  'other-backup-key': (shape) => allQuorate(shape) && hasPeers(shape),
  'other-destination': (shape) => allQuorate(shape) && hasPeers(shape),
  'plaintext-peer-port': hasTls,
  'plaintext-client-port': hasTls,
  split: hasPeers,
  'cut-followers': ({ kinds }) => kinds.length === 3,
  'certificate-without-key': hasTls,
  'ca-file-emptied': hasTls,
  'peer-certificate-of-other-ca': (shape) => hasTls(shape) && hasPeers(shape),
  'backup-key-removed': allQuorate,
  'slow-disks': allQuorate,
  'backup-emptied': allQuorate,
  'snapshot-removed': allQuorate,
  'wal-deleted': allQuorate,
  'member-down': hasPeers,
  'member-hangs': hasPeers,
} satisfies Record<string, (shape: Shape) => boolean>;

export type FaultName = keyof typeof APPLIES;
export const FAULT_NAMES = Object.keys(APPLIES) as readonly FaultName[];

export interface Plan extends Shape {
  readonly seed: number;
  /** The index of the member that each fault affects. Member 0 leads when the faults begin. */
  readonly faults: ReadonlyMap<FaultName, number>;
  /** Which trial runs if restarts and the fault-tolerance trial exclude each other. */
  readonly prefersRestarts: boolean;
}

export interface Direction {
  /** Replaces the random faults. Empty for a healthy cluster. */
  readonly faults?: readonly FaultName[] | undefined;
  readonly servers?: ServerKind | 'mixed' | undefined;
  /** Faults that this machine cannot inject. */
  readonly excluded?: readonly FaultName[];
}

const SHAPE_ATTEMPTS = 1000;

export function planRound(seed: number, { faults, servers, excluded = [] }: Direction = {}): Plan {
  const random = new SeededRandom(seed);
  const pick = <T>(items: readonly T[]): T => items[random.below(items.length)] as T;
  for (let attempt = 0; attempt < SHAPE_ATTEMPTS; attempt++) {
    const family = servers ?? pick(['quorate', 'quorate', 'quorate', 'etcd', 'etcd', 'mixed'] as const);
    const size = family === 'mixed' ? 3 : pick([1, 1, 3, 3, 3, 3, 3, 3, 3, 3, 3, 5]);
    // A mixed cluster has a backup only while a quorate member leads.
    const kindAt = (at: number): ServerKind => (family !== 'mixed' ? family : at === size - 1 ? 'etcd' : 'quorate');
    const shape: Shape = {
      kinds: Array.from({ length: size }, (_, at) => kindAt(at)),
      access: pick(['open', 'login', 'certificates', 'certificates']),
    };
    const possible = FAULT_NAMES.filter((name) => APPLIES[name](shape) && !excluded.includes(name));
    const count = possible.length === 0 ? 0 : pick([0, 1, 1, 2, 3]);
    const chosen = faults ?? Array.from({ length: count }, () => pick(possible));
    if (!chosen.every((name) => possible.includes(name))) continue;
    const targetOf = (name: FaultName): number =>
      ['split', 'other-backup-key', 'other-destination'].includes(name)
        ? 1 + random.below(size - 1)
        : random.below(size);
    const targets = FAULT_NAMES.filter((name) => chosen.includes(name)).map((name) => [name, targetOf(name)] as const);
    return { ...shape, seed, faults: new Map(targets), prefersRestarts: random.below(2) === 0 };
  }
  throw new Error(`no cluster on this machine can have the faults ${faults?.join(', ')}`);
}

export function planText({ seed, kinds, access, faults }: Plan): string {
  const servers = new Set(kinds).size > 1 ? kinds.join('+') : `${kinds.length} ${kinds[0]}`;
  const faultText = Array.from(faults, ([name, at]) => `${name}(m${at + 1})`).join(' ') || 'healthy';
  return `seed ${seed}: ${servers}, ${access}, ${faultText}`;
}
