/** The cluster of a soak: three members with mutual TLS and a backup, whose periodic tasks run at short intervals. */
import { credentials, type ChannelCredentials } from '@grpc/grpc-js';
import { randomBytes } from 'node:crypto';
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { CertificateFolder, type Authority, type Issued } from '../support/certificates.ts';
import { startQuorate } from '../support/quorate-process.ts';
import { RawClient } from '../support/raw-client.ts';
import { quorateOutput } from '../support/run-subcommand.ts';
import { TestCluster, type ClusterState, type MemberIdentity, type MemberSetup } from '../support/test-cluster.ts';

/** The member that gets each leak of probe.cjs, so that the other two are its control. `backup` turns retention off. */
export const LEAKS = { heap: 'm1', buffers: 'm2', descriptors: 'm3', files: 'm3', backup: 'cluster' } as const;
export type Leak = keyof typeof LEAKS;

export interface SoakClusterOptions {
  /** Receives the members' logs. */
  readonly logDir: string;
  /** The interval of scrubs. */
  readonly periodMs: number;
  /** About where the revisions begin. */
  readonly revision: number;
  readonly leaks: readonly Leak[];
}

/** The client's side of mutual TLS, in the form of Node's options. */
export interface ClientTls {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

interface Pki {
  readonly folder: CertificateFolder;
  readonly authority: Authority;
  readonly member: Issued;
  readonly tls: ClientTls;
  readonly credentials: ChannelCredentials;
}

const WINDOW_BYTES = 4 * 1024 ** 2;
/** With the long election timeout, a start on a busy machine takes over a minute. */
const READY_MS = 300_000;

export class SoakCluster extends TestCluster {
  readonly pki: Pki;
  readonly backupDir: string = join(this.root, 'backup');
  readonly backupUrl: string = pathToFileURL(this.backupDir).href;
  readonly backupKeyFile: string;
  readonly #options: SoakClusterOptions;
  readonly #removeFiles = (): void => {
    this.pki.folder.remove();
    rmSync(this.root, { recursive: true, force: true, maxRetries: 3 });
  };

  static async create(options: SoakClusterOptions): Promise<SoakCluster> {
    const cluster = new SoakCluster(options, await createPki());
    return cluster.bootstrap(() => cluster.#restore());
  }

  private constructor(options: SoakClusterOptions, pki: Pki) {
    super([], { peerScheme: 'https', credentials: pki.credentials, logDir: options.logDir, readyTimeoutMs: READY_MS });
    this.#options = options;
    this.pki = pki;
    this.backupKeyFile = pki.folder.write('backup.key', randomBytes(32));
    mkdirSync(this.backupDir, { mode: 0o700 });
    // An interrupted soak would leave hundreds of megabytes.
    process.once('exit', this.#removeFiles);
  }

  /** Replaces the certificate that all members present to clients and peers. Resolves to its serial number. */
  async renewCertificate(): Promise<string> {
    return (await this.pki.authority.issue('member')).serial;
  }

  probeFile(name: string): string {
    return join(this.root, `${name}.probe`);
  }

  protected override setupOf(identity: MemberIdentity, state: ClusterState): MemberSetup {
    const { periodMs, leaks } = this.#options;
    const { authority, member } = this.pki;
    const flags = [
      ...authority.peerFlags(member),
      `--cert-file=${member.certFile}`,
      `--key-file=${member.keyFile}`,
      `--trusted-ca-file=${authority.caFile}`,
      '--client-cert-auth',
      '--watch-progress-notify-interval=5s',
      // A leader holds more than a follower, so an election on a busy machine would look like growth.
      '--heartbeat-interval=500',
      '--election-timeout=5000',
      '--snapshot-count=100',
      '--snapshot-catchup-entries=50',
      '--max-wals=2',
      `--scrub-interval=${periodMs}ms`,
      `--backup-to=${this.backupUrl}`,
      `--backup-key-file=${this.backupKeyFile}`,
      // The shortest interval that a member accepts.
      '--backup-snapshot-interval=1m',
      ...(leaks.includes('backup') ? [] : ['--backup-keep=30s']),
    ];
    const env = {
      NODE_OPTIONS: `--require=${JSON.stringify(join(import.meta.dirname, 'probe.cjs'))}`,
      SOAK_PROBE_FILE: this.probeFile(identity.name),
      SOAK_LEAK: leaks.filter((leak) => LEAKS[leak] === identity.name).join(','),
    };
    return { command: super.setupOf(identity, state).command, flags, env };
  }

  /** With the default window of 64 KiB, a snapshot takes hundreds of this process's event-loop iterations. */
  protected override connect({ address }: MemberIdentity): RawClient {
    return new RawClient(
      address.directEndpoint,
      { 'grpc-node.flow_control_window': WINDOW_BYTES },
      this.pki.credentials,
    );
  }

  protected override removeData(): Promise<void> {
    process.off('exit', this.#removeFiles);
    this.#removeFiles();
    return Promise.resolve();
  }

  /** Only a restore can raise the revision. */
  async #restore(): Promise<void> {
    const snapshot = join(this.root, 'empty.db');
    const source = await startQuorate();
    try {
      await quorateOutput('snapshot', 'save', `--endpoints=${source.clientUrl}`, snapshot);
    } finally {
      await source.stop();
    }
    await this.startInitialMembers(['quorate', 'quorate', 'quorate'], async ({ name, peerUrl }, initialCluster) => {
      const dataDir = join(this.root, name);
      await quorateOutput(
        'snapshot',
        'restore',
        snapshot,
        `--data-dir=${dataDir}`,
        `--name=${name}`,
        `--initial-cluster=${initialCluster}`,
        `--initial-advertise-peer-urls=${peerUrl}`,
        `--bump-revision=${this.#options.revision}`,
        '--mark-compacted',
      );
      return dataDir;
    });
  }
}

async function createPki(): Promise<Pki> {
  const folder = new CertificateFolder();
  const authority = await folder.authority('soak');
  const { cert, key } = await authority.issue('client');
  return {
    folder,
    authority,
    member: await authority.issue('member'),
    tls: { ca: authority.cert, cert, key },
    credentials: credentials.createSsl(Buffer.from(authority.cert), Buffer.from(key), Buffer.from(cert)),
  };
}
