/** A cluster whose members, binaries and data directories an operator replaces. */
import { execFile } from 'node:child_process';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { must } from '#core/base/assert.ts';
import { initialCluster } from '../../../scripts/cluster/member-process.ts';
import { Membership } from '../../support/membership.ts';
import { quorateCommand } from '../../support/quorate-process.ts';
import { etcdToolPath } from '../../support/real-etcd.ts';
import {
  type ClusterMember,
  type ClusterState,
  type MemberIdentity,
  type MemberSetup,
  TestCluster,
} from '../../support/test-cluster.ts';
import { eventually } from '../../support/until.ts';
import type { Command, ServerKind } from '../../support/server-process.ts';

/** Long enough for a snapshot of hundreds of megabytes on a busy machine. */
export const TIMEOUT_MS = 180_000;
const CALL_MS = 5000;

/** A short log forces a snapshot for each new member. */
const FLAGS = ['--snapshot-count=200', '--snapshot-catchup-entries=50'];

export class Fleet extends TestCluster {
  readonly #note: (what: string) => void;
  readonly #membership = new Membership(this, TIMEOUT_MS);
  /** A step is changing or has removed these members, so serve() must not start them. */
  readonly #held = new Set<ClusterMember>();
  #restores = 0;

  constructor(logDir: string, note: (what: string) => void) {
    super(FLAGS, { logDir, quorate: quorateCommand(), readyTimeoutMs: TIMEOUT_MS });
    this.#note = note;
  }

  /** Replaces all members by a new cluster that is restored from a snapshot. */
  async restore(file: string, kinds: readonly ServerKind[]): Promise<void> {
    for (const member of this.members.slice()) await this.drop(member);
    this.#restores++;
    const identities = await this.allocate(kinds);
    for (const identity of identities) {
      const dataDir = join(this.root, identity.name);
      await runTool(identity.kind === 'etcd' ? tool('etcdutl') : quorateCommand(), [
        'snapshot',
        'restore',
        file,
        `--name=${identity.name}`,
        `--data-dir=${dataDir}`,
        `--initial-advertise-peer-urls=${identity.peerUrl}`,
        `--initial-cluster=${initialCluster(identities)}`,
        this.#tokenFlag,
      ]);
      this.members.push(this.create(identity, identities, 'new', dataDir));
    }
    await Promise.all(this.members.map((member) => this.serve(member)));
  }

  /** Saves a snapshot of a running member. */
  async snapshot(): Promise<string> {
    const file = join(this.root, `snapshot-${this.#restores}.db`);
    const save = async (): Promise<void> => {
      const { kind, server } = must(this.running[0], 'a running member');
      await rm(file, { force: true });
      const command = kind === 'etcd' ? tool('etcdctl') : quorateCommand();
      await runTool(command, ['snapshot', 'save', file, `--endpoints=${server.clientUrl}`]);
    };
    await eventually('a snapshot', save, TIMEOUT_MS);
    return file;
  }

  /** Adds a member, and resolves when it serves and votes. */
  async add(kind: ServerKind, asLearner: boolean): Promise<ClusterMember> {
    const peerUrl = await this.newPeerUrl();
    await this.#membership.add(peerUrl, asLearner);
    const member = await this.enlist(kind, peerUrl);
    this.#note(`added ${member.name} (${kind}) as a ${asLearner ? 'learner' : 'voter'}`);
    await this.serve(member);
    if (asLearner) await this.#membership.promote(peerUrl);
    this.#note(`${member.name} serves and votes`);
    return member;
  }

  /** Removes a member from the cluster, and its data. */
  async remove(member: ClusterMember): Promise<void> {
    this.#held.add(member);
    await this.#membership.remove(member.peerUrl);
    this.#note(`removed ${member.name}`);
    await this.drop(member);
  }

  /** Kills a member, and keeps serve() from starting it. */
  hold(member: ClusterMember): Promise<void> {
    this.#held.add(member);
    return member.server.kill();
  }

  /** Kills a member, deletes its data, and restarts it under the same ID. */
  async emptied(member: ClusterMember): Promise<void> {
    await this.hold(member);
    await rm(member.server.dataDir, { recursive: true, force: true });
    await this.#release(member, member.kind);
  }

  /** Starts quorate on an etcd member's directory. */
  async takeOver(member: ClusterMember): Promise<void> {
    await this.hold(member);
    await this.#release(member, 'quorate');
  }

  /** Starts a member, and restarts it if it is killed meanwhile. Resolves when it is ready or removed. */
  async serve(member: ClusterMember): Promise<void> {
    const deadlineMs = Date.now() + TIMEOUT_MS;
    while (!this.#held.has(member)) {
      if (Date.now() > deadlineMs) throw new Error(`${member.name} is not ready:\n${member.server.logTail(10)}`);
      try {
        if (!member.server.running) await member.server.restart();
        member.id = (await member.client.status({ timeoutMs: CALL_MS })).header.member_id;
        return;
      } catch (error) {
        const text = String(error);
        if (this.#held.has(member)) return;
        if (text.includes('ended before it was ready') && !text.includes('signal SIGKILL')) throw error;
        await sleep(200);
      }
    }
  }

  override drop(member: ClusterMember): Promise<void> {
    this.#held.add(member);
    return super.drop(member);
  }

  override stop(): Promise<void> {
    for (const member of this.members) this.#held.add(member);
    return super.stop();
  }

  protected override setupOf(member: MemberIdentity, state: ClusterState): MemberSetup {
    const { command, flags } = super.setupOf(member, state);
    return { command, flags: state === 'new' ? [...flags, this.#tokenFlag] : flags };
  }

  get #tokenFlag(): string {
    return `--initial-cluster-token=restored-${this.#restores}`;
  }

  #release(member: ClusterMember, kind: ServerKind): Promise<void> {
    this.reconfigure(member, kind);
    this.#held.delete(member);
    return this.serve(member);
  }
}

function tool(name: 'etcdctl' | 'etcdutl'): Command {
  return { kind: 'etcd', file: etcdToolPath(name), args: [] };
}

async function runTool({ file, args }: Command, more: readonly string[]): Promise<void> {
  await promisify(execFile)(file, [...args, ...more], { timeout: TIMEOUT_MS, maxBuffer: 64 * 1024 * 1024 });
}
