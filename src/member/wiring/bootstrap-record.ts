/**
 * `--bootstrap-configmap`: records outside the data directory which members have run. All pods of a StatefulSet keep the flags
 * of the first install, so only this record distinguishes a pod that has lost its volume from one that starts for the first time.
 *
 * Invariant: a member that bootstraps is recorded before it sends a message or serves a client. The ConfigMap maps each member's
 * name to its cluster ID. Each member also records the peers that have served, which may predate the ConfigMap.
 */
import { isUnused } from '#adapters/backup/catalog.ts';
import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '#core/base/thrown.ts';
import type { OpenedLog } from '../bootstrap/open-log.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import type { Member } from '#core/membership/member.ts';
import { ConfigMap } from '#adapters/platform/config-map.ts';
import { sha1 } from '#adapters/platform/sha1.ts';
import type { Logger } from '#core/ports/logger.ts';
import { usedBackupError } from '../restore/bootstrap-guard.ts';
import { listWithin } from '../restore/list-within.ts';
import { BOOTSTRAP_TERM, bootstrap } from '#server/raft/bootstrap.ts';
import { abortable } from '#server/sleep.ts';

const RETRY_MS_MIN = 100;
const RETRY_MS_MAX = 10_000;
/** A running member records itself again, because `kubectl replace` empties the ConfigMap. */
const REFRESH_MS = 60_000;
const LIST_TIMEOUT_MS = 60_000;
/** What the API server accepts as a key of a ConfigMap. */
const KEY = /^[\w.-]+$/;

export interface RecordedMember extends Pick<OpenedLog, 'clusterId' | 'hardState'> {
  readonly cluster: { members(): readonly Member[] };
}

export class BootstrapRecord {
  readonly #config: ServerConfig;
  readonly #configMap: ConfigMap;
  readonly #logger: Logger;
  readonly #refreshMs: number;
  /** Ends the retries and the refreshing. */
  readonly #signal: AbortSignal;

  static open(config: ServerConfig, name: string, logger: Logger, signal: AbortSignal): BootstrapRecord {
    try {
      return new BootstrapRecord(config, new ConfigMap(name), logger, signal);
    } catch (error) {
      throw new Error(`--bootstrap-configmap=${name}: ${messageOf(error)}`, { cause: error });
    }
  }

  constructor(config: ServerConfig, configMap: ConfigMap, logger: Logger, signal: AbortSignal, refreshMs = REFRESH_MS) {
    this.#signal = signal;
    this.#refreshMs = refreshMs;
    this.#config = config;
    this.#configMap = configMap;
    this.#logger = logger;
  }

  /** The state with which a member without data must start. Rejects if it has no cluster to get its data from. */
  async initialClusterState(): Promise<ServerConfig['initialClusterState']> {
    const config = this.#config;
    const { name, initialCluster, initialClusterToken } = config;
    const recorded = await this.#retrying('read the ConfigMap', () => this.#configMap.read());
    if (Object.keys(recorded).length === 0) await this.#refuseUsedBackup();
    const clusterId = bootstrap(sha1, initialCluster, initialClusterToken, name).clusterId.toString(16);
    // After a change of --initial-cluster, the added members could form a second cluster.
    const isOtherCluster = Object.values(recorded).some((id) => id !== clusterId);
    if (!Object.hasOwn(recorded, name) && !isOtherCluster) return 'new';
    const { name: record, namespace } = this.#configMap;
    const cause = `${config.dataDir} has no data, but ConfigMap ${record} records that this cluster has run before`;
    const advice = `restore a backup, or start an empty cluster with: kubectl patch -n ${namespace} configmap ${record} -p '{"data":null}'`;
    if (initialCluster.length === 1) throw new Error(`${cause}: ${advice}`);
    this.#logger.warn('joining the cluster instead of bootstrapping it', { cause, 'if-all-data-is-lost': advice });
    return 'existing';
  }

  /** Call before the member starts. A member that has seen a leader does not wait, so that it can restart without the API server. */
  async add({ clusterId, hardState, cluster }: RecordedMember): Promise<void> {
    const update = (): Promise<void> => {
      const served = cluster.members().filter(({ name, clientURLs }) => clientURLs.length > 0 && KEY.test(name));
      const names = [this.#config.name, ...served.map(({ name }) => name)];
      return this.#configMap.merge(Object.fromEntries(names.map((name) => [name, clusterId.toString(16)])));
    };
    const first = this.#retrying('update the ConfigMap', update);
    const repeat = async (): Promise<void> => {
      for (;;) {
        await sleep(this.#refreshMs, undefined, { signal: this.#signal });
        await this.#retrying('update the ConfigMap', update);
      }
    };
    // Only the signal makes these reject.
    first.then(repeat).catch(() => {});
    if (hardState.term <= BOOTSTRAP_TERM) await first;
  }

  async #retrying<T>(action: string, call: () => Promise<T>): Promise<T> {
    for (let retryMs = RETRY_MS_MIN; ; retryMs = Math.min(2 * retryMs, RETRY_MS_MAX)) {
      try {
        return await abortable(call(), this.#signal);
      } catch (error) {
        this.#signal.throwIfAborted();
        this.#logger.warn(`--bootstrap-configmap: cannot ${action}; retrying`, {
          configmap: this.#configMap.name,
          error: messageOf(error),
        });
      }
      await sleep(retryMs, undefined, { signal: this.#signal });
    }
  }

  /** The record is lost with its namespace. An empty cluster would then become the backup's newest generation. */
  async #refuseUsedBackup(): Promise<void> {
    const { backup, dataDir } = this.#config;
    if (backup === undefined) return;
    const generations = await this.#retrying('list the backup', () =>
      listWithin(backup.to, LIST_TIMEOUT_MS, this.#signal),
    );
    if (isUnused(generations)) return;
    throw usedBackupError(dataDir, backup.to, 'restore it, or choose another --backup-to');
  }
}
