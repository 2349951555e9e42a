/** Members that each run in a control group with a memory limit. */
import { readFileSync } from 'node:fs';
import { credentials } from '@grpc/grpc-js';
import { ControlGroup } from '../../../bench/servers/control-group.ts';
import type { Authority, Issued } from '../../support/certificates.ts';
import type { FaultyDisks } from '../../support/faulty-disk.ts';
import { parseExposition, samplesOf } from '../../support/exposition.ts';
import { http } from '../../support/http.ts';
import { secureGet } from '../../support/secure-http.ts';
import { quorateCommand } from '../../support/quorate-process.ts';
import { type ClusterMember, type MemberIdentity, type MemberSetup, TestCluster } from '../../support/test-cluster.ts';

export interface LimitedClusterOptions {
  readonly members: number;
  readonly memoryBytes: number;
  readonly flags: readonly string[];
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
  void group.remove();
  return undefined;
}

export class LimitedCluster extends TestCluster {
  readonly #options: LimitedClusterOptions;
  readonly #groups: ControlGroup[] = [];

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
    const kinds = Array.from({ length: options.members }, () => 'quorate' as const);
    return cluster.bootstrap(() => cluster.startInitialMembers(kinds, ({ name }) => options.disks?.dataDir(name)));
  }

  override async stop(): Promise<void> {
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

  protected override setupOf(_: MemberIdentity): MemberSetup {
    const { memoryBytes, flags, tls, disks } = this.#options;
    const group = ControlGroup.create({ memoryBytes }, `member-${++groups}`);
    if (typeof group === 'string') throw new Error(group);
    this.#groups.push(group);
    const { file, args } = disks?.command ?? quorateCommand();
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
    const command = { kind: 'quorate', file: shell, args: [...wrapping, file, ...args] } as const;
    return { command, flags: [...flags, ...certificates] };
  }
}

/** 0 if the member does not run. */
export function anonymousBytes({ server }: ClusterMember): number {
  try {
    return 1024 * Number(/^RssAnon:\s*(\d+)/m.exec(readFileSync(`/proc/${server.pid}/status`, 'latin1'))?.[1] ?? 0);
  } catch {
    return 0;
  }
}
