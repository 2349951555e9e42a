/** The server's implementations of HealthSource. */
import { rangeOf } from '#core/apply/range-of.ts';
import { EMPTY } from '#core/base/bytes.ts';
import { diskStalled, walDeleted } from '#core/base/etcd-error.ts';
import { AlarmType } from '#core/gen/rpc.ts';
import type { HealthSource } from '#adapters/http/health-source.ts';
import { SELF } from '#server/callers/caller.ts';
import type { Server } from '#server/core.ts';
import type { KvApi } from '#server/api/kv-api.ts';
import { may, type MemberStatus } from '#server/status.ts';

const PROBE_KEY = new Uint8Array([0x00]);

type ServerHealthDeps = Pick<Server, 'alarms' | 'cluster' | 'core' | 'disk' | 'memberId' | 'node'>;

export class ServerHealth implements HealthSource {
  readonly #server: ServerHealthDeps;
  readonly #kv: Pick<KvApi, 'range'>;
  readonly #status: () => MemberStatus;

  constructor(server: ServerHealthDeps, kv: Pick<KvApi, 'range'>, status: () => MemberStatus) {
    this.#server = server;
    this.#kv = kv;
    this.#status = status;
  }

  alarms(): readonly string[] {
    const names = Object.entries(AlarmType);
    return this.#server.alarms
      .list(AlarmType.NONE)
      .map(({ alarm }) => names.find(([, value]) => value === alarm)?.[0] ?? 'UNKNOWN');
  }

  hasLeader(): boolean {
    return this.#server.node.leader !== 0n;
  }

  isLearner(): boolean {
    const { cluster, memberId } = this.#server;
    return cluster.member(memberId)?.isLearner ?? false;
  }

  isUnavailable(): boolean {
    return this.#server.core.isUnavailable;
  }

  isWalDeleted(): boolean {
    return this.#server.disk.isWalDeleted;
  }

  /** Liveness. A restart does not cure a stalled disk, and a read from it could block the main thread. */
  async serializableRead(): Promise<unknown> {
    return this.#server.disk.isStalled ? undefined : this.#read(true);
  }

  /** Readiness. A stall fails it at once, even while the read is waiting. */
  async linearizableRead(): Promise<unknown> {
    const refusal = this.#refusal();
    if (refusal !== undefined) throw refusal;
    const refused = Promise.withResolvers<never>();
    const unsubscribe = this.#server.disk.onChange(() => {
      const later = this.#refusal();
      if (later !== undefined) refused.reject(later);
    });
    try {
      return await Promise.race([refused.promise, this.#read(false)]);
    } finally {
      unsubscribe();
    }
  }

  #refusal(): Error | undefined {
    const status = this.#status();
    if (may(status, 'reportReady')) return undefined;
    if (status.isWalDeleted) return walDeleted();
    return status.isStalled ? diskStalled() : new Error('the member is restarting to repair damaged data');
  }

  async #read(serializable: boolean): Promise<unknown> {
    return this.#kv.range(SELF, { ...rangeOf(PROBE_KEY, EMPTY), limit: 1, serializable, keysOnly: true });
  }
}

/**
 * A health source that is available from process start. Until the member is open, it reports live but not ready: there
 * is no data to read yet, and a restart would only begin the startup again.
 */
export class HealthFromStart implements HealthSource {
  member: HealthSource | undefined;

  alarms(): readonly string[] {
    return this.member?.alarms() ?? [];
  }

  hasLeader(): boolean {
    return this.member?.hasLeader() ?? false;
  }

  isLearner(): boolean {
    return this.member?.isLearner() ?? false;
  }

  async serializableRead(): Promise<unknown> {
    return this.member?.serializableRead();
  }

  async linearizableRead(): Promise<unknown> {
    if (this.member === undefined) throw new Error('the member is still opening its data');
    return this.member.linearizableRead();
  }
}
