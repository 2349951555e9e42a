import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { RpcError } from '../../support/raw-client.ts';
import type { FaultCluster, Member } from '../cluster.ts';
import { type Fault, others, type FaultContext, victim } from './fault.ts';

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
    const fresh = await cluster.prepare();
    await add(cluster, fresh);
    cluster.members.push(fresh);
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
    await rm(join(member.dataDir, 'member'), { recursive: true });
    await add(cluster, member);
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
  await ask(cluster, lost, (member) =>
    member.client.unary('etcdserverpb.Cluster', 'MemberRemove', { ID: lost.id }, { timeoutMs: 5000 }),
  );
  return lost;
}

/** As in etcd, a joining member exits if no peer responds within the dial timeout. A supervisor then starts it again. */
async function launchJoining({ cluster, note }: FaultContext, member: Member): Promise<void> {
  const deadlineMs = performance.now() + PATIENCE_MS;
  for (;;) {
    try {
      return await cluster.launch(member, 'existing');
    } catch (error) {
      if (!PEERS_UNREACHABLE.test(String(error)) || performance.now() > deadlineMs) throw error;
      note(`${member.name} reached no peer in time, and starts again`);
    }
  }
}

function add(cluster: FaultCluster, added: Member): Promise<void> {
  const peerURLs = [added.address.peerUrl];
  return ask(cluster, added, (member) =>
    member.client.unary('etcdserverpb.Cluster', 'MemberAdd', { peerURLs }, { timeoutMs: 5000 }),
  );
}

/** Tries the members in turn until the change succeeds or turns out to be applied already. */
async function ask(cluster: FaultCluster, lost: Member, call: (member: Member) => Promise<unknown>): Promise<void> {
  const deadlineMs = performance.now() + PATIENCE_MS;
  for (let i = 0; ; i++) {
    const members = others(cluster, lost);
    try {
      await call(members[i % members.length] as Member);
      return;
    } catch (error) {
      if (!(error instanceof RpcError) || performance.now() > deadlineMs) throw error;
      if (/member not found|Peer URLs already exists/.test(error.message)) return;
      await sleep(100);
    }
  }
}
