import type { Environment, Fault } from './fault.ts';
import { brokenPair, cuts, delay, isolate, loss, muteToClients, oneWay, partition, slow } from './link-faults.ts';
import {
  clockStep,
  diskFull,
  handOver,
  kill,
  killAll,
  killMinority,
  leaderChurn,
  pause,
  rollingRestart,
} from './process-faults.ts';
import { readdMember, replaceMember } from './replace-member.ts';

export const FAULTS: readonly Fault[] = [
  kill,
  killMinority,
  killAll,
  pause,
  leaderChurn,
  handOver,
  rollingRestart,
  replaceMember,
  readdMember,
  diskFull,
  clockStep,
  isolate,
  partition,
  oneWay,
  brokenPair,
  delay,
  loss,
  slow,
  cuts,
  muteToClients,
];

export function faultNamed(name: string): Fault {
  const fault = FAULTS.find((each) => each.name === name);
  if (fault === undefined)
    throw new Error(`unknown fault "${name}"; choose from: ${FAULTS.map((each) => each.name).join(', ')}`);
  return fault;
}

/** The faults that this machine can inject, and why the others cannot. */
export function possibleFaults(
  environment: Environment,
  wanted = FAULTS,
): { possible: Fault[]; missing: Map<string, string> } {
  const missing = new Map<string, string>();
  const possible = wanted.filter((fault) => {
    const reason = fault.missing?.(environment);
    if (reason !== undefined) missing.set(fault.name, reason);
    return reason === undefined;
  });
  return { possible, missing };
}
