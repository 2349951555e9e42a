/** One member or three, which start and stop together, always under the same names and addresses. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { messageOf } from '#core/base/thrown.ts';
import { initialCluster } from '../../../scripts/cluster/member-process.ts';
import { Cluster, type MemberStatus } from '../../support/cluster.ts';
import { freePort } from '../../support/free-port.ts';
import { sample } from '../../support/metrics.ts';
import { RawClient } from '../../support/raw-client.ts';
import { type Command, ServerProcess } from '../../support/server-process.ts';
import { until } from '../../support/until.ts';

export interface Member {
  readonly server: ServerProcess;
  readonly client: RawClient;
  /** The flags with which a restore creates its data directory. */
  readonly identity: readonly string[];
}

export class Members extends Cluster<Member> {
  readonly all: readonly [Member, ...Member[]];

  private constructor(all: Member[]) {
    super();
    this.all = all as [Member, ...Member[]];
  }

  static async prepare(command: Command, directory: string, count: number): Promise<Members> {
    const url = async (): Promise<string> => `http://127.0.0.1:${await freePort()}`;
    const places = [];
    for (let i = 1; i <= count; i++) places.push({ name: `m${i}`, clientUrl: await url(), peerUrl: await url() });
    const initial = initialCluster(places);
    return new Members(
      places.map(({ name, clientUrl, peerUrl }) => {
        const [dataDir, logPath] = [join(directory, name), join(directory, `${name}.log`)];
        const member = { clientUrl, peerUrl, initialCluster: initial };
        const server = ServerProcess.prepare(command, { name, dataDir, logPath, member });
        const identity = [`--name=${name}`, `--initial-cluster=${initial}`, `--initial-advertise-peer-urls=${peerUrl}`];
        return { server, client: new RawClient(server.endpoint), identity };
      }),
    );
  }

  get running(): Member[] {
    return this.all.filter(({ server }) => server.running);
  }

  get endpoints(): string {
    return `--endpoints=${this.all.map(({ server }) => server.endpoint).join()}`;
  }

  /** The messages of each member's current or last run. */
  get log(): string {
    return this.all.map(({ server }) => messagesOf(server.logTail())).join('\n');
  }

  /** Resolves to undefined once all members serve, or to the last words of one that has exited. */
  async start(flagsOf: (member: Member) => readonly string[]): Promise<string | undefined> {
    const starts = this.all.map((member) => member.server.restart(flagsOf(member)));
    try {
      await Promise.all(starts);
      return undefined;
    } catch (error) {
      await this.stop();
      await Promise.allSettled(starts);
      // A crash or a hang is no refusal.
      if (!messageOf(error).includes('ended before it was ready (code 1,')) throw error;
      return messagesOf(messageOf(error));
    }
  }

  async stop(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    for (const { server } of this.all) server.signal(signal);
    await Promise.all(this.all.map(({ server }) => server.exited()));
  }

  async close(): Promise<void> {
    for (const { client } of this.all) client.close();
    await this.stop();
  }

  /** Removes each data directory, or only this folder in it. */
  erase(folder = ''): void {
    for (const { server } of this.all) rmSync(join(server.dataDir, folder), { recursive: true, force: true });
  }

  async makeLeader(member: Member): Promise<void> {
    await until(`${member.server.name} leads`, async () => {
      const leader = await this.leader();
      if (leader !== member) await leader.client.moveLeader((await this.statusOf(member)).id);
      return leader === member;
    });
  }

  /** Whether a member reports that the backup has all its entries. */
  async reportsBackedUp(): Promise<boolean> {
    for (const { server } of this.running) {
      const value = (name: string): Promise<number> =>
        sample(server.endpoint, `quorate_backup_${name}`).catch(() => NaN);
      if ((await value('is_writer')) === 1) return (await value('behind_seconds')) === 0;
    }
    return false;
  }

  protected async statusOf({ client }: Member): Promise<MemberStatus> {
    const { header, leader } = await client.status({ timeoutMs: 1000 });
    return { id: header.member_id, leader };
  }
}

/** Drops the info lines of a log, and decodes the others. */
export function messagesOf(log: string): string {
  const lines = log.split('\n').flatMap((line) => {
    if (!line.startsWith('{')) return line;
    const { level, ts: _time, ...fields } = JSON.parse(line) as Record<string, unknown>;
    return level === 'info' ? [] : Object.values(fields).join(' | ');
  });
  return lines.join('\n');
}
