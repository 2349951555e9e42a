/** A server under measurement: a process, its data directory, and what the operating system says about both. */
import { type ChildProcess, spawn } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { performance } from 'node:perf_hooks';
import { freePort } from '../../test/support/free-port.ts';
import { CallError, Client } from '../load/client.ts';
import { clientUrl } from '../load/client-tls.ts';
import { killAtExit } from './live-children.ts';
import { type LoopFigures, LoopProbeClient } from './loop-probe-client.ts';
import { anonymousBytes, type CpuSeconds, cpuSeconds, mainThreadSeconds, writtenBytes } from './proc.ts';

export type ServerKind = 'quorate' | 'etcd';

export interface ServerSpec {
  readonly kind: ServerKind;
  readonly version: string;
  readonly file: string;
  /** Before the flags; `probe`: with a monitor of the event loop, where there is one. */
  readonly args: (probe: boolean) => readonly string[];
  /** Of every server of the run. */
  readonly flags?: readonly string[];
  /** Those flags let the members of a cluster talk over TLS. */
  readonly hasSecurePeers?: boolean;
  readonly env: Readonly<Record<string, string>>;
  /** The command that has the subcommand `snapshot restore`. */
  readonly restoreTool?: readonly string[];
}

export interface StartOptions {
  readonly dataDir: string;
  readonly logFile: string;
  readonly probe?: boolean;
  /** Called with its process id as soon as it has one. */
  readonly onSpawned?: (pid: number) => void;
  readonly flags?: readonly string[];
  /** A command prefix that ends in exec, so that the server keeps the process id. */
  readonly wrapper?: readonly string[];
  /** Its place in a cluster; without, it is alone, on ports that are free. */
  readonly place?: MemberPlace;
}

export interface MemberPlace {
  readonly name: string;
  readonly port: number;
  readonly peerPort: number;
  /** As --initial-cluster takes it. */
  readonly initialCluster: string;
  /** It joins a running cluster, as a learner: it is healthy when it answers serializable ranges. */
  readonly isLearner?: boolean;
  /** The members talk over TLS; the flags say with what. */
  readonly hasSecurePeers?: boolean;
}

const HEALTHY_POLL_MS = 2;
const HEALTHY_DEADLINE_MS = 600_000;
const STOP_DEADLINE_MS = 20_000;
const LOG_TAIL_CHARS = 3000;

export class Server {
  readonly kind: ServerKind;
  readonly port: number;
  readonly dataDir: string;
  /** From starting the process until it had answered a linearizable range. */
  readonly healthyMs: number;
  readonly #child: ChildProcess;
  readonly #exited: Promise<void>;
  readonly #loop: LoopProbeClient | undefined;

  static async start(spec: ServerSpec, options: StartOptions): Promise<Server> {
    const place = options.place ?? (await alone(spec.hasSecurePeers === true));
    const { port } = place;
    const log = openSync(options.logFile, 'a');
    const probe = options.probe === true && spec.kind === 'quorate';
    const startedMs = performance.now();
    const [file = spec.file, ...args] = [...(options.wrapper ?? []), spec.file, ...spec.args(probe)];
    const child = spawn(
      file,
      [...args, ...flags(options.dataDir, place), ...(spec.flags ?? []), ...(options.flags ?? [])],
      {
        stdio: ['ignore', log, log, ...(probe ? ['ipc' as const] : [])],
        env: { ...spec.env, ...withoutEtcdVariables(process.env) },
      },
    );
    closeSync(log);
    killAtExit(child);
    if (child.pid !== undefined) options.onSpawned?.(child.pid);
    const exited = new Promise<void>((resolve) => {
      child.once('exit', () => resolve());
      child.once('error', () => resolve());
    });
    const state = { ended: false };
    void exited.then(() => (state.ended = true));
    try {
      await untilHealthy(place, startedMs, () => state.ended);
    } catch (error) {
      child.kill('SIGKILL');
      await exited;
      const tail = (await readFile(options.logFile, 'utf8')).slice(-LOG_TAIL_CHARS);
      throw new Error(`${spec.kind} did not start: ${String(error)}\n${tail}`, { cause: error });
    }
    const healthyMs = performance.now() - startedMs;
    return new Server(spec.kind, options.dataDir, port, healthyMs, child, exited, probe);
  }

