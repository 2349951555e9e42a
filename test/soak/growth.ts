/** Decides from a soak's samples what still grows in its second half. */

const MB = 1_000_000;

export interface Allowance {
  readonly unit: 'bytes' | 'count';
  readonly absolute: number;
  /** A share of the earlier level, which is added to `absolute`. */
  readonly share?: number;
}

/** The permitted rise from the third quarter of a run to the fourth. README.md lists the same figures. */
export const ALLOWANCES = {
  heap: { unit: 'bytes', absolute: 1.5 * MB },
  buffers: { unit: 'bytes', absolute: 8 * MB },
  memory: { unit: 'bytes', absolute: 12 * MB },
  descriptors: { unit: 'count', absolute: 4 },
  threads: { unit: 'count', absolute: 2 },
  files: { unit: 'count', absolute: 2 },
  database: { unit: 'bytes', absolute: 5 * MB },
  // One segment, which may be somewhat larger than 64 MB.
  wal: { unit: 'bytes', absolute: 70 * MB },
  'backup size': { unit: 'bytes', absolute: 0, share: 0.2 },
  'backup objects': { unit: 'count', absolute: 0, share: 0.2 },
} as const satisfies Record<string, Allowance>;

export type Measure = keyof typeof ALLOWANCES;
export type Readings = Partial<Record<Measure, number>>;

export interface Sample {
  /** The elapsed share of the run. */
  readonly progress: number;
  /** A member's name, or `cluster`. */
  readonly owner: string;
  readonly readings: Readings;
}

export interface Trend {
  readonly owner: string;
  readonly measure: Measure;
  /** The levels in the third and in the fourth quarter. */
  readonly before: number;
  readonly after: number;
  readonly allowed: number;
  readonly isGrowing: boolean;
}

const QUARTER_SAMPLES_MIN = 5;

/** Throws if a quarter has too few samples for a verdict. */
export function trendsOf(samples: readonly Sample[]): Trend[] {
  return [...Map.groupBy(samples, ({ owner }) => owner)].flatMap(([owner, own]) => {
    const measures = new Set(own.flatMap(({ readings }) => Object.keys(readings) as Measure[]));
    return [...measures].map((measure) => {
      const [before, after] = [levelOf(own, measure, 0.5, 0.75), levelOf(own, measure, 0.75, Infinity)];
      const { absolute, share = 0 }: Allowance = ALLOWANCES[measure];
      const allowed = absolute + share * before;
      return { owner, measure, before, after, allowed, isGrowing: after - before > allowed };
    });
  });
}

/** The lower quartile. A leak raises it, and a scrub or a snapshot that happens to be running does not. */
function levelOf(samples: readonly Sample[], measure: Measure, from: number, to: number): number {
  const values = samples
    .filter(({ progress }) => progress >= from && progress < to)
    .flatMap(({ readings }) => readings[measure] ?? [])
    .sort((a, b) => a - b);
  if (values.length < QUARTER_SAMPLES_MIN) {
    throw new Error(`a quarter of the run has only ${values.length} samples of ${measure}: run for longer`);
  }
  return values[Math.floor(values.length / 4)]!;
}

export function shown(measure: Measure, value: number): string {
  return ALLOWANCES[measure].unit === 'bytes' ? `${(value / MB).toFixed(1)} MB` : value.toFixed(0);
}
