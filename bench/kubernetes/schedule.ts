/** Which object is written when. A schedule is deterministic and does not depend on the server's responses. */
import { seededRandom, shuffled } from '../load/workload.ts';
import type { Resource, Resources } from './resources.ts';
import type { Profile } from './settings.ts';

const LEASE_INTERVAL_SECONDS = 10;
const NODE_INTERVAL_SECONDS = 300;
const UPDATES_PER_POD = 4;
/** Between the writes of a new pod. */
const POD_STEP_MS = 500;
/** The golden ratio's fraction: its multiples spread evenly over [0, 1). */
const STAGGER = 0.618_034;

/** The stores of a cluster that keeps its Leases and its Events apart from the rest. */
export const SHARES = ['leases', 'events', 'rest'] as const;
export type Share = (typeof SHARES)[number];

/** Writes of one kind at a fixed rate. */
export interface Series {
  readonly resource: Resource;
  readonly perSecond: number;
  readonly delayMs?: number;
  readonly isDelete?: boolean;
  /** The object that the nth write of the series goes to. */
  readonly object: (n: number) => number;
}

export interface Write {
  readonly resource: Resource;
  readonly object: number;
  readonly isDelete: boolean;
}

/** Merges series in the order of time. Times count from the start of the schedule. */
export class Schedule {
  readonly resources: readonly Resource[];
  /** The total rate of all series. */
  readonly perSecond: number;
  readonly #cursors: { readonly series: Series; readonly firstMs: number; taken: number; dueMs: number }[];

  constructor(series: readonly Series[]) {
    this.resources = [...new Set(series.map(({ resource }) => resource))];
    this.perSecond = series.reduce((sum, { perSecond }) => sum + perSecond, 0);
    this.#cursors = series.map((one, i) => {
      // Series with the same rate would otherwise write in bursts, which favours group commit.
      const firstMs = (one.delayMs ?? 0) + (((i * STAGGER) % 1) * 1000) / one.perSecond;
      return { series: one, firstMs, taken: 0, dueMs: firstMs };
    });
  }

  /** Emits the writes that are due before `untilMs` and were not emitted yet. */
  advance(untilMs: number, emit: (write: Write, dueMs: number) => void): void {
    for (;;) {
      const next = this.#cursors.reduce((a, b) => (b.dueMs < a.dueMs ? b : a));
      if (next.dueMs >= untilMs) return;
      const { resource, object, isDelete = false, perSecond } = next.series;
      emit({ resource, object: object(next.taken++), isDelete }, next.dueMs);
      next.dueMs = next.firstMs + (next.taken * 1000) / perSecond;
    }
  }
}

/** The series of one store. Without their pods, events need no delay. */
export function shareOf(series: readonly Series[], { leases, events }: Resources, share: Share): Series[] {
  const storeOf = ({ resource }: Series): Share =>
    resource === leases ? 'leases' : resource === events ? 'events' : 'rest';
  return series
    .filter((one) => storeOf(one) === share)
    .map((one) => (share === 'events' ? { ...one, delayMs: 0 } : one));
}

/**
 * Every node renews its lease and updates its status. The nth replacement deletes a random old pod and creates pod `pods + n`,
 * which then gets four updates and four events.
 */
export function kubernetesSeries(profile: Profile, { pods, nodes, leases, events }: Resources): Series[] {
  const perSecond = profile.podsReplacedPerSecond;
  const victims = shuffled(profile.pods, seededRandom(1));
  const newPod = (n: number): number => profile.pods + n;
  const node = (n: number): number => n % profile.nodes;
  const steps = Array.from({ length: UPDATES_PER_POD }, (_, step): Series[] => [
    { resource: events, perSecond, delayMs: step * POD_STEP_MS, object: (n) => n * UPDATES_PER_POD + step },
    { resource: pods, perSecond, delayMs: (step + 1) * POD_STEP_MS, object: newPod },
  ]);
  return [
    { resource: leases, perSecond: profile.nodes / LEASE_INTERVAL_SECONDS, object: node },
    { resource: nodes, perSecond: profile.nodes / NODE_INTERVAL_SECONDS, object: (n) => n % nodes.preloaded },
    // Once all preloaded pods are gone, the oldest pod is next.
    { resource: pods, perSecond, isDelete: true, object: (n) => victims[n] ?? n },
    { resource: pods, perSecond, object: newPod },
    ...steps.flat(),
  ];
}
