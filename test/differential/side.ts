import { LinkedNetwork } from '../support/network/linked-network.ts';
import { encode, methodShape, type Plain } from '../support/proto-codec.ts';
import { RawClient, RpcError } from '../support/raw-client.ts';
import { startEtcd } from '../support/real-etcd.ts';
import { startQuorate } from '../support/quorate-process.ts';
import type { ServerKind, ServerProcess } from '../support/server-process.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { type NormalisedResponse, normaliseResponse } from './normalise.ts';
import { RPCS, type RpcName } from './operation.ts';
import { WatchTrack } from './watch-track.ts';

/** One of the two compared servers, and its open watch streams. */
export class Side {
  readonly server: ServerProcess;
  readonly #streams = new Map<number, WatchTrack>();
  readonly #cluster: TestCluster | undefined;
  #client: RawClient;

  private constructor(server: ServerProcess, cluster?: TestCluster) {
    this.#cluster = cluster;
    this.server = server;
    this.#client = new RawClient(server.endpoint);
  }

  /** With `roundTripMs`, the side is a follower in a three-member cluster with that latency. */
  static async start(kind: ServerKind, roundTripMs?: number): Promise<Side> {
    if (roundTripMs === undefined) return new Side(await (kind === 'etcd' ? startEtcd() : startQuorate()));
    const cluster = await TestCluster.start([kind, kind, kind], [], { network: new LinkedNetwork({ roundTripMs }) });
    const [follower] = await cluster.followers();
    if (follower === undefined) throw new Error('the cluster has no follower');
    return new Side(follower.server, cluster);
  }

  async call(rpc: RpcName, request: Plain): Promise<NormalisedResponse> {
    const shape = methodShape(RPCS[rpc], rpc);
    try {
      return normaliseResponse(rpc, request, await this.#client.unaryBytes(shape.path, encode(shape.request, request)));
    } catch (error) {
      if (error instanceof RpcError) return { error: `${error.code} ${error.message}` };
      throw error;
    }
  }

  stream(number: number): WatchTrack {
    let track = this.#streams.get(number);
    if (!track) {
      track = new WatchTrack(this.#client);
      this.#streams.set(number, track);
    }
    return track;
  }

  async restart(): Promise<void> {
    this.#closeStreams();
    this.#client.close();
    await this.server.kill();
    await this.server.restart();
    this.#client = new RawClient(this.server.endpoint);
  }

  async stop(): Promise<void> {
    this.#closeStreams();
    this.#client.close();
    await (this.#cluster ?? this.server).stop();
  }

  #closeStreams(): void {
    for (const track of this.#streams.values()) track.close();
    this.#streams.clear();
  }
}
