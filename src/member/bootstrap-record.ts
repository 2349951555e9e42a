/**
 * `--bootstrap-configmap`: records outside the data directory which members have run. All pods of a StatefulSet keep the flags
 * of the first install, so only this record distinguishes a pod that has lost its volume from one that starts for the first time.
 *
 * Invariant: a member that bootstraps is recorded before it sends a message or serves a client. The ConfigMap maps each member's
 * name to its cluster ID.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '../base/thrown.ts';
import type { OpenedLog } from '../bootstrap/open-log.ts';
import type { ServerConfig } from '../config/server-config.ts';
import { ConfigMap } from '../platform/config-map.ts';
import { NodeFileSystem } from '../platform/node-file-system.ts';
import { sha1 } from '../platform/sha1.ts';
import type { Logger } from '../ports/logger.ts';
import { isBlank } from '../restore/blank-directory.ts';
import { BOOTSTRAP_TERM, bootstrap } from '../server/raft/bootstrap.ts';
import { walExists } from '../storage/wal/open.ts';

const RETRY_MS_MIN = 100;
const RETRY_MS_MAX = 10_000;

export class BootstrapRecord {
  readonly #config: ServerConfig;
  readonly #configMap: ConfigMap;
  readonly #logger: Logger;
  readonly #stopping = new AbortController();

  static open(config: ServerConfig, name: string, logger: Logger): BootstrapRecord {
    try {
      return new BootstrapRecord(config, new ConfigMap(name), logger);
    } catch (error) {
      throw new Error(`--bootstrap-configmap=${name}: ${messageOf(error)}`, { cause: error });
    }
  }

  constructor(config: ServerConfig, configMap: ConfigMap, logger: Logger) {
    this.#config = config;
    this.#configMap = configMap;
    this.#logger = logger;
  }

  /** The state with which the member must start. Rejects if a sole member has lost its data. */
  async initialClusterState(): Promise<ServerConfig['initialClusterState']> {
    const config = this.#config;
    const { name, walDir, initialCluster, initialClusterToken, initialClusterState } = config;
    const hasData = walExists({ fs: new NodeFileSystem(), dir: walDir }) || !isBlank(config);
    if (initialClusterState === 'existing' || hasData) return initialClusterState;
    const recorded = await this.#retrying('read', () => this.#configMap.read());
    const clusterId = bootstrap(sha1, initialCluster, initialClusterToken, name).clusterId.toString(16);
    // After a change of --initial-cluster, the added members could form a second cluster.
    const isOtherCluster = Object.values(recorded).some((id) => id !== clusterId);
    if (!Object.hasOwn(recorded, name) && !isOtherCluster) return 'new';
    if (initialCluster.length === 1) throw this.#refusal();
    this.#logger.warn('this member has no data, and its cluster has run before: joining it', {
      configmap: this.#configMap.name,
    });
    return 'existing';
  }

  /** Call before the member starts. A member that has seen a leader does not wait, so that it can restart without the API server. */
  async add({ clusterId, hardState }: Pick<OpenedLog, 'clusterId' | 'hardState'>): Promise<void> {
    const data = { [this.#config.name]: clusterId.toString(16) };
    const added = this.#retrying('update', () => this.#configMap.merge(data));
    if (hardState.term <= BOOTSTRAP_TERM) return added;
    // Only stop() makes it reject.
    added.catch(() => {});
  }

  stop(): void {
    this.#stopping.abort();
  }

  async #retrying<T>(action: string, call: () => Promise<T>): Promise<T> {
    for (let retryMs = RETRY_MS_MIN; ; retryMs = Math.min(2 * retryMs, RETRY_MS_MAX)) {
      try {
        return await call();
      } catch (error) {
        this.#logger.warn(`cannot ${action} the ConfigMap of --bootstrap-configmap: retrying`, {
          configmap: this.#configMap.name,
          error: messageOf(error),
        });
      }
      await sleep(retryMs, undefined, { signal: this.#stopping.signal });
    }
  }

  #refusal(): Error {
    const { name, namespace } = this.#configMap;
    return new Error(
      `${this.#config.dataDir} has no data, but ConfigMap ${name} records that this cluster has run before. Restore a backup, or ` +
        `start an empty cluster with: kubectl patch -n ${namespace} configmap ${name} -p '{"data":null}'`,
    );
  }
}
