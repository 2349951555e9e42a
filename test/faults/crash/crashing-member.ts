import type { SeededRandom } from '#core/base/random.ts';
import { RawClient } from '../../support/raw-client.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { Load, type LoadResult } from './load.ts';
import { CrashVerifier, type RoundReport } from './verify.ts';

const WRITERS = 12;

/** A single member that is repeatedly killed under load, and the model of its history. */
export class CrashingMember {
  readonly server: ServerProcess;
  readonly verifier = new CrashVerifier();
  #nextId = 0;

  constructor(server: ServerProcess) {
    this.server = server;
  }

  /** Kills the member when `wait` resolves. The load compacts only up to `compactUpTo`. */
  async killUnderLoad(
    random: SeededRandom,
    compactUpTo: number,
    wait: (load: Load) => Promise<void>,
  ): Promise<LoadResult> {
    const load = new Load(random.below(2 ** 32), this.#nextId, compactUpTo);
    const killed = wait(load)
      .then(() => this.server.kill())
      .finally(() => load.stop());
    const [result] = await Promise.all([load.run(this.server.endpoint, WRITERS), killed]);
    this.#nextId += result.writes.length;
    return result;
  }

  /** Checks the history of a server that has started on the member's data. */
  verify(load: LoadResult, server = this.server): Promise<RoundReport> {
    return this.withClient((client) => this.verifier.check(client, load), server);
  }

  async withClient<T>(use: (client: RawClient) => Promise<T>, server = this.server): Promise<T> {
    using client = new RawClient(server.endpoint);
    return await use(client);
  }
}
