/** Injects the plan's faults at their scheduled times. */
import { checkDiskFault } from '../checks/disk-fault.ts';
import type { DiskTrouble, Fault } from '../plan.ts';
import type { SimClient } from '../workload/sim-client.ts';
import type { SimNode } from './sim-node.ts';
import type { SimWorld } from './sim-world.ts';

export function scheduleFaults(world: SimWorld, clients: readonly SimClient[]): void {
  for (const fault of world.plan.faults) {
    world.scheduler.at(fault.atMs, `fault ${fault.kind}`, () => {
      const victim = victimOf(world, fault);
      const victims = fault.node === 'followers' ? world.nodes.filter((node) => node !== victim) : [victim];
      for (const node of victims) inflict(world, node, clients, fault);
    });
  }
}

function victimOf(world: SimWorld, { node = 0 }: Fault): SimNode {
  const { nodes, marks } = world;
  const first = nodes[0] as SimNode;
  if (typeof node === 'number') return nodes[node % nodes.length] ?? first;
  const leader = nodes.find(({ serving }) => serving?.member?.server.node.isLeader === true);
  if (leader !== undefined && nodes.length > 1) marks.hit('leaderFault');
  return leader ?? first;
}

function inflict(world: SimWorld, node: SimNode, clients: readonly SimClient[], fault: Fault): void {
  const { process, disk, database, machine } = node;
  const { marks } = world;
  if (world.nowMs >= world.plan.knobs.horizonMs) return;
  const during = (forMs: number, end: () => void): void => {
    world.scheduler.after(forMs, `end of ${fault.kind}`, end);
  };
  world.line(`fault: ${JSON.stringify(fault)}`);
  switch (fault.kind) {
    case 'powerLoss':
    case 'kill':
      if (process === undefined) return;
      marks.hit(fault.kind);
      return node.crash(fault.kind === 'powerLoss', fault.downMs);
    case 'powerLossInWrite':
      node.powerLossDownMs = fault.downMs;
      disk.files.faults.powerLossAtStep = disk.files.steps + fault.steps;
      return;
    case 'powerLossInSnapshot':
      world.snapshotFaults.push(fault);
      return;
    case 'loseDisk':
      if (process === undefined || !world.survivesLossOf(node, fault.asFounder)) return;
      marks.hit('diskLost');
      return node.loseDisk(fault.downMs, fault.asFounder);
    case 'bootstrapAgain':
    case 'emptyJoiner':
    case 'rollBackDisk':
      return world.incidents.begin(node, fault);
    case 'loseDatabase':
      if (process === undefined || !world.survivesLossOf(node)) return;
      marks.hit('databaseLost');
      return node.loseDatabase(fault.downMs);
    case 'damage':
      return world.damage.inflict(node, fault.target, fault.downMs);
    case 'readError':
      marks.hit(fault.everywhere ? 'readErrorEverywhere' : 'readError');
      for (const victim of fault.everywhere ? world.nodes : [node])
        during(fault.forMs, world.damage.failReads(victim, fault));
      return;
    case 'powerLossInJoin':
      world.joinFaults.push(fault);
      return;
    case 'secondServer':
      if (process?.member !== undefined) node.startSecond();
      return;
    case 'stop':
      if (node.serving !== undefined) marks.hit('stop');
      return node.stop(fault.downMs);
    case 'slowDisk':
      marks.hit('slowDisk');
      disk.syncMs = fault.syncMs;
      return during(fault.forMs, () => {
        disk.syncMs = world.plan.knobs.syncMs;
      });
    case 'stuckDisk':
      marks.hit('stuckDisk');
      disk.stuckUntilMs = Math.max(disk.stuckUntilMs, world.nowMs + fault.forMs);
      return;
    case 'diskTrouble': {
      marks.hit('diskTrouble');
      const victims = fault.everywhere === true ? [...world.nodes] : [node];
      for (const victim of victims) during(fault.forMs, troubleDisk(world, victim, fault.trouble, fault.forMs));
      if (fault.isChecked === true) checkDiskFault(world, victims, fault);
      return;
    }
    case 'slowCommit':
      marks.hit('slowCommit');
      database.timing.commitMs = fault.commitMs;
      return during(fault.forMs, () => {
        database.timing.commitMs = world.plan.knobs.commitMs;
      });
    case 'clockJump':
      marks.hit(fault.byMs > 0 ? 'clockForward' : 'clockBack');
      machine.wallOffsetMs += fault.byMs;
      return;
    case 'slowCpu':
      marks.hit('slowCpu');
      machine.lookCostMs = fault.costMs;
      return during(fault.forMs, () => {
        machine.lookCostMs = world.plan.knobs.lookCostMs;
      });
    case 'pause':
      marks.hit('pause');
      return machine.spend(fault.forMs);
    case 'suspend':
      marks.hit('suspend');
      return machine.suspend(fault.forMs);
    case 'holdMessages':
      return holdMessages(world, node, fault.forMs, fault.isOvertaken);
    case 'timedLoss':
      return world.timedLoss.arm(fault);
    case 'slowWatcher':
      marks.hit('slowWatcher');
      for (const { watches } of clients) watches.setReading(false);
      return during(fault.forMs, () => {
        for (const { watches } of clients) watches.setReading(true);
      });
    case 'partition':
    case 'lossyLinks':
    case 'slowLinks':
      return breakLinks(world, node, fault);
    default:
      breakDisk(world, node, fault);
  }
}

