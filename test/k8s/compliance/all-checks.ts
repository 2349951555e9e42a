import { type Check, needsControllers } from './check.ts';
import { electionCheck, eventChecks, healthCheck } from './checks/events-and-leases.ts';
import { compactionCheck, listChecks, tokenCheck, watchChecks } from './checks/lists.ts';
import {
  accessChecks,
  configMapChecks,
  conflictChecks,
  finalizerChecks,
  namespaceChecks,
  secretChecks,
} from './checks/objects.ts';
import { customChecks, patchChecks } from './checks/patches.ts';
import {
  daemonSetChecks,
  deploymentChecks,
  jobChecks,
  namespaceDeletionCheck,
  ownerCheck,
  podChecks,
  serviceChecks,
} from './checks/workloads.ts';

const deletionCheck = needsControllers(namespaceDeletionCheck);

/** A check may use objects from earlier checks of its group. All checks need the namespace. */
export const GROUPS: readonly (readonly Check[])[] = [
  [healthCheck],
  namespaceChecks,
  configMapChecks,
  secretChecks,
  accessChecks,
  conflictChecks,
  finalizerChecks,
  listChecks,
  watchChecks,
  patchChecks,
  customChecks,
  serviceChecks,
  [...deploymentChecks, ownerCheck].map(needsControllers),
  daemonSetChecks.map(needsControllers),
  jobChecks.map(needsControllers),
  podChecks.map(needsControllers),
  eventChecks,
  [electionCheck],
  [tokenCheck, compactionCheck],
  [deletionCheck],
];

/** The compliance checks in execution order. The compaction check is prepared early and evaluated late. */
export const CHECKS: readonly Check[] = inOrder();

function inOrder(): Check[] {
  const ends = new Set([compactionCheck, deletionCheck]);
  const begins = new Set([healthCheck, ...namespaceChecks, tokenCheck]);
  const others = GROUPS.flat().filter((check) => !begins.has(check) && !ends.has(check));
  return [...begins, ...others, ...ends];
}
