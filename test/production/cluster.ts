/** Three members as production runs them: mutual TLS on every port, and a network with latency between them. */
import * as grpc from '@grpc/grpc-js';
import { CertificateFolder } from '../support/certificates.ts';
import { Link, type LinkOptions } from '../support/network/link.ts';
import { LinkedNetwork } from '../support/network/linked-network.ts';
import { RawClient } from '../support/raw-client.ts';
import type { ServerKind } from '../support/server-process.ts';
import { type ClusterMember, TestCluster } from '../support/test-cluster.ts';

/** Long enough for a busy machine. The servers' own timeouts still apply. */
export const WAIT_MS = 60_000;
/** A busy machine must not cause an election. */
const FLAGS = ['--election-timeout=3000'];

export class ProductionCluster {
  readonly members: TestCluster;
  readonly peerLinks: readonly Link[];
  readonly #folder: CertificateFolder;
  readonly #credentials: grpc.ChannelCredentials;
  readonly #clients: RawClient[] = [];
  readonly #links: Link[] = [];

  private constructor(
    members: TestCluster,
    peerLinks: readonly Link[],
    folder: CertificateFolder,
    credentials: grpc.ChannelCredentials,
  ) {
    this.members = members;
    this.peerLinks = peerLinks;
    this.#folder = folder;
    this.#credentials = credentials;
  }

  static async start(
    kinds: readonly ServerKind[],
    link: LinkOptions,
    flags: readonly string[] = [],
  ): Promise<ProductionCluster> {
    const folder = new CertificateFolder();
    try {
      const authority = await folder.authority('cluster');
      const { certFile, keyFile } = await authority.issue('member');
      const { cert, key } = await authority.issue('client', { commonName: 'root' });
      const tls = ['', 'peer-'].flatMap((side) => [
        `--${side}cert-file=${certFile}`,
        `--${side}key-file=${keyFile}`,
        `--${side}trusted-ca-file=${authority.caFile}`,
        `--${side}client-cert-auth`,
      ]);
      const credentials = grpc.credentials.createSsl(Buffer.from(authority.cert), Buffer.from(key), Buffer.from(cert));
      const network = new LinkedNetwork(link);
      const options = { peerScheme: 'https', credentials, network, readyTimeoutMs: WAIT_MS } as const;
      const members = await TestCluster.start(kinds, [...FLAGS, ...tls, ...flags], options);
      return new ProductionCluster(members, network.links, folder, credentials);
    } catch (error) {
      folder.remove();
      throw error;
    }
  }

  leader(): Promise<ClusterMember> {
    return this.members.leader(WAIT_MS);
  }

  async follower(): Promise<ClusterMember> {
    const leader = await this.leader();
    const follower = this.members.running.find((member) => member !== leader);
    if (follower === undefined) throw new Error('the cluster has no follower');
    return follower;
  }

  async moveLeader(to: ClusterMember): Promise<void> {
    await this.members.moveLeader(to);
  }

  /** A client with its own connection, and no latency to the member. */
  connect({ server }: ClusterMember): RawClient {
    return this.#client(server.endpoint);
  }

  /** A client that reaches the member over a link of its own. */
  async connectOver({ server }: ClusterMember, options: LinkOptions): Promise<{ client: RawClient; link: Link }> {
    const link = await Link.open(server.clientPort, options);
    this.#links.push(link);
    return { client: this.connectTo(link), link };
  }

  connectTo(link: Link): RawClient {
    // Go's client grows its flow-control window with the link, and grpc-js does not.
    return this.#client(link.endpoint, { 'grpc-node.flow_control_window': 4 << 20 });
  }

  async closeClients(): Promise<void> {
    for (const client of this.#clients.splice(0)) client.close();
    await Promise.all(this.#links.splice(0).map((link) => link.close()));
  }

  async stop(): Promise<void> {
    await this.closeClients();
    await this.members.stop();
    this.#folder.remove();
  }

  #client(endpoint: string, options: grpc.ClientOptions = {}): RawClient {
    // A transparent retry would hide a closed connection.
    const client = new RawClient(endpoint, { 'grpc.enable_retries': 0, ...options }, this.#credentials);
    client.timeoutMs = WAIT_MS;
    this.#clients.push(client);
    return client;
  }
}