  private constructor(
    kind: ServerKind,
    dataDir: string,
    port: number,
    healthyMs: number,
    child: ChildProcess,
    exited: Promise<void>,
    probe: boolean,
  ) {
    this.kind = kind;
    this.dataDir = dataDir;
    this.port = port;
    this.healthyMs = healthyMs;
    this.#child = child;
    this.#exited = exited;
    this.#loop = probe ? new LoopProbeClient(child) : undefined;
  }

  /** Memory that no file backs, so that the kernel cannot drop it. */
  anonymousBytes(): Promise<number> {
    return anonymousBytes(this.#pid);
  }

  /** User and system time of all its threads since it started. */
  cpuSeconds(): Promise<number> {
    return cpuSeconds(this.#pid);
  }

  /** Shows whether the server writes. Not a measure of what reaches the device. */
  writtenBytes(): Promise<number> {
    return writtenBytes(this.#pid);
  }

  mainThreadSeconds(): Promise<CpuSeconds> {
    return mainThreadSeconds(this.#pid);
  }

  /** Runs `work`; with it, the event loop's figures meanwhile, undefined for a server that has no such loop. */
  async loopDuring<T>(work: () => Promise<T>): Promise<readonly [T, LoopFigures | undefined]> {
    await this.#loop?.reset();
    const result = await work();
    return [result, await this.#loop?.read()];
  }

  /** Asks it to end and waits until it is gone. */
  async stop(): Promise<void> {
    this.#child.kill('SIGTERM');
    const force = setTimeout(() => this.#child.kill('SIGKILL'), STOP_DEADLINE_MS);
    await this.#exited;
    clearTimeout(force);
  }

  async kill(): Promise<void> {
    this.#child.kill('SIGKILL');
    await this.#exited;
  }

  get #pid(): number {
    const { pid, exitCode, signalCode } = this.#child;
    if (pid === undefined || exitCode !== null || signalCode !== null) throw new Error(`${this.kind} is not running`);
    return pid;
  }
}

async function alone(hasSecurePeers: boolean): Promise<MemberPlace> {
  const [port, peerPort] = [await freePort(), await freePort()];
  return {
    name: 'bench',
    port,
    peerPort,
    initialCluster: `bench=${peerUrlOf({ peerPort, hasSecurePeers })}`,
    hasSecurePeers,
  };
}

export function peerUrlOf({ peerPort, hasSecurePeers }: Pick<MemberPlace, 'peerPort' | 'hasSecurePeers'>): string {
  return `${hasSecurePeers === true ? 'https' : 'http'}://127.0.0.1:${peerPort}`;
}

function flags(dataDir: string, place: MemberPlace): string[] {
  const { name, port, initialCluster, isLearner } = place;
  const url = clientUrl(port);
  const peerUrl = peerUrlOf(place);
  return [
    `--name=${name}`,
    `--data-dir=${dataDir}`,
    `--listen-client-urls=${url}`,
    `--advertise-client-urls=${url}`,
    `--listen-peer-urls=${peerUrl}`,
    `--initial-advertise-peer-urls=${peerUrl}`,
    `--initial-cluster=${initialCluster}`,
    ...(isLearner === true ? ['--initial-cluster-state=existing'] : []),
  ];
}

/** ETCD_* variables would configure the server behind the benchmark's back. */
export function withoutEtcdVariables(env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(env).filter(([name]) => !name.startsWith('ETCD')));
}

async function untilHealthy(place: MemberPlace, startedMs: number, ended: () => boolean): Promise<void> {
  const { port, isLearner: serializable = false } = place;
  for (;;) {
    if (ended()) throw new Error('the process ended');
    if (performance.now() - startedMs > HEALTHY_DEADLINE_MS) throw new Error(`not within ${HEALTHY_DEADLINE_MS} ms`);
    try {
      const client = await Client.open(port);
      try {
        await client.range({ key: Uint8Array.of(0x68), serializable });
        return;
      } finally {
        client.close();
      }
    } catch (error) {
      const notYet = error instanceof CallError || (error as NodeJS.ErrnoException).code === 'ECONNREFUSED';
      if (!notYet) throw error;
    }
    await new Promise((resolve) => setTimeout(resolve, HEALTHY_POLL_MS));
  }
}
