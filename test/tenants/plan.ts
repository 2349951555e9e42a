/** What a seed decides about a round. */
import { SeededRandom } from '#core/base/random.ts';
import { pick } from '../support/pick.ts';

export const FLOODS = ['updates', 'creates', 'leases', 'enlargements', 'watches', 'rewrites', 'lists'] as const;
export type Flood = (typeof FLOODS)[number];
/** The flag that limits the tenants. 0.7.0 has only the second. */
export const SETTINGS = ['tenant-quota', 'prefix-quota'] as const;
export type Setting = (typeof SETTINGS)[number];

export const PARENT = '/tenants/';
const MIB = 1024 ** 2;

export interface Plan {
  readonly seed: number;
  readonly flood: Flood;
  readonly setting: Setting;
  readonly members: number;
  /** The names of the tenants. None is a part of another, so that a report can be searched for them. */
  readonly flooders: readonly string[];
  readonly bystanders: readonly string[];
  readonly storeBytes: number;
  readonly limit: { readonly unit: 'B' | 'keys'; readonly amount: number };
  readonly valueBytes: number;
  /** Requests in flight per flooder. */
  readonly concurrency: number;
}

/** Consecutive seeds take the floods in turn. */
export function planRound(seed: number, setting?: Setting): Plan {
  const random = new SeededRandom(seed);
  const flood = FLOODS[seed % FLOODS.length] as Flood;
  const names = (role: string, count: number): string[] =>
    Array.from({ length: count }, (_, at) => `${role}${at}-${random.below(1e6)}x`);
  const isByKeys = random.below(3) === 0;
  const drawn = pick(random, [...SETTINGS, 'tenant-quota'] as const);
  return {
    seed,
    flood,
    setting: setting ?? drawn,
    members: random.below(4) === 0 ? 3 : 1,
    flooders: names('flooder', flood === 'watches' ? 1 : 1 + random.below(2)),
    bystanders: names('bystander', 1 + random.below(3)),
    // Leases are small, so they need a small store.
    storeBytes: (flood === 'leases' ? 4 : 16 + random.below(17)) * MIB,
    limit: isByKeys ? { unit: 'keys', amount: 40 + random.below(20) } : { unit: 'B', amount: MIB + random.below(MIB) },
    valueBytes: 20_000 + random.below(60_000),
    concurrency: pick(random, [1, 4, 16, 32]),
  };
}

export function flagsOf({ setting, flooders, bystanders, storeBytes, limit }: Plan): string[] {
  const prefixes =
    setting === 'tenant-quota' ? [PARENT] : [...flooders, ...bystanders].map((name) => `${PARENT}${name}/`);
  const quotas = prefixes.map((prefix) => `--${setting}=${prefix}=${limit.amount}${limit.unit}`);
  return [...quotas, `--quota-backend-bytes=${storeBytes}`, '--bcrypt-cost=4'];
}

export function planText({ seed, flood, setting, members, flooders, limit, concurrency }: Plan): string {
  const load = `${flooders.length} × ${concurrency} ${flood}`;
  return `seed ${seed}: ${load}, --${setting} in ${limit.unit}, ${members} member${members === 1 ? '' : 's'}`;
}
