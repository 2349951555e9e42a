/** Derives a round's cluster, loads and conditions from its seed. */
import { faultyDisksUnavailable } from '../../support/faulty-disk.ts';
import { pick } from '../../support/pick.ts';
import type { Round } from '../campaign.ts';
import { CROWDS } from './loads.ts';
import { HUGE_WRITES } from './huge-writes.ts';
import { PROGRAMS } from './programs.ts';

export const LOADS = { ...CROWDS, ...PROGRAMS, ...HUGE_WRITES };
const FAULTS = ['backup', 'slow-disk', 'paused-follower'] as const;
const RESIZES = ['raised-limit', 'lowered-limit'] as const;
const SURROUNDINGS = ['proxy', 'distance', 'compactions'] as const;
const CONDITIONS = ['tls', ...SURROUNDINGS, ...FAULTS, ...RESIZES, 'stalled-clients', 'frozen-clients'] as const;

export type LoadName = keyof typeof LOADS;
export type Condition = (typeof CONDITIONS)[number];

const LARGEST_MIB = 16_384;
/** These loads watch from an old revision, which a compaction removes, or restart the members. */
const NEED_HISTORY: readonly string[] = ['cleanup', 'resumed-watch', ...Object.keys(HUGE_WRITES)];
/** Pairs that provoke a safeguard without a shortage. Chance alone would leave them out of many campaigns. */
const PAIRS: readonly { names: [LoadName, Condition]; limitsMib: number[] }[] = [
  { names: ['write-burst', 'proxy'], limitsMib: [2048, LARGEST_MIB] },
  { names: ['slow-lists', 'compactions'], limitsMib: [512, 2048, LARGEST_MIB] },
  { names: ['stopped-watchers', 'distance'], limitsMib: [256, 512] },
];

/** Each is random by default. */
export interface Direction {
  readonly memoryMib?: number | undefined;
  readonly members?: number | undefined;
  /** Names of loads and conditions. */
  readonly only?: readonly string[] | undefined;
}

export interface Plan {
  /** For the choices within a trial, so that a control gets the same ones. */
  readonly seed: number;
  readonly memoryMib: number;
  /** The limit with which the members start. */
  readonly initialMib: number;
  readonly members: number;
  readonly loads: readonly LoadName[];
  readonly conditions: readonly Condition[];
}

/** Of ten rounds, three mix crowds and four run a program. The others run one crowd, huge writes and a burdened follower. */
function draw({ number, random }: Round): { names: string[]; limitsMib: number[]; sizes: number[] } {
  const some = (names: readonly Condition[], oneIn: number): string[] => names.filter(() => random.below(oneIn) === 0);
  const crowd = (): string => pick(random, Object.keys(CROWDS));
  if (number % 10 === 0)
    return {
      names: ['stalled-clients', ...some(['tls', 'frozen-clients'], 2)],
      limitsMib: [256, 256, 512],
      sizes: [3],
    };
  if (number % 10 === 9) {
    const { names, limitsMib } = PAIRS[Math.floor(number / 10) % PAIRS.length] as (typeof PAIRS)[number];
    return { names: [...names, ...some(['tls', ...SURROUNDINGS], 4)], limitsMib, sizes: [1] };
  }
  if (number % 10 === 7) {
    const writes = Object.keys(HUGE_WRITES);
    const names = [
      writes[Math.floor(number / 10) % writes.length] as string,
      ...some(['tls', 'backup', 'distance'], 3),
    ];
    return { names, limitsMib: [256, 256, 256, 512, 4096], sizes: [1, 3, 3] };
  }
  const common = [...some([pick(random, RESIZES)], 4), ...some(SURROUNDINGS, 3)];
  if (number % 2 === 1) {
    const names = [...Array.from({ length: 2 + random.below(4) }, crowd), ...some(['tls', ...FAULTS], 3), ...common];
    return { names, limitsMib: [256, 256, 512, 512, 2048, LARGEST_MIB], sizes: [1, 3] };
  }
  const conditions = [...some(['tls'], 2), ...common];
  if (number % 10 === 8)
    return { names: [crowd(), ...conditions], limitsMib: [1024, 2048, LARGEST_MIB], sizes: [1, 1, 3] };
  // The programs take turns, so that thirty rounds have them all.
  const programs = Object.keys(PROGRAMS);
  const turn = 3 * Math.floor(number / 10) + (number % 10) / 2 - 1;
  const names = [programs[turn % programs.length] as string, ...conditions];
  return { names, limitsMib: [256, 512, 512, 1024, 2048, LARGEST_MIB], sizes: [1, 1, 3] };
}

export function planOf(round: Round, direction: Direction): Plan {
  const { random } = round;
  const loads = Object.keys(LOADS) as LoadName[];
  const known: readonly string[] = [...loads, ...CONDITIONS];
  const unknown = direction.only?.find((name) => !known.includes(name));
  if (unknown !== undefined) throw new Error(`unknown load "${unknown}"; choose from: ${known.join(', ')}`);
  const { names, limitsMib, sizes } = draw(round);
  const chosen = new Set(direction.only ?? names);
  if (chosen.has('frozen-clients')) chosen.add('stalled-clients');
  if (NEED_HISTORY.some((name) => chosen.has(name))) chosen.delete('compactions');
  if (faultyDisksUnavailable() !== undefined) chosen.delete('slow-disk');
  // A member that started with ample memory keeps its storage thread, which a member of 256 MiB does not start.
  const leastMib = RESIZES.some((name) => chosen.has(name)) ? 320 : 0;
  const memoryMib = direction.memoryMib ?? Math.max(leastMib, pick(random, limitsMib));
  // Few machines can back the largest limit three times.
  const size = memoryMib >= LARGEST_MIB ? 1 : pick(random, sizes);
  const members = chosen.has('stalled-clients') ? 3 : (direction.members ?? size);
  if (members < 3 || chosen.has('stalled-clients')) chosen.delete('paused-follower');
  return {
    seed: random.uint32(),
    memoryMib,
    initialMib: chosen.has('raised-limit')
      ? 256
      : chosen.has('lowered-limit')
        ? Math.max(4096, 2 * memoryMib)
        : memoryMib,
    members,
    loads: loads.filter((name) => chosen.has(name)),
    conditions: CONDITIONS.filter((name) => chosen.has(name)),
  };
}
