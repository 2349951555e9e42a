/** The calls that ordinary clients make beside the load, and whose time a round judges. */
import type { ClusterMember } from '../../support/test-cluster.ts';
import { getOf, listOf, PUT, putOf, RANGE } from './calls.ts';
import { startClients } from './client-process.ts';

interface Call {
  readonly path: string;
  readonly request: Uint8Array;
}

export interface Probe extends Call {
  /** Omits the member, because a control may elect another leader. */
  readonly name: string;
  readonly member: string;
  readonly url: string;
  /** Whether it takes the load's route. */
  readonly isRouted: boolean;
  /** A member must serve a small call under any load. */
  readonly isSmall: boolean;
  readonly pauseMs: number;
}

export interface ProbeInput {
  readonly probes: readonly Probe[];
  /** Establishes a connection. */
  readonly greeting: Call;
  readonly ca: string | undefined;
}

export interface ProbeReport extends Pick<Probe, 'name' | 'member' | 'isSmall' | 'isRouted'> {
  readonly ms: number;
  /** Undefined while the call is in progress. */
  readonly status: string | undefined;
}

export type ProbeMessage = 'connected' | ProbeReport;

const GET = { name: 'get', path: RANGE, request: getOf('probe'), isSmall: true, pauseMs: 200 };
const SMALL_PUT = { name: 'put', path: PUT, request: putOf('probe', 100), isSmall: true, pauseMs: 200 };
/** 450 kB. */
const LIST = { name: 'list', path: RANGE, request: listOf('pods/2'), isSmall: false, pauseMs: 500 };
/** 6 MB, which takes many round trips if the member throttles it. */
const LARGE_LIST = { name: 'large list', path: RANGE, request: listOf('pods/'), isSmall: false, pauseMs: 2000 };
/** More frequent ones would fill the log that etcd keeps in memory. */
const LARGE_PUT = { name: 'large put', path: PUT, request: putOf('probe/large', 1e6), isSmall: false, pauseMs: 2000 };

/** The large calls take the load's route. The others are local, and show what distant clients cost a nearby one. */
export function probesOf({ name: member, server }: ClusterMember, routedUrl: string): Probe[] {
  return [
    ...[GET, SMALL_PUT, LIST].map((call) => ({ ...call, member, url: server.clientUrl, isRouted: false })),
    ...[LARGE_LIST, LARGE_PUT].map((call) => ({ ...call, member, url: routedUrl, isRouted: true })),
  ];
}

export interface RunningProbes {
  /** Awaits the calls in progress. */
  readonly finish: () => Promise<unknown>;
  readonly close: () => void;
}

/** Resolves once all are connected, because the loads may then reach the limit on connections. */
export async function startProbes(
  probes: readonly Probe[],
  ca: string | undefined,
  onReport: (report: ProbeReport) => void,
): Promise<RunningProbes> {
  const input: ProbeInput = { probes, greeting: GET, ca };
  const connected = Promise.withResolvers<void>();
  const { ended, finish, close } = startClients(
    new URL('probe-process.ts', import.meta.url),
    input,
    (message: ProbeMessage) => (message === 'connected' ? connected.resolve() : onReport(message)),
  );
  await Promise.race([connected.promise, ended]);
  return {
    finish: () => {
      finish();
      return ended;
    },
    close,
  };
}
