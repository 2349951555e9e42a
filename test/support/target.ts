import { afterAll, afterEach, beforeAll, describe, type TestContext } from 'vitest';
import { startQuorate } from './quorate-process.ts';
import { RawClient } from './raw-client.ts';
import { startEtcd } from './real-etcd.ts';
import type { ServerKind, ServerOptions, ServerProcess } from './server-process.ts';

/**
 * One server that a suite runs against. The same tests run on etcd and on quorate. Where etcd's versions differ, the
 * expectation depends on the version that the target reports. Its kind matters only for quorate's few intentional
 * differences.
 */
export class Target {
  readonly kind: ServerKind;
  readonly server: ServerProcess;
  readonly client: RawClient;
  /** As in Maintenance.Status, e.g. `3.5.30`. */
  readonly version: string;
  readonly clusterId: bigint;
  readonly memberId: bigint;
  #prefixes = 0;

  private constructor(
    server: ServerProcess,
    client: RawClient,
    ids: { version: string; cluster: bigint; member: bigint },
  ) {
    this.kind = server.kind;
    this.server = server;
    this.client = client;
    this.version = ids.version;
    this.clusterId = ids.cluster;
    this.memberId = ids.member;
  }

  static async start(kind: ServerKind, options: ServerOptions = {}): Promise<Target> {
    const server = await (kind === 'etcd' ? startEtcd(options) : startQuorate(options));
    try {
      const client = new RawClient(server.endpoint);
      const { version, header } = await client.status();
      return new Target(server, client, { version, cluster: header.cluster_id, member: header.member_id });
    } catch (error) {
      await server.stop();
      throw error;
    }
  }

  async stop(): Promise<void> {
    this.client.close();
    await this.server.stop();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  /** True when the target reports `minimum` (e.g. `3.6` or `3.6.6`) or later. */
  atLeast(minimum: string): boolean {
    const own = this.version.split(/[.+-]/).map(Number);
    for (const [i, wanted] of minimum.split('.').map(Number).entries()) {
      const part = own[i] ?? 0;
      if (part !== wanted) return part > wanted;
    }
    return true;
  }

  /**
   * True for a real etcd server of `minimum` or later. For cases in which quorate deliberately behaves like earlier
   * versions (see docs/compatibility.md).
   */
  isEtcdSince(minimum: string): boolean {
    return this.kind === 'etcd' && this.atLeast(minimum);
  }

  /** Ends the test as skipped, with the reason in the output, on a target older than `minimum`. */
  requires(context: TestContext, minimum: string, what: string): void {
    if (this.atLeast(minimum)) return;
    const reason = `${what} needs etcd ${minimum}; ${this.kind} reports ${this.version}`;
    context.skip(reason);
  }

  /** A key prefix that no other test of this server uses; ends in `/`. */
  prefix(): string {
    return `t${++this.#prefixes}/`;
  }
}

export type TargetGetter = () => Target;

/**
 * The servers that TARGET names: quorate (the default), etcd or both. On etcd a test runs no quorate code and only
 * validates its own expectations, so CI leaves that to the release check.
 */
export function targetKinds(): ServerKind[] {
  const wanted = process.env['TARGET'] ?? 'quorate';
  if (wanted === 'etcd' || wanted === 'quorate') return [wanted];
  if (wanted !== 'both') throw new Error(`TARGET must be etcd, quorate or both, not ${wanted}`);
  return ['etcd', 'quorate'];
}

/**
 * Declares the same tests for every target. Each call starts one server per target, with `options`. The tests share
 * that server and isolate themselves by key prefix.
 */
export function describeTargets(name: string, body: (target: TargetGetter) => void, options: ServerOptions = {}): void {
  for (const kind of targetKinds()) {
    describe(`${name} [${kind}]`, () => {
      let started: Target | undefined;
      beforeAll(async () => {
        started = await Target.start(kind, options);
      });
      let ended = false;
      afterEach((context) => {
        if (!started || started.server.running || ended) return;
        ended = true;
        console.error(`${kind} ended during or before: ${context.task.name}\n${started.server.logTail(20)}`);
      });
      afterAll(async () => {
        await started?.stop();
      });
      body(() => {
        if (!started) throw new Error('the target exists only while tests run');
        return started;
      });
    });
  }
}
