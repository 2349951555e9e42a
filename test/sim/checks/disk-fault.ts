/**
 * Invariants while hung or slow disks are the only fault: a member detects its hung disk and stops leading, the healthy
 * quorum accepts writes, a slow disk is not mistaken for a hung one, and leadership moves only away from a single bad
 * disk, once.
 */
import type { Server } from '#server/core.ts';
import type { DiskTrouble, Fault } from '../plan.ts';
import { SimClient } from '../workload/sim-client.ts';
import type { SimNode } from '../world/sim-node.ts';
import type { SimWorld } from '../world/sim-world.ts';
import { require, Violation } from '../world/violation.ts';

/** From the first write that hangs until another member leads. */
const FAILOVER_MS = 5000;
const WRITE_EVERY_MS = 200;
/** Above the numbers of the plan's clients, and a multiple of every cluster size: a client's number picks its member. */
const WRITER_NUMBER = 60;
const HANGS: readonly DiskTrouble[] = ['hung', 'walHung', 'databaseHung'];
const PROGRESSING: readonly DiskTrouble[] = ['slow', 'longCommits'];

type TroubleFault = Extract<Fault, { kind: 'diskTrouble' }>;

/** Call when the fault begins. Writes through a healthy member until it ends. */
export function checkDiskFault(world: SimWorld, victims: readonly SimNode[], fault: TroubleFault): void {
  const leader = world.nodes.find(({ serving }) => serving?.member?.server.node.isLeader === true);
  if (leader === undefined || world.nodes.some(({ serving }) => serving === undefined)) return;
  check(world, victims, fault, leader).catch((error: unknown) => world.failed(Violation.of(error)));
}

async function check(
  world: SimWorld,
  victims: readonly SimNode[],
  fault: TroubleFault,
  leader: SimNode,
): Promise<void> {
  const { trouble, forMs } = fault;
  const { nodes, marks, plan } = world;
  const healthy = nodes.find((node) => !victims.includes(node));
  const home = nodes.indexOf(healthy ?? leader);
  const { kv } = new SimClient(
    world,
    WRITER_NUMBER + home,
    { operations: [] },
    { slots: new Map(), registers: new Map() },
  );
  const endMs = world.nowMs + forMs - 2 * WRITE_EVERY_MS;
  const settledMs = world.nowMs + FAILOVER_MS + (trouble === 'databaseHung' ? plan.knobs.batchIntervalMs : 0);
  const termMax = serverOf(leader).node.term + (healthy !== undefined && victims.includes(leader) ? 1 : 0);
  let lateWrites = 0;
  const write = async (): Promise<void> => {
    const isLate = world.nowMs >= settledMs;
    if ((await kv.put({ kind: 'put', key: 'load' })) && isLate) lateWrites++;
  };
  while (world.nowMs < endMs) {
    write().catch((error: unknown) => world.failed(Violation.of(error)));
    await world.sleep(WRITE_EVERY_MS, 'write amid a disk fault');
    for (const node of nodes) {
      const { term } = serverOf(node).node;
      require(term <= termMax, 'leadership circles', () => `${node.name} is at term ${term} amid ${trouble} disks`);
    }
    if (world.nowMs >= settledMs) for (const victim of victims) checkVictim(victim, trouble, healthy !== undefined);
  }
  if (healthy !== undefined || PROGRESSING.includes(trouble)) {
    require(lateWrites > 0, 'no progress amid a disk fault', () => `no write succeeded amid ${trouble} disks`);
  }
  if (!serverOf(leader).node.isLeader) marks.hit('stalledLeaderReplaced');
  else if (healthy === undefined && nodes.length > 1) marks.hit('leaderKeptAmidBadDisks');
}

function checkVictim(victim: SimNode, trouble: DiskTrouble, canFailOver: boolean): void {
  const { disk, node } = serverOf(victim);
  if (PROGRESSING.includes(trouble))
    require(disk.total === 0, 'false stall', () => `${victim.name} is only ${trouble}`);
  if (!HANGS.includes(trouble)) return;
  require(disk.isStalled, 'hung disk unnoticed', () => `${victim.name} is ${trouble}`);
  require(!canFailOver || !node.isLeader, 'leads with a hung disk', () => `${victim.name} is ${trouble}`);
}

function serverOf({ name, serving }: SimNode): Server {
  require(serving?.member !== undefined, 'does not serve', () => `${name} died of a slow or hung disk`);
  return serving.member.server;
}