/** Returns a function that ends a slowdown. A hang ends by itself. */
function troubleDisk(world: SimWorld, { disk, database }: SimNode, trouble: DiskTrouble, forMs: number): () => void {
  const { timing } = database;
  const hang = (part: { stuckUntilMs: number }): void => {
    part.stuckUntilMs = Math.max(part.stuckUntilMs, world.nowMs + forMs);
  };
  if (trouble === 'hung' || trouble === 'walHung') hang(disk);
  if (trouble === 'hung' || trouble === 'databaseHung') [timing, disk.databaseVolume].forEach(hang);
  if (trouble === 'slow') [disk.syncMs, timing.commitMs] = [500, 1000];
  if (trouble === 'verySlow') [disk.syncMs, timing.commitMs] = [4000, 8000];
  if (trouble === 'databaseVerySlow') [disk.databaseVolume.delayMs, timing.commitMs] = [4000, 8000];
  if (trouble === 'longCommits') timing.commitMs = 6000;
  return () => {
    const { syncMs, commitMs } = world.plan.knobs;
    [disk.syncMs, timing.commitMs, disk.databaseVolume.delayMs] = [syncMs, commitMs, 0];
  };
}

type LinkFault = Extract<Fault, { kind: 'partition' | 'lossyLinks' | 'slowLinks' }>;

function breakLinks({ nodes, links, marks }: SimWorld, victim: SimNode, fault: LinkFault): void {
  if (nodes.length === 1) return;
  marks.hit(fault.kind === 'partition' && fault.oneWay ? 'oneWayPartition' : fault.kind);
  for (const [at, from] of nodes.entries()) {
    for (const [toAt, to] of nodes.entries()) {
      if (at === toAt) continue;
      if (fault.kind === 'partition') {
        const side = fault.side === 0 ? 1 << nodes.indexOf(victim) : fault.side;
        const [inSide, toSide] = [at, toAt].map((number) => ((side >> number) & 1) === 1);
        if (inSide !== toSide && !(fault.oneWay && inSide === true)) links.cut(from.name, to.name, fault.forMs);
      } else if (from === victim || to === victim) {
        if (fault.kind === 'lossyLinks') links.makeLossy(from.name, to.name, fault.forMs, fault.lossEvery);
        else links.makeSlow(from.name, to.name, fault.forMs, fault.delayMs);
      }
    }
  }
}

export function holdMessages(
  { nodes, links, marks }: SimWorld,
  node: SimNode,
  forMs: number,
  isOvertaken: boolean,
): void {
  for (const { name } of nodes.filter((other) => other !== node)) {
    marks.hit('messagesHeld');
    links.hold(node.name, name, forMs, isOvertaken);
    links.hold(name, node.name, forMs, isOvertaken);
  }
}

type DiskFault = Extract<Fault, { kind: 'syncError' | 'writeError' | 'createError' | 'commitError' }>;

function breakDisk(world: SimWorld, node: SimNode, fault: DiskFault): void {
  const { process, disk, database } = node;
  const { faults } = disk.files;
  world.marks.hit(fault.kind);
  if (process !== undefined) process.hadFault = true;
  switch (fault.kind) {
    case 'commitError':
      database.failsNext = process !== undefined;
      return;
    case 'syncError':
      faults.sync = 'EIO';
      break;
    case 'writeError':
      faults.write = { code: 'ENOSPC', afterBytes: fault.bytes };
      break;
    case 'createError':
      faults.create = 'ENOSPC';
      break;
  }
  world.scheduler.after(fault.forMs, `end of ${fault.kind}`, () => disk.repair());
}

/** Resolves when all faults have ended. */
export async function heal(world: SimWorld, clients: readonly SimClient[]): Promise<void> {
  const { syncMs, commitMs, lookCostMs } = world.plan.knobs;
  for (const node of world.nodes) {
    const { disk, database, machine } = node;
    disk.repair();
    disk.reads.endAll();
    database.failsNext = false;
    node.powerLossAtStart = undefined;
    disk.files.faults.powerLossAtStep = undefined;
    disk.syncMs = syncMs;
    database.timing.commitMs = commitMs;
    machine.lookCostMs = lookCostMs;
  }
  world.snapshotFaults.length = 0;
  world.joinFaults.length = 0;
  for (const { watches } of clients) watches.setReading(true);
  world.links.heal();
  const stuckUntilMs = Math.max(
    world.links.releasedMs,
    ...world.nodes.flatMap(({ disk, database, machine }) => [
      disk.stuckUntilMs,
      database.timing.stuckUntilMs,
      machine.busyUntilMs,
    ]),
  );
  await world.sleep(Math.max(0, stuckUntilMs - world.nowMs), 'stuck');
}
