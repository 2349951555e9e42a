/** A measured server: its process, its data directory, and their operating system statistics. */
import { MemberProcess, withoutEtcdVariables } from '../../scripts/cluster/member-process.ts';
import { freePort } from '../../test/support/free-port.ts';
import type { ServerKind } from '../../test/support/server-process.ts';
import { CallError, Client } from '../load/client.ts';
import { clientUrl } from '../load/client-tls.ts';
import { type LoopFigures, LoopProbeClient } from './loop-probe-client.ts';
import { anonymousBytes, type CpuSeconds, cpuSeconds, mainThreadSeconds, writtenBytes } from './proc.ts';

export type { ServerKind };

/** A column of the results. The baseline is the quorate of another checkout. */
export type Contender = ServerKind | 'baseline';

export interface ServerSpec {
  readonly contender: Contender;
  readonly kind: ServerKind;
  readonly version: string;
  readonly file: string;
  /** The arguments before the flags. `probe` adds the event-loop monitor, if the server has one. */
  readonly args: (probe: boolean) => readonly string[];
  /** Flags for every server of the run. */
  readonly flags?: readonly string[];
  /** Whether those flags enable TLS between members. */
  readonly hasSecurePeers?: boolean;
  /** For a client in another process, if those flags demand a certificate. */
  readonly clientFiles?: { readonly caFile: string; readonly certFile: string; readonly keyFile: string };
  readonly env: Readonly<Record<string, string>>;
  /** The command with the offline subcommands: quorate or etcdutl. */
  readonly tool?: readonly string[];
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
  /** The member's name, ports and cluster. Default: a single member on free ports. */
  readonly place?: MemberPlace;
}

export interface MemberPlace {
  readonly name: string;
  readonly port: number;
  readonly peerPort: number;
  /** Where the member listens, if a link leads there from `peerPort`. */
  readonly listenPeerPort?: number;
  /** As --initial-cluster takes it. */
  readonly initialCluster: string;
  /** The member joins a running cluster as a learner, and counts as healthy once it serves serializable ranges. */
  readonly isLearner?: boolean;
  /** Peer connections use TLS. The flags name the certificates. */
  readonly hasSecurePeers?: boolean;
}

const HEALTHY_POLL_MS = 2;
const HEALTHY_DEADLINE_MS = 600_000;
const STOP_DEADLINE_MS = 20_000;

export class Server {
  readonly kind: ServerKind;
  readonly port: number;
  readonly dataDir: string;
  /** The time from starting the process until it served a linearizable range. */
  readonly healthyMs: number;
  readonly #process: MemberProcess;
  readonly #loop: LoopProbeClient | undefined;

  static async start(spec: ServerSpec, options: StartOptions): Promise<Server> {
    const place = options.place ?? (await newPlace('bench', spec.hasSecurePeers));
    const { name, port, initialCluster, isLearner = false } = place;
    const { dataDir, logFile, wrapper = [], flags = [] } = options;
    const probe = options.probe === true && spec.kind === 'quorate';
    const state = isLearner ? 'existing' : 'new';
    const listenPeerUrl = peerUrlOf({ ...place, peerPort: place.listenPeerPort ?? place.peerPort });
    const startedMs = performance.now();
    const launched = new MemberProcess(
      { name, dataDir, clientUrl: clientUrl(port), peerUrl: peerUrlOf(place), listenPeerUrl, initialCluster, state },
      {
        command: [...wrapper, spec.file, ...spec.args(probe)],
        flags: [...(spec.flags ?? []), ...flags],
        env: { ...spec.env, ...withoutEtcdVariables() },
        logFile,
        ipc: probe,
      },
    );
    if (launched.pid !== undefined) options.onSpawned?.(launched.pid);
    try {
      await launched.untilReady(() => servesRange(port, isLearner), HEALTHY_DEADLINE_MS, HEALTHY_POLL_MS);
    } catch (error) {
      await launched.kill();
      throw new Error(`${spec.kind} did not start: ${String(error)}`, { cause: error });
    }
    const healthyMs = performance.now() - startedMs;
    return new Server(spec.kind, options.dataDir, port, healthyMs, launched, probe);
  }

  private constructor(
    kind: ServerKind,
    dataDir: string,
    port: number,
    healthyMs: number,
    launched: MemberProcess,
    probe: boolean,
  ) {
    this.kind = kind;
    this.dataDir = dataDir;
    this.port = port;
    this.healthyMs = healthyMs;
    this.#process = launched;
    this.#loop = probe ? new LoopProbeClient(launched.child) : undefined;
  }

  /** Memory that no file backs, so that the kernel cannot drop it. */
  anonymousBytes(): Promise<number> {
    return anonymousBytes(this.pid);
  }

  /** User and system time of all its threads since it started. */
  cpuSeconds(): Promise<number> {
    return cpuSeconds(this.pid);
  }

  /** Shows whether the server writes. Not a measure of what reaches the device. */
  writtenBytes(): Promise<number> {
    return writtenBytes(this.pid);
  }

  mainThreadSeconds(): Promise<CpuSeconds> {
    return mainThreadSeconds(this.pid);
  }

  /** Runs `work`, and also returns the event-loop figures meanwhile, or undefined if the server has no event loop. */
  async loopDuring<T>(work: () => Promise<T>): Promise<readonly [T, LoopFigures | undefined]> {
    await this.#loop?.reset();
    const result = await work();
    return [result, await this.#loop?.read()];
  }

  /** 0 without the probe. */
  async fullCollections(): Promise<number> {
    return (await this.#loop?.read())?.fullCollections ?? 0;
  }

  freeze(): void {
    process.kill(this.pid, 'SIGSTOP');
  }

  async pausedDuring(work: () => Promise<void>): Promise<void> {
    this.freeze();
    await work().finally(() => this.#process.child.kill('SIGCONT'));
  }

  stop(): Promise<void> {
    return this.#process.stop(STOP_DEADLINE_MS);
  }

  kill(): Promise<void> {
    return this.#process.kill();
  }

  get running(): boolean {
    return this.#process.pid !== undefined;
  }

  get pid(): number {
    const { pid } = this.#process;
    if (pid === undefined) throw new Error(`${this.kind} is not running`);
    return pid;
  }
}

/** Free ports for a member whose initial cluster is itself. */
export async function newPlace(name: string, hasSecurePeers = false): Promise<MemberPlace> {
  const [port, peerPort] = [await freePort(), await freePort()];
  return { name, port, peerPort, hasSecurePeers, initialCluster: `${name}=${peerUrlOf({ peerPort, hasSecurePeers })}` };
}

export function peerUrlOf({ peerPort, hasSecurePeers }: Pick<MemberPlace, 'peerPort' | 'hasSecurePeers'>): string {
  return `${hasSecurePeers === true ? 'https' : 'http'}://127.0.0.1:${peerPort}`;
}

async function servesRange(port: number, serializable: boolean): Promise<boolean> {
  try {
    const client = await Client.open(port);
    await client.range({ key: Uint8Array.of(0x68), serializable }).finally(() => client.close());
    return true;
  } catch (error) {
    if (error instanceof CallError || (error as NodeJS.ErrnoException).code === 'ECONNREFUSED') return false;
    throw error;
  }
}
