/**
 * The `quorate` command: runs a subcommand, or reads the configuration and runs a server until it receives a signal.
 */
import '#adapters/platform/debug-signal.ts';
import { ifReadable } from '#core/base/read-failure.ts';
import { asError, messageOf } from '#core/base/thrown.ts';
import { endProcess, endWhenIdle } from '#adapters/platform/end-process.ts';
import { leaveEndSignals, onEndSignal } from '#adapters/platform/end-signals.ts';
import { nameProcess } from '#adapters/platform/process-name.ts';
import type { RunMark } from '#member/bootstrap/repair/run-mark.ts';
import { runSubcommand } from '#tools/cli/run-subcommand.ts';
import { isSubcommand } from '#tools/cli/subcommands.ts';
import { type CommandLine, parseCommandLine } from '#adapters/config/command-line.ts';
import { withoutProgram } from '#adapters/config/commands.ts';
import type { ConfigWarning } from '#adapters/config/config-warning.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import { type RunningServer, runServer, type TransportName } from '#member/run-server.ts';
import { finishBackupMs } from '#member/wiring/backup.ts';
import type { ConfigFile } from '#member/wiring/start-check.ts';
import { createLogger, type RootLogger } from '#adapters/observability/logger.ts';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import { RepairRestart } from '#adapters/platform/repair-restart.ts';
import { readyNotifier } from '#adapters/platform/service-manager.ts';
import { sourceStack } from '#adapters/platform/source-stack.ts';
import { presentSegments } from '#adapters/storage/wal/recovery.ts';

const EXIT_FATAL = 2;
/** The process exits within 1.5 s of a signal, even if something hangs. Only finishing a backup extends that. */
const STOP_DEADLINE_MS = 1400;
/** The last step of a stop rewrites a damaged WAL. Without it, the member may have to wait for its peers. */
const REWRITE_DEADLINE_MS = 10_000;
/** How long an exit without an orderly stop waits for its records: the run mark and the service manager's notification. */
const RECORD_DEADLINE_MS = 1000;

/** The server of this process, once it serves. */
let server: RunningServer | undefined;
export const isServing = (): boolean => server !== undefined;
/** Shutdown has begun. */
let isEnding = false;
/** The member has found damaged data, which it repairs when it starts. The process restarts in place of any exit but a requested one. */
let mustRestart = false;
/** Set once the data directory records this run. */
let runMark: RunMark | undefined;

type OnFatal = (what: string, error: Error) => never;

// A closed terminal or pipe must not end the process.
for (const stream of [process.stdout, process.stderr]) stream.on('error', () => {});

const args = withoutProgram(process.argv.slice(2));
if (isSubcommand(args)) {
  leaveEndSignals();
  const exitCode = await runSubcommand(
    args,
    {
      out: (text) => process.stdout.write(`${text}\n`),
      error: (text) => process.stderr.write(`${text}\n`),
      drained: () =>
        new Promise((resolve, reject) => process.stdout.write('', (error) => (error ? reject(error) : resolve()))),
    },
    async () => (await import('#member/offline/offline-member.ts')).directoryAccess,
  );
  // Writes to a pipe are asynchronous, and exiting would cut off a long output.
  await new Promise((resolve) => process.stdout.write('', resolve));
  process.exit(exitCode);
}
const repairRestart = new RepairRestart();
let configFile: ConfigFile | undefined;
const command = await readCommand();
if (command.kind === 'print') process.stdout.write(`${command.text}\n`);
else if (command.kind === 'error') fail(command.line, command.exitCode);
else await run({ ...command.config, isRepairRestart: repairRestart.hasRestarted }, command.warnings);

async function readCommand(): Promise<CommandLine> {
  const parse = (env: NodeJS.ProcessEnv): CommandLine =>
    parseCommandLine(args, env, (path) => readConfigFile(path, env), mayHaveWal);
  // Set by the Dockerfile.
  const target = process.env['QUORATE_IMAGE_TARGET'];
  return target ? (await import('./image/start.ts')).commandInImage(target, args, parse) : parse(process.env);
}

function readConfigFile(path: string, env: NodeJS.ProcessEnv): Uint8Array {
  // By the time of a later start, this member has a WAL.
  const hasWal = (): boolean => true;
  const loaded = repairRestart.readConfigFile(path);
  configFile = { path, loaded, parse: (content) => parseCommandLine(args, env, () => content, hasWal) };
  return loaded;
}

/** After a failed read, the start retries and then decides. */
function mayHaveWal(walDir: string): boolean {
  return ifReadable(() => presentSegments(new NodeFileSystem(), walDir).length > 0) ?? true;
}

