import type { BenchCase } from '../case.ts';
import { RIG_MEMBERS } from '../disks/rig.ts';
import type { KubernetesOptions } from '../kubernetes/settings.ts';
import type { Sizes } from '../sizes.ts';
import { apiServerCase } from './api-server.ts';
import { backupCase } from './backup.ts';
import { bulkLoadCase } from './bulk-load.ts';
import { capacityCase } from './capacity.ts';
import { clusterFaultCases } from './cluster-faults.ts';
import { leaderFreezeCase, leaderKillCase, leaderStopCase } from './cluster-leader.ts';
import { clusterUnaryCases } from './cluster-unary.ts';
import { concurrentListCases } from './concurrent-lists.ts';
import { databaseSizeCase } from './database-size.ts';
import { compactionCase, disksCase, rebootCase, zonesCase } from './disks.ts';
import { distanceCase } from './distance.ts';
import { fioCase } from './fio.ts';
import { joinCase } from './join.ts';
import { kubernetesCase } from './kubernetes.ts';
import { kubernetesTxnCases } from './kubernetes-txn.ts';
import { leaseKeepAliveCase } from './lease-keep-alive.ts';
import { listCases } from './list.ts';
import { pagedListCase } from './list-paged.ts';
import { mixedCase } from './mixed.ts';
import { pausesCase, scansCase } from './pauses.ts';
import { productionCases } from './production.ts';
import { putDuringListCases } from './put-during-list.ts';
import { putStepsCase } from './put-steps.ts';
import { restartCase } from './restart.ts';
import { roundTripCase } from './round-trip.ts';
import { shareCases } from './shares.ts';
import { startCases } from './start-empty.ts';
import { unaryCases } from './unary.ts';
import { watchCatchUpCase } from './watch-catch-up.ts';
import { watchFanOutCase } from './watch-fan-out.ts';
import { writeCostCase } from './write-cost.ts';

/** Every case, in the order in which they run and are shown. */
export function allCases(sizes: Sizes, options: KubernetesOptions = {}): readonly BenchCase[] {
  return [
    ...productionCases(sizes, 1, options),
    ...shareCases(sizes, 1, options),
    kubernetesCase(sizes, 1, options),
    capacityCase(sizes, 1, options),
    databaseSizeCase(sizes, options),
    ...unaryCases,
    mixedCase,
    ...kubernetesTxnCases,
    ...listCases,
    pagedListCase(sizes, options),
    ...concurrentListCases,
    ...putDuringListCases,
    ...sizes.watchers.map(watchFanOutCase),
    watchCatchUpCase,
    leaseKeepAliveCase,
    ...startCases,
    ...sizes.restartKeys.map(restartCase),
    pausesCase,
    scansCase,
    backupCase,
    joinCase,
    roundTripCase,
    fioCase,
  ];
}

/** The cases for several members. */
export function clusterCases(sizes: Sizes, members: number, options: KubernetesOptions = {}): readonly BenchCase[] {
  return [
    ...productionCases(sizes, members, options),
    ...shareCases(sizes, members, options),
    kubernetesCase(sizes, members, options),
    { ...capacityCase(sizes, members, options), isOptIn: true },
    ...clusterUnaryCases,
    bulkLoadCase,
    writeCostCase(sizes, members, options),
    putStepsCase,
    ...sizes.distancesMs.map(distanceCase),
    leaderKillCase,
    leaderFreezeCase,
    leaderStopCase,
    ...clusterFaultCases,
    ...(members === RIG_MEMBERS
      ? [...sizes.disks.distancesMs.map(zonesCase), disksCase, compactionCase, rebootCase, apiServerCase]
      : []),
  ];
}
