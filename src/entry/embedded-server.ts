/**
 * Implements the package's startServer(). It runs in the host's process, so it never exits, handles signals or reads
 * the environment.
 */
import { asError } from '#core/base/thrown.ts';
import { existsSync, mkdtempSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { createServer, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseCommandLine } from '#adapters/config/command-line.ts';
import { runServer, type RunningServer } from '#member/run-server.ts';
import { createLogger } from '#adapters/observability/logger.ts';
import type * as api from './public-api.ts';
import { checkOptionNames } from './option-names.ts';
import { storedPeerUrls } from './stored-peer-urls.ts';

const HOST = '127.0.0.1';
/** Another process may take a free port before a member binds it. */
const PORT_TRIES = 5;

type FlagValues = Readonly<Record<string, string | number | boolean>>;

export const startServer: typeof api.startServer = async (options = {}) => {
  checkOptionNames(options);
  const { members: count = 1, dataDir } = options;
  if (!Number.isInteger(count) || count < 1) throw new Error(`members: ${count} is not a positive integer`);
  const dir = dataDir ?? mkdtempSync(join(tmpdir(), 'quorate-'));
  const removeTemporary = async (): Promise<void> => {
    if (dataDir === undefined) await rm(dir, { recursive: true, force: true });
  };
  try {
    return serverOf(await startMembers(options, dir), removeTemporary);
  } catch (error) {
    await removeTemporary();
    throw error;
  }
};

/** If it rejects, no member is running. */
async function startMembers(options: api.ServerOptions, dir: string): Promise<EmbeddedMember[]> {
  const { members: count = 1, port } = options;
  const dataDirs = Array.from({ length: count }, (_, at) => (count === 1 ? dir : join(dir, nameOf(at, count))));
  // A sole member needs no particular peer port.
  const peerUrls = count === 1 ? undefined : storedPeerUrls(dataDirs);
  const isNewCluster = count > 1 && !dataDirs.some((dataDir) => existsSync(dataDir));
  for (let tries = 1; ; tries++) {
    const members = makeMembers(options, dataDirs, peerUrls, await freePorts(2 * count));
    try {
      await Promise.all(members.map((member) => member.start()));
      return members;
    } catch (error) {
      // This also cancels the starts that wait for the failed member.
      await all(members, (member) => member.stop()).catch(() => undefined);
      const isPortTaken = String(error).includes('EADDRINUSE') && port === undefined;
      const mayRetry = count === 1 || peerUrls !== undefined || isNewCluster;
      if (!isPortTaken || !mayRetry || tries === PORT_TRIES) throw error;
      // These directories hold only the peer ports of this attempt. No client has learned its endpoints.
      const written = dataDirs.filter((_, at) => isNewCluster && members[at]?.hasUsedDirectory === true);
      for (const dataDir of written) await rm(dataDir, { recursive: true, force: true });
    }
  }
}

function nameOf(at: number, count: number): string {
  return count === 1 ? 'default' : `member${at + 1}`;
}

function serverOf(members: readonly EmbeddedMember[], removeTemporary: () => Promise<void>): api.Server {
  const endpoints = members.map(({ endpoint }) => endpoint);
  return {
    endpoint: endpoints[0] ?? '',
    endpoints,
    members,
    stop: async () => {
      try {
        await all(members, (member) => member.stop());
      } finally {
        await removeTemporary();
      }
    },
  };
}

function makeMembers(
  options: api.ServerOptions,
  dataDirs: readonly string[],
  peerUrls: readonly string[] | undefined,
  free: readonly number[],
): EmbeddedMember[] {
  const { members: count = 1, dataDir, port, flags = {} } = options;
  const scheme = 'cert-file' in flags || flags['auto-tls'] === true ? 'https' : 'http';
  const peerScheme = 'peer-cert-file' in flags || flags['peer-auto-tls'] === true ? 'https' : 'http';
  const addresses = dataDirs.map((dir, at) => ({
    dir,
    name: nameOf(at, count),
    client: `${scheme}://${HOST}:${port === undefined ? free[at] : port + at}`,
    peer: peerUrls?.[at] ?? `${peerScheme}://${HOST}:${free[count + at]}`,
  }));
  const cluster = addresses.map(({ name, peer }) => `${name}=${peer}`).join(',');
  return addresses.map(({ dir, name, client, peer }) => {
    const own: FlagValues = {
      name,
      'data-dir': dir,
      'listen-client-urls': client,
      'advertise-client-urls': client,
      'listen-peer-urls': peer,
      'initial-advertise-peer-urls': peer,
      'initial-cluster': cluster,
    };
    const taken = Object.keys(flags).find((flag) => flag in own);
    if (taken !== undefined) throw new Error(`flags: startServer itself sets --${taken}`);
    // Temporary data need not survive a power failure.
    const defaults: FlagValues = dataDir === undefined ? { 'unsafe-no-fsync': true } : {};
    return new EmbeddedMember(name, client, { ...defaults, ...flags, ...own }, options.onLog);
  });
}

/** One start of a member, until it is stopped. */
interface Run {
  readonly server: Promise<RunningServer>;
  readonly starting: AbortController;
}

class EmbeddedMember implements api.Member {
  readonly name: string;
  readonly endpoint: string;
  /** A start has held the directory's lock. Until then, any files in it are another program's. */
  hasUsedDirectory = false;
  readonly #flags: FlagValues;
  readonly #onLog: ((line: string) => void) | undefined;
  /** Set while the member is starting or serving. */
  #running: Run | undefined;
  /** Resolves when every earlier run has released its ports and files. */
  #closed: Promise<unknown> = Promise.resolve();
  /** The member's fatal error, until stop() has reported it. */
  #failure: Error | undefined;

  constructor(name: string, endpoint: string, flags: FlagValues, onLog: ((line: string) => void) | undefined) {
    this.name = name;
    this.endpoint = endpoint;
    this.#flags = flags;
    this.#onLog = onLog;
  }

  async start(): Promise<void> {
    if (this.#running !== undefined) throw new Error(`${this.name} is already running`);
    const starting = new AbortController();
    const running = { starting, server: this.#closed.then(() => this.#open(starting)) };
    this.#running = running;
    try {
      await running.server;
    } catch (error) {
      if (this.#running === running) this.#running = undefined;
      // start() reports it, so stop() does not.
      if (this.#failure === error) this.#failure = undefined;
      throw error;
    }
  }

  async stop(): Promise<void> {
    this.#close(new Error(`${this.name} was stopped while it was starting`));
    await this.#closed;
    const failure = this.#failure;
    this.#failure = undefined;
    if (failure !== undefined) throw failure;
  }

  #open(starting: AbortController): Promise<RunningServer> {
    const words = Object.entries(this.#flags).map(([name, value]) => `--${name}=${value}`);
    const command = parseCommandLine(words, {}, noFile);
    if (command.kind !== 'run') throw new Error(command.kind === 'error' ? command.line : 'not a server');
    const output = { write: (line: string) => this.#onLog?.(line.trimEnd()), flush: () => undefined };
    // A run that is closing may still report, and must not end the next one.
    const end = (reason: Error): void => {
      if (this.#running?.starting === starting) this.#close(reason);
    };
    return runServer(command.config, {
      logger: createLogger(command.config.log, output),
      signal: starting.signal,
      catchesExceptions: true,
      onRunMark: () => (this.hasUsedDirectory = true),
      onFatal: (what, error) => {
        const failure = new Error(`${this.name}: ${what}: ${error.message}`, { cause: error });
        this.#failure ??= failure;
        end(failure);
      },
      onRemoved: () => end(new Error(`${this.name} was removed from the cluster`)),
    });
  }

  /** Stops the member. If it is still starting, start() rejects with `reason`. */
  #close(reason: Error): void {
    const running = this.#running;
    if (running === undefined) return;
    this.#running = undefined;
    running.starting.abort(reason);
    this.#closed = running.server
      .then(
        (server) => server.stop(),
        () => {},
      )
      .catch((error: unknown) => (this.#failure ??= asError(error)));
  }
}

/** Runs `work` on all members concurrently. Waits for all of them, then rejects with the first failure, if any. */
async function all(members: readonly EmbeddedMember[], work: (member: EmbeddedMember) => Promise<void>): Promise<void> {
  const outcomes = await Promise.allSettled(members.map(work));
  const failed = outcomes.find((outcome) => outcome.status === 'rejected');
  if (failed !== undefined) throw failed.reason;
}

function noFile(path: string): never {
  throw new Error(`${path} is not read: give its options as flags`);
}

async function freePorts(count: number): Promise<number[]> {
  const servers = Array.from({ length: count }, () => createServer());
  try {
    // All sockets are open at the same time, so that the ports are distinct.
    await Promise.all(servers.map((server) => new Promise<void>((resolve) => server.listen(0, HOST, resolve))));
    return servers.map((server) => (server.address() as AddressInfo).port);
  } finally {
    await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))));
  }
}
