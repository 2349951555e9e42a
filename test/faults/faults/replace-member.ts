import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Membership } from '../../support/membership.ts';
import type { Member } from '../cluster.ts';
import { type Fault, type FaultContext, victim } from './fault.ts';

const PATIENCE_MS = 30_000;
const PEERS_UNREACHABLE = /no member answered GET|its members say (unknown, )+this one/;

/** A member loses its disk. It is removed, and a new empty member is added. */
export const replaceMember: Fault = {
  name: 'replace-member',
  takesMembers: true,
  async make(scene) {
    const { cluster, note } = scene;
    const lost = await removeVictim(scene);
    await cluster.drop(lost);
    const peerUrl = await cluster.newPeerUrl();
    await new Membership(cluster).add(peerUrl);
    const fresh = await cluster.enlist(cluster.options.kind, peerUrl);
    note(`${fresh.name} joins`);
    await launchJoining(scene, fresh);
  },
};

/** Likewise, but the new member reuses the old address, and starts as soon as it is added. */
export const readdMember: Fault = {
  name: 'readd-member',
  takesMembers: true,
  async make(scene) {
    const { cluster, note } = scene;
    const member = await removeVictim(scene);
    await rm(join(member.server.dataDir, 'member'), { recursive: true });
    await new Membership(cluster).add(member.peerUrl);
    cluster.reconfigure(member);
    note(`${member.name} joins again`);
    await launchJoining(scene, member);
  },
};

async function removeVictim(scene: FaultContext): Promise<Member> {
  const { cluster, note } = scene;
  const lost = await victim(scene);
  note(`${lost.name} is lost with its disk`);
  await cluster.kill(lost);
  await sleep(cluster.options.electionMs);
  await new Membership(cluster).remove(lost.peerUrl);
  return lost;
}

/** As in etcd, a joining member exits if no peer responds within the dial timeout. A supervisor then starts it again. */
async function launchJoining({ cluster, note }: FaultContext, member: Member): Promise<void> {
  const deadlineMs = performance.now() + PATIENCE_MS;
  for (;;) {
    try {
      return await cluster.launch(member);
    } catch (error) {
      if (!PEERS_UNREACHABLE.test(String(error)) || performance.now() > deadlineMs) throw error;
      note(`${member.name} reached no peer in time, and starts again`);
    }
  }
}
