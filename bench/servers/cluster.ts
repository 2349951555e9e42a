/** Members of one cluster under measurement, all on this machine. */
import { join } from 'node:path';
import { Cluster as BaseCluster, type MemberStatus } from '../../test/support/cluster.ts';
import { Client } from '../load/client.ts';
import { type Link, planCluster } from './link.ts';
import { type MemberPlace, Server, type ServerSpec, type StartOptions } from './server.ts';

/** How to start the member with this number, counted from 0. */
export type ClusterOptions = (member: number) => Pick<StartOptions, 'probe' | 'flags' | 'wrapper'>;

export class Cluster extends BaseCluster<Server> {
  /** Carries the traffic between the members, if they are apart. */
  readonly link: Link | undefined;
  readonly #options: ClusterOptions;
  readonly #spec: ServerSpec;
  readonly #dir: string;
  readonly #places: readonly MemberPlace[];
  readonly #members: (Server | undefined)[] = [];

  /** Resolves when every member has served a linearizable range. */
  static async start(
    spec: ServerSpec,
    dir: string,
    count: number,
    options: ClusterOptions = () => ({}),
    roundTripMs = 0,
  ): Promise<Cluster> {
    const { places, link } = await planCluster(dir, count, spec.hasSecurePeers, roundTripMs);
    const cluster = new Cluster(spec, dir, places, options, link);
    return cluster.bootstrap(() => Promise.all(places.map((_, i) => cluster.startMember(i))));
  }

  private constructor(
    spec: ServerSpec,
    dir: string,
    places: readonly MemberPlace[],
    options: ClusterOptions,
    link: Link | undefined,
  ) {
    super();
    this.link = link;
    this.#options = options;
    this.#spec = spec;
    this.#dir = dir;
    this.#places = places;
  }

  get running(): Server[] {
    return this.#members.filter((member) => member !== undefined);
  }

  /** After killMember, restarts the member with the same data and ports. */
  async startMember(number: number): Promise<void> {
    const place = this.#places[number] as MemberPlace;
    this.#members[number] = await Server.start(this.#spec, {
      ...this.#options(number),
      dataDir: join(this.#dir, place.name),
      logFile: join(this.#dir, `${place.name}.log`),
      place,
    });
  }

  /** Kills a member, and resolves with its number once its process has exited. */
  async killMember(member: Server): Promise<number> {
    const number = this.#members.indexOf(member);
    await member.kill();
    this.#members[number] = undefined;
    return number;
  }

  protected async statusOf({ port }: Server): Promise<MemberStatus> {
    const client = await Client.open(port);
    const { header, leader } = await client.status().finally(() => client.close());
    return { id: header?.memberId ?? 0n, leader };
  }

  /** User and system time of all members. */
  async cpuSeconds(): Promise<number> {
    const each = await Promise.all(this.running.map((member) => member.cpuSeconds()));
    return each.reduce((sum, seconds) => sum + seconds, 0);
  }

  async stop(): Promise<void> {
    await Promise.all(this.running.map((member) => member.kill()));
    this.link?.close();
  }
}
