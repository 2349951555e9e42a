/**
 * Implements the package's startServer(). It runs in the host's process, so it never exits, handles signals or reads
 * the environment.
 */
import { asError } from '#core/base/thrown.ts';
import { mkdtempSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { createServer, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseCommandLine } from '#adapters/config/command-line.ts';
import { runServer, type RunningServer } from '../embed.ts';
import { createLogger } from '#adapters/observability/logger.ts';
import type * as api from '../public-api.ts';

const HOST = '127.0.0.1';
/** Another process may take a free port before a member binds it. */
const PORT_TRIES = 5;

type FlagValues = Readonly<Record<string, string | number | boolean>>;

const OPTION_NAMES = Object.keys({
  members: true,
  dataDir: true,
  port: true,
  flags: true,
  onLog: true,
} satisfies Record<keyof api.ServerOptions, true>);

export const startServer: typeof api.startServer = async (options = {}) => {
  warnOfUnknownOptions(options);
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

/** A process warning, because there is no log without `onLog`. Not an error: earlier releases accepted any option. */
function warnOfUnknownOptions(options: api.ServerOptions): void {
  for (const name of Object.keys(options)) {
    if (OPTION_NAMES.includes(name)) continue;
    process.emitWarning(
      `quorate: startServer() ignores the unknown option '${name}'; its options are ${OPTION_NAMES.join(', ')}`,
      { code: 'QUORATE_UNKNOWN_OPTION' },
    );
  }
}

/** If it rejects, no member is running. */
async function startMembers(options: api.ServerOptions, dir: string): Promise<EmbeddedMember[]> {
  const { members: count = 1, port } = options;
  for (let tries = 1; ; tries++) {
    const members = makeMembers(options, dir, await freePorts(2 * count));
    try {
      await all(members, (member) => member.start());
      return members;
    } catch (error) {
      await all(members, (member) => member.stop()).catch(() => undefined);
      const isPortTaken = String(error).includes('EADDRINUSE') && port === undefined;
      if (!isPortTaken || tries === PORT_TRIES) throw error;
    }
  }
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

function makeMembers(options: api.ServerOptions, dir: string, free: readonly number[]): EmbeddedMember[] {
  const { members: count = 1, dataDir, port, flags = {} } = options;
  const scheme = 'cert-file' in flags || flags['auto-tls'] === true ? 'https' : 'http';
  const peerScheme = 'peer-cert-file' in flags || flags['peer-auto-tls'] === true ? 'https' : 'http';
  const addresses = Array.from({ length: count }, (_, at) => ({
    name: count === 1 ? 'default' : `member${at + 1}`,
    client: `${scheme}://${HOST}:${port === undefined ? free[at] : port + at}`,
    peer: `${peerScheme}://${HOST}:${free[count + at]}`,
  }));
  const cluster = addresses.map(({ name, peer }) => `${name}=${peer}`).join(',');
  return addresses.map(({ name, client, peer }) => {
    const own: FlagValues = {
      name,
      'data-dir': count === 1 ? dir : join(dir, name),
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

class EmbeddedMember implements api.Member {
  readonly name: string;
  readonly endpoint: string;
  readonly #flags: FlagValues;
  readonly #onLog: ((line: string) => void) | undefined;
  /** Set while the member is starting or serving. */
  #running: Promise<RunningServer> | undefined;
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
    const running = this.#open();
    this.#running = running;
    try {
      await running;
    } catch (error) {
      if (this.#running === running) this.#running = undefined;
      throw error;
    }
  }

  async stop(): Promise<void> {
    await this.#close();
    const failure = this.#failure;
    this.#failure = undefined;
    if (failure !== undefined) throw failure;
  }

  async #open(): Promise<RunningServer> {
    const words = Object.entries(this.#flags).map(([name, value]) => `--${name}=${value}`);
    const command = parseCommandLine(words, {}, noFile);
    if (command.kind !== 'run') throw new Error(command.kind === 'error' ? command.line : 'not a server');
    const output = { write: (line: string) => this.#onLog?.(line.trimEnd()), flush: () => undefined };
    return runServer(command.config, {
      logger: createLogger(command.config.log, output),
      onFatal: (what, error) => this.#end(new Error(`${this.name}: ${what}: ${error.message}`, { cause: error })),
      onRemoved: () => this.#end(undefined),
    });
  }

  async #close(): Promise<void> {
    const running = this.#running;
    this.#running = undefined;
    const server = await running?.catch(() => undefined);
    await server?.stop();
  }

  #end(failure: Error | undefined): void {
    this.#failure ??= failure;
    this.#close().catch((error: unknown) => {
      this.#failure ??= asError(error);
    });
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
