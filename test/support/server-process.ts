import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type MemberConfig, MemberProcess, withoutEtcdVariables } from '../../scripts/cluster/member-process.ts';
import { messageOf } from '#core/base/thrown.ts';
import { freePort } from './free-port.ts';
import { WAIT_MS } from './until.ts';

export type ServerKind = 'etcd' | 'quorate';

export interface ServerOptions {
  /** Additional flags, e.g. `--quota-backend-bytes=1000000`. A later flag overrides an earlier one. */
  readonly flags?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /** Kept after stop() when given; otherwise a temporary one that stop() removes. */
  readonly dataDir?: string;
  readonly name?: string;
  /** Its addresses and its cluster. Default: a single member on free ports. */
  readonly member?: Partial<Omit<MemberConfig, 'name' | 'dataDir'>>;
  readonly readyTimeoutMs?: number | undefined;
  /** Everything that the process writes is appended here, over all its restarts. */
  readonly logPath?: string | undefined;
  /** Uses an https client URL. `flags` must name the certificate. */
  readonly isSecure?: boolean;
}

export interface Command {
  readonly kind: ServerKind;
  readonly file: string;
  readonly args: readonly string[];
}

const READY_MESSAGE = '"ready to serve client requests"';
const READY_POLL_MS = 5;

/** A server under test, as a process on 127.0.0.1 with its own ports. */
export class ServerProcess {
  readonly kind: ServerKind;
  readonly name: string;
  readonly dataDir: string;
  readonly clientPort: number;
  readonly peerPort: number;
  #command: Command;
  readonly #options: ServerOptions;
  readonly #ownsDataDir: boolean;
  /** The current or last run. */
  #process: MemberProcess | undefined;

  private constructor(command: Command, options: ServerOptions, dataDir: string, ports: readonly [number, number]) {
    this.kind = command.kind;
    this.name = options.name ?? 'n1';
    this.dataDir = dataDir;
    this.#ownsDataDir = options.dataDir === undefined;
    [this.clientPort, this.peerPort] = ports;
    this.#command = command;
    this.#options = options;
  }

  /** Starts the server and resolves when it serves. */
  static async start(command: Command, options: ServerOptions = {}): Promise<ServerProcess> {
    const dataDir = options.dataDir ?? (await mkdtemp(join(tmpdir(), `${command.kind}-test-`)));
    const server = new ServerProcess(command, options, dataDir, [await freePort(), await freePort()]);
    try {
      await server.restart();
      return server;
    } catch (error) {
      await server.stop();
      throw error;
    }
  }

  /** A server that does not run yet: restart() starts it. `member` or `flags` must name its addresses. */
  static prepare(command: Command, options: ServerOptions & { readonly dataDir: string }): ServerProcess {
    const portOf = (url: string | undefined): number => (url === undefined ? 0 : Number(new URL(url).port));
    const { clientUrl, peerUrl } = options.member ?? {};
    return new ServerProcess(command, options, options.dataDir, [portOf(clientUrl), portOf(peerUrl)]);
  }

  get clientUrl(): string {
    return (
      this.#options.member?.clientUrl ??
      `${this.#options.isSecure === true ? 'https' : 'http'}://127.0.0.1:${this.clientPort}`
    );
  }

  get endpoint(): string {
    return new URL(this.clientUrl).host;
  }

  get pid(): number | undefined {
    return this.#process?.pid;
  }

  get running(): boolean {
    return this.pid !== undefined;
  }

  /** The last lines the process wrote, stdout and stderr together. */
  logTail(lines?: number): string {
    return this.#process?.logTail(lines) ?? '';
  }

  /** Starts the process (again) on the same ports and data directory, with `more` flags; it must not be running. */
  async restart(more: readonly string[] = []): Promise<void> {
    if (this.running) throw new Error(`${this.kind} is still running`);
    const { kind, name, dataDir, clientUrl } = this;
    const { member, flags = [], env, logPath, readyTimeoutMs = 2 * WAIT_MS } = this.#options;
    let isReady = false;
    const launched = new MemberProcess(
      { name, dataDir, clientUrl, peerUrl: `http://127.0.0.1:${this.peerPort}`, ...member },
      {
        command: [this.#command.file, ...this.#command.args],
        flags: [...flags, ...more],
        // Every test must pass with any number of reader threads.
        env: { ...withoutEtcdVariables(kind === 'quorate' ? 'ETCD_READER_THREADS' : undefined), ...env },
        logFile: logPath,
        onLine: (line) => (isReady ||= line.includes(READY_MESSAGE)),
      },
    );
    this.#process = launched;
    try {
      await launched.untilReady(() => isReady, readyTimeoutMs, READY_POLL_MS);
    } catch (error) {
      await launched.kill();
      throw new Error(`${kind} ${messageOf(error)}`, { cause: error });
    }
  }

  /** Stops the server with SIGTERM, runs `whileStopped`, and starts another version on the same data. */
  async replaceWith(command: Command, whileStopped?: () => Promise<unknown>): Promise<void> {
    this.signal('SIGTERM');
    await this.exited();
    await whileStopped?.();
    this.#command = command;
    await this.restart();
  }

  /** SIGKILL, as a crash; resolves when the process is gone. */
  async kill(): Promise<void> {
    await this.#process?.kill();
  }

  signal(signal: NodeJS.Signals): void {
    this.#process?.child.kill(signal);
  }

  /** Resolves when the process has ended for whatever reason, with its exit code; null after a signal. */
  exited(): Promise<number | null> {
    return this.#process?.exited ?? Promise.resolve(null);
  }

  /** Stops the process permanently and removes a temporary data directory. */
  async stop(): Promise<void> {
    await this.kill();
    if (this.#ownsDataDir) await rm(this.dataDir, { recursive: true, force: true });
  }
}
