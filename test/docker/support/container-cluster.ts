/**
 * Cluster members as containers. They reach each other by name (`m1`, `m2`, …) on a peer network, from which each can
 * be disconnected. Clients use a second network with stable addresses.
 */
import { randomInt, randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { GenericContainer, Network, type StartedNetwork, Wait } from 'testcontainers';
import { http } from '../../support/http.ts';
import { RawClient } from '../../support/raw-client.ts';
import { memberHashes } from '../../support/member-hashes.ts';
import { until } from '../../support/until.ts';
import { docker, inspect } from './engine.ts';

const START_TIMEOUT_MS = 60_000;
const DATA_DIR = '/var/lib/quorate';

export interface ContainerClusterOptions {
  readonly size: number;
  /** Additional flags for every member. */
  readonly flags?: readonly string[];
}

interface ClusterEnvironment {
  readonly image: string;
  readonly peers: StartedNetwork;
  readonly clients: ClientNetwork;
  readonly flags: readonly string[];
}

export class ContainerCluster {
  readonly members: ContainerMember[] = [];
  readonly #place: ClusterEnvironment;
  #names = 0;

  private constructor(place: ClusterEnvironment) {
    this.#place = place;
  }

  static async start(image: string, { size, flags = [] }: ContainerClusterOptions): Promise<ContainerCluster> {
    const place = { image, peers: await new Network().start(), clients: await ClientNetwork.create(), flags };
    const cluster = new ContainerCluster(place);
    for (let i = 0; i < size; i++) cluster.#newMember();
    const initial = cluster.#initialCluster();
    try {
      await Promise.all(cluster.members.map((member) => member.create(initial, 'new')));
      return cluster;
    } catch (error) {
      for (const member of cluster.members) console.error(await member.logs());
      await cluster.stop();
      throw error;
    }
  }

  /** Removes the containers, volumes and networks. */
  async stop(): Promise<void> {
    await Promise.all(this.members.map((member) => member.destroy()));
    await this.#place.peers.stop();
    await this.#place.clients.remove();
  }

  get endpoints(): string[] {
    return this.members.map(({ endpoint }) => endpoint);
  }

  member(name: string): ContainerMember {
    const member = this.members.find((one) => one.name === name);
    if (member === undefined) throw new Error(`no member ${name}`);
    return member;
  }

  others(...members: readonly ContainerMember[]): ContainerMember[] {
    return this.members.filter((one) => !members.includes(one));
  }

  /** Waits until these members agree on a leader among themselves. */
  async leader(among: readonly ContainerMember[] = this.members, timeoutMs = 30_000): Promise<ContainerMember> {
    let found: ContainerMember | undefined;
    await until(
      `${among.map(({ name }) => name).join(', ')} have a leader`,
      async () => {
        const all = await Promise.all(among.map(({ client }) => client.status({ timeoutMs: 1000 })));
        const at = all.findIndex(({ header, leader }) => header.member_id === leader);
        found = among[at];
        return found !== undefined && all.every(({ leader }) => leader === all[at]?.leader);
      },
      timeoutMs,
    );
    if (found === undefined) throw new Error('no leader');
    return found;
  }

  /** Removes a member that has lost its data, and adds a new one with the same name. */
  async replace(member: ContainerMember): Promise<void> {
    const [other] = this.others(member);
    if (other === undefined) throw new Error('no other member is left');
    await member.destroy();
    const { members } = await other.client.memberList();
    const id = members.find(({ name }) => name === member.name)?.ID ?? 0n;
    await until('the member is removed', () => changed(other.client, 'MemberRemove', { ID: id }));
    await until('the member is added', () => changed(other.client, 'MemberAdd', { peerURLs: [member.peerUrl] }));
    await member.create(this.#initialCluster(), 'existing');
  }

  /** Every member's HashKV at one revision, once all have applied it. */
  hashes(): Promise<number[]> {
    return memberHashes(this.members.map(({ client }) => client));
  }

  #newMember(): void {
    this.#names++;
    const { clients } = this.#place;
    this.members.push(new ContainerMember(this.#place, `m${this.#names}`, clients.address(this.#names)));
  }

  #initialCluster(): string {
    return this.members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(',');
  }
}

/** Resolves to false if the change must be retried, because the cluster has no leader or is unhealthy. */
async function changed(client: RawClient, method: string, request: object): Promise<boolean> {
  await client.unary('etcdserverpb.Cluster', method, request, { timeoutMs: 5000 });
  return true;
}

export class ContainerMember {
  readonly name: string;
  readonly peerUrl: string;
  /** Stable across restarts. */
  readonly endpoint: string;
  readonly client: RawClient;
  readonly #place: ClusterEnvironment;
  readonly #address: string;
  readonly #volume = `quorate-test-${randomUUID()}`;
  #id: string | undefined;
  #initial = '';

  constructor(place: ClusterEnvironment, name: string, address: string) {
    this.#place = place;
    this.name = name;
    this.#address = address;
    this.peerUrl = `http://${name}:2380`;
    this.endpoint = `${address}:2379`;
    this.client = new RawClient(this.endpoint);
  }

  /** Creates the member's container on its volume, and resolves when it is ready. */
  async create(initial = this.#initial, state: 'new' | 'existing' = 'new'): Promise<void> {
    if (this.#id !== undefined) throw new Error(`${this.name} already has a container`);
    this.#initial = initial;
    const container = new MemberContainer(this.#place.image, async (id) => {
      this.#id = id;
      await docker('network', 'connect', '--ip', this.#address, this.#place.clients.name, id);
    });
    await container
      .withNetwork(this.#place.peers)
      .withNetworkAliases(this.name)
      .withBindMounts([{ source: this.#volume, target: DATA_DIR, mode: 'rw' }])
      .withCommand([...this.#flags(initial, state)])
      .withWaitStrategy(Wait.forLogMessage(/ready to serve client requests/))
      .withStartupTimeout(START_TIMEOUT_MS)
      .start();
  }

  /** Sends SIGKILL to the member's process. */
  async kill(): Promise<void> {
    await docker('kill', this.id);
  }

  async start(): Promise<void> {
    await docker('start', this.id);
  }

  async pause(): Promise<void> {
    for (let triesLeft = 20; ; triesLeft--) {
      try {
        await docker('pause', this.id);
        return;
      } catch (error) {
        // A process that is blocked on disk I/O cannot be frozen.
        if (triesLeft === 0 || !String(error).includes('unable to freeze')) throw error;
        await sleep(100);
      }
    }
  }

  async unpause(): Promise<void> {
    await docker('unpause', this.id);
  }

  /** Disconnects the member from its peers. Clients still reach it. */
  async isolate(): Promise<void> {
    await docker('network', 'disconnect', this.#place.peers.getName(), this.id);
  }

  async rejoin(): Promise<void> {
    await docker('network', 'connect', '--alias', this.name, this.#place.peers.getName(), this.id);
  }

  /** Removes the container but keeps its volume, like deleting a pod. */
  async remove(): Promise<void> {
    const { id } = this;
    this.#id = undefined;
    await docker('rm', '--force', id);
  }

  /** Removes the container and its volume. */
  async destroy(): Promise<void> {
    if (this.#id !== undefined) await this.remove();
    await docker('volume', 'rm', '--force', this.#volume);
  }

  get id(): string {
    if (this.#id === undefined) throw new Error(`${this.name} has no container`);
    return this.#id;
  }

  /** The start time of the member's process. */
  async startedMs(): Promise<number> {
    return Date.parse(await inspect(this.id, '{{.State.StartedAt}}'));
  }

  async logs(): Promise<string> {
    return this.#id === undefined ? '' : docker('logs', this.#id);
  }

  async isReady(): Promise<boolean> {
    return (await http(`http://${this.endpoint}/readyz`)).status === 200;
  }

  /** The value of a metric without labels. */
  async metric(name: string): Promise<number> {
    const { body } = await http(`http://${this.endpoint}/metrics`);
    const line = body.split('\n').find((one) => one.startsWith(`${name} `));
    if (line === undefined) throw new Error(`${this.name} has no metric ${name}`);
    return Number(line.slice(name.length + 1));
  }

  #flags(initial: string, state: string): string[] {
    return [
      `--name=${this.name}`,
      '--listen-peer-urls=http://0.0.0.0:2380',
      `--initial-advertise-peer-urls=${this.peerUrl}`,
      '--listen-client-urls=http://0.0.0.0:2379',
      `--advertise-client-urls=http://${this.endpoint}`,
      `--initial-cluster=${initial}`,
      `--initial-cluster-state=${state}`,
      '--initial-cluster-token=containers',
      ...this.#place.flags,
    ];
  }
}

/** A container that reports its ID before it starts. */
class MemberContainer extends GenericContainer {
  readonly #onCreated: (id: string) => Promise<void>;

  constructor(image: string, onCreated: (id: string) => Promise<void>) {
    super(image);
    this.#onCreated = onCreated;
  }

  protected override containerCreated = (id: string): Promise<void> => this.#onCreated(id);
}

/** A network with its own subnet, which Docker requires for fixed addresses. */
class ClientNetwork {
  readonly name: string;
  readonly #range: string;

  private constructor(name: string, range: string) {
    this.name = name;
    this.#range = range;
  }

  static async create(): Promise<ClientNetwork> {
    const name = `quorate-test-${randomUUID()}`;
    for (let attempt = 1; ; attempt++) {
      const range = `10.${randomInt(128, 255)}.${randomInt(0, 255)}`;
      try {
        await docker('network', 'create', '--subnet', `${range}.0/24`, name);
        return new ClientNetwork(name, range);
      } catch (error) {
        // The subnet may already be in use.
        if (attempt === 10) throw error;
      }
    }
  }

  address(member: number): string {
    return `${this.#range}.${100 + member}`;
  }

  async remove(): Promise<void> {
    await docker('network', 'rm', this.name);
  }
}
