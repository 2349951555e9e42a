/** Members that each run in a control group with a memory limit. */
import { Worker } from 'node:worker_threads';
import { credentials } from '@grpc/grpc-js';
import { ControlGroup, memoryUse, type MemoryUse } from '../../../bench/servers/control-group.ts';
import type { Authority, Issued } from '../../support/certificates.ts';
import type { FaultyDisks } from '../../support/faulty-disk.ts';
import { parseExposition, samplesOf } from '../../support/exposition.ts';
import { http } from '../../support/http.ts';
import { secureGet } from '../../support/secure-http.ts';
import type { Command } from '../../support/server-process.ts';
import { type ClusterMember, type MemberIdentity, type MemberSetup, TestCluster } from '../../support/test-cluster.ts';
import { eventually } from '../../support/until.ts';

export const MIB = 1024 ** 2;
export const RECOVERY_MS = 180_000;

export interface LimitedClusterOptions {
  readonly command: Command;
  readonly members: number;
  readonly memoryBytes: number;
  readonly flags: readonly string[];
  /** Additional flags until restart(). */
  readonly firstFlags: readonly string[];
  readonly logDir: string;
  /** For clients and peers. */
  readonly tls: { readonly authority: Authority; readonly issued: Issued } | undefined;
  readonly disks: FaultyDisks | undefined;
}

let groups = 0;

/** Why this machine cannot limit the memory of a process; undefined if it can. */
export function memoryLimitsUnavailable(): string | undefined {
  const group = ControlGroup.create({ memoryBytes: 1024 ** 3 }, 'probe');
  if (typeof group === 'string') return group;
  try {
    group.countMemory();
    return undefined;
  } catch (error) {
    return `this kernel does not count socket buffers (${String(error)})`;
  } finally {
    void group.remove();
  }
}

export class LimitedCluster extends TestCluster {
  readonly #options: LimitedClusterOptions;
  readonly #groups: ControlGroup[] = [];
  /** By member name. */
  readonly #groupDirs = new Map<string, string>();
  #sampler: Worker | undefined;

  private constructor(options: LimitedClusterOptions) {
    const { tls, logDir } = options;
    const secure = tls && {
      peerScheme: 'https' as const,
      credentials: credentials.createSsl(Buffer.from(tls.authority.cert)),
    };
    super([], { logDir, readyTimeoutMs: 120_000, ...secure });
    this.#options = options;
  }

  static launch(options: LimitedClusterOptions): Promise<LimitedCluster> {
    const cluster = new LimitedCluster(options);
    const kinds = Array.from({ length: options.members }, () => options.command.kind);
    return cluster.bootstrap(() => cluster.startInitialMembers(kinds, ({ name }) => options.disks?.dataDir(name)));
  }

  override async launch(member: ClusterMember): Promise<void> {
    await member.server.restart(this.#options.firstFlags);
    await member.client.ready();
    member.id = (await member.client.status()).header.member_id;
  }

  async restart(memoryBytes: number): Promise<void> {
    for (const { server } of this.members) {
      server.signal('SIGTERM');
      // A leader without a quorum tries for long to transfer its leadership.
      const force = setTimeout(() => void server.kill(), 3000);
      await server.exited();
      clearTimeout(force);
    }
    await this.setLimit(memoryBytes);
    await Promise.all(this.members.map(({ server }) => server.restart()));
  }

  async crash(): Promise<void> {
    await Promise.all(this.members.map(({ server }) => server.kill()));
    await Promise.all(this.members.map(({ server }) => server.restart()));
    await this.leader(RECOVERY_MS);
  }

  async setLimit(memoryBytes: number): Promise<void> {
    // cgroup v1 refuses a lower limit until it has reclaimed enough.
    for (const group of this.#groups) await eventually('a new memory limit', async () => group.set({ memoryBytes }));
  }

  memoryOf({ name }: ClusterMember): MemoryUse {
    return memoryUse(this.#groupDirs.get(name) ?? '');
  }

  /** Reports each use that exceeds all earlier ones, until stop(). */
  watchPeak(onPeak: (peak: MemoryUse & { readonly name: string }) => void): void {
    const workerData = this.#groupDirs;
    this.#sampler = new Worker(new URL('sampler-thread.ts', import.meta.url), { workerData }).on('message', onPeak);
  }

  async snapshotsReceived(member: ClusterMember): Promise<number> {
    const bySender = await this.samples(member, 'etcd_network_snapshot_receive_success');
    return [...bySender.values()].reduce((sum, count) => sum + count, 0);
  }

  override async stop(): Promise<void> {
    await this.#sampler?.terminate();
    await super.stop();
    await Promise.all(this.#groups.map((group) => group.remove()));
  }

  /** The samples of a metric with one label, by that label's value. */
  async samples({ server }: ClusterMember, name: string): Promise<Map<string, number>> {
    const url = `${server.clientUrl}/metrics`;
    const ca = this.#options.tls?.authority.cert;
    const { body } = await (ca === undefined ? http(url) : secureGet(url, { ca }));
    const samples = [...samplesOf(parseExposition(body))].filter(([key]) => key.startsWith(`${name}{`));
    return new Map(samples.map(([key, value]) => [key.split('"')[1] ?? '', value]));
  }

  protected override setupOf({ name }: MemberIdentity): MemberSetup {
    const { command: server, memoryBytes, flags, tls, disks } = this.#options;
    const group = ControlGroup.create({ memoryBytes }, `member-${++groups}`);
    if (typeof group === 'string') throw new Error(group);
    this.#groups.push(group);
    this.#groupDirs.set(name, group.countMemory());
    const { kind, file, args } = disks?.preload(server) ?? server;
    const [shell = '', ...wrapping] = group.wrapper;
    const certificates =
      tls === undefined
        ? []
        : [
            `--cert-file=${tls.issued.certFile}`,
            `--key-file=${tls.issued.keyFile}`,
            `--peer-cert-file=${tls.issued.certFile}`,
            `--peer-key-file=${tls.issued.keyFile}`,
            `--peer-trusted-ca-file=${tls.authority.caFile}`,
            '--peer-client-cert-auth',
          ];
    const command = { kind, file: shell, args: [...wrapping, file, ...args] } as const;
    return { command, flags: [...flags, ...certificates] };
  }
}