async function run(config: ServerConfig, warnings: readonly ConfigWarning[]): Promise<void> {
  nameProcess();
  const logger = openLog(config);
  for (const { message, fields } of warnings) logger.warn(message, fields);
  const restart = (): never => {
    if (isEnding) endProcess(0);
    logger.warn('restarting to repair the damaged data');
    return repairRestart.restart(EXIT_FATAL);
  };
  // An orderly stop transfers leadership, and flushes what a damaged WAL may no longer hold.
  const onDamage = (): void => {
    mustRestart = true;
    const rewritesWal = server?.member.integrity.rewritesWal === true;
    setTimeout(restart, rewritesWal ? REWRITE_DEADLINE_MS + finishBackupMs(config) : STOP_DEADLINE_MS);
    setImmediate(() => void Promise.resolve(server?.stop()).then(restart, restart));
  };
  const onFatal: OnFatal = (what, error) => {
    if (mustRestart && !isEnding) restart();
    logger.fatal(what, { error: error.message, stack: error.stack });
    if (isBug(error)) logSourceStack(logger, error);
    return endProcess(EXIT_FATAL);
  };
  process.on('uncaughtException', (error) => onFatal('uncaught exception', error));
  process.on('unhandledRejection', (reason) => {
    onFatal('unhandled rejection', asError(reason));
  });
  onEndSignal((signal) => {
    logger.info('received signal; shutting down', { signal });
    shutDown(config, onFatal);
  });
  process.on('SIGUSR2', () => server?.member.integrity.scrubber.trigger());
  const notifyReady = serviceNotifier(logger);
  // Exit with status 0, so that a supervisor need not restart the process. To systemd, any exit before READY=1 is a failure.
  const onRemoved = (): void => {
    logger.warn('the member has been permanently removed from the cluster; it exits, and keeps its data');
    shutDown(config, onFatal, server === undefined ? notifyReady() : undefined);
  };
  const onRunMark = (mark: RunMark): void => {
    runMark = mark;
    if (isEnding) void mark.stopRequested();
  };
  try {
    server = await runServer(config, {
      logger,
      onFatal,
      onRemoved,
      onDamage,
      onRunMark,
      configFile,
      ownsProcess: true,
      transport: transportName(),
    });
  } catch (error) {
    // shutDown() ends the process.
    if (isEnding) return;
    if (mustRestart) restart();
    const text = messageOf(error);
    logger.fatal('failed to start', { error: text });
    fail(text, 1);
  }
  await notifyReady();
}

/** Any other error explains itself, and may come from a disk on which reading a source map would hang. */
function isBug(error: Error): boolean {
  return ['AssertionError', 'TypeError', 'RangeError', 'ReferenceError'].includes(error.name);
}

/** A second line, so that the first is written even if the source map does not fit into the memory. */
function logSourceStack(logger: RootLogger, { stack = '' }: Error): void {
  const translated = sourceStack(stack);
  if (translated !== stack) logger.fatal('the same stack trace in source files', { stack: translated });
}

/** Returns a function that tells the service manager, if there is one, that the start has ended. It never rejects. */
function serviceNotifier(logger: RootLogger): () => Promise<void> {
  const { NOTIFY_SOCKET: address = '' } = process.env;
  const notify = address === '' ? undefined : readyNotifier(address);
  return async () => {
    await notify?.().catch((error: unknown) => {
      logger.warn('cannot tell the service manager that the server is ready', { address, error: String(error) });
    });
  };
}

/**
 * Shuts down gracefully and exits with status 0. A server that is not serving yet has acknowledged nothing, so it waits
 * only for its run mark and for `notified`.
 */
function shutDown(config: ServerConfig, onFatal: OnFatal, notified?: Promise<void>): void {
  if (isEnding) return;
  isEnding = true;
  const recorded = Promise.all([runMark?.stopRequested(), notified]);
  if (server === undefined || mustRestart) {
    setTimeout(() => endProcess(0), RECORD_DEADLINE_MS);
    return void recorded.then(() => endProcess(0));
  }
  const endWithin = (ms: number): void => void setTimeout(() => endProcess(0), ms).unref();
  endWithin(STOP_DEADLINE_MS + finishBackupMs(config));
  void server.member.backup?.finished.then(() => endWithin(STOP_DEADLINE_MS));
  server.stop().then(
    () => endWhenIdle(0),
    (error: unknown) => onFatal('failed to stop', asError(error)),
  );
}

function openLog({ log }: ServerConfig): RootLogger {
  const outputs = log.outputs.map((output) => repairRestart.logOutput(output));
  try {
    const logger = createLogger({ ...log, outputs: [...new Set(outputs.map((output) => output ?? 'stderr'))] });
    if (outputs.includes(undefined)) logger.warn('the restart has closed a log output: logging to stderr instead');
    return logger;
  } catch (error) {
    const reason = messageOf(error);
    return fail(`invalid value ${JSON.stringify(log.outputs.join())} for flag --log-outputs: ${reason}`, 1);
  }
}

/** QUORATE_TRANSPORT=grpc-js selects the slower transport, as a fallback for the default one. */
function transportName(): TransportName | undefined {
  const name = process.env['QUORATE_TRANSPORT'];
  if (name === undefined || name === 'h2' || name === 'grpc-js') return name;
  return fail(`QUORATE_TRANSPORT=${name}: must be h2 or grpc-js`, 1);
}

function fail(line: string, exitCode: number): never {
  process.stderr.write(`quorate: ${line}\n`);
  return endProcess(exitCode);
}
