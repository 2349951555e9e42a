/** Runs a local cluster for trying quorate out: starts the members, prints their endpoints, and stops them together. */
import { createServer } from 'node:net';
import { join, relative } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import yargs from 'yargs';
import { commandWords } from './command-words.ts';
import { etcdctl, NO_ETCDCTL } from './etcdctl.mjs';
import { layout, type LayoutOptions, MEMBERS_DEFAULT, MEMBERS_MAX, type MemberPlace } from './layout.ts';
import { initialCluster, MemberProcess } from './member-process.ts';
import { serverFlags, type ServerFlags } from './server-flags.ts';

const ROOT = join(import.meta.dirname, '../..');
/** A member that died is restarted after this delay, so that the user can see the others continue. */
const RESTART_MS = 5000;
const READY_POLL_MS = 50;
const READY_MS = 60_000;
const STOP_MS = 3000;

interface Member {
  readonly place: MemberPlace;
  process: MemberProcess;
}

process.exitCode = await main(process.argv.slice(2));

async function main(args: readonly string[]): Promise<number> {
  let places: MemberPlace[];
  let flags: ServerFlags;
  try {
    const { rest, ...options } = parse(args);
    flags = serverFlags(rest);
    places = layout(options);
    await portsAreFree(places);
  } catch (error) {
    say(messageOf(error));
    return 1;
  }
  return run(places, flags);
}

function parse(args: readonly string[]): LayoutOptions & { readonly rest: readonly string[] } {
  const parsed = yargs(args)
    .scriptName('npm run cluster --')
    .usage(
      '$0 [options] [flags for every member]\n\nRuns a quorate cluster on this machine. Ctrl-C stops it; the next start goes on with its data.',
    )
    .option('members', { type: 'number', describe: `number of members (default: ${MEMBERS_DEFAULT})` })
    .option('base-port', {
      type: 'number',
      describe: "first member's client port; the peer port is the next one, the next member's are 10 higher",
      defaultDescription: 'client ports 2379, 22379, 32379 …',
    })
    .option('data-dir', { type: 'string', default: 'cluster.etcd', describe: 'where data and logs of all members go' })
    .check(({ members, 'base-port': basePort }) => {
      if (members !== undefined && !(Number.isInteger(members) && members >= 1 && members <= MEMBERS_MAX)) {
        throw new Error(`--members ${members}: must be 1 to ${MEMBERS_MAX}`);
      }
      if (basePort !== undefined && !(Number.isInteger(basePort) && basePort > 0)) {
        throw new Error(`--base-port ${basePort}: must be a port`);
      }
      return true;
    })
    .version(false)
    .alias('help', 'h')
    .parserConfiguration({
      'unknown-options-as-args': true,
      'parse-positional-numbers': false,
      'short-option-groups': false,
    })
    .parseSync();
  return {
    members: parsed.members,
    basePort: parsed['base-port'],
    dataDir: parsed['data-dir'],
    rest: parsed._.map(String),
  };
}

async function run(places: readonly MemberPlace[], flags: ServerFlags): Promise<number> {
  const stop = { asked: false };
  const asked = new Promise<void>((resolve) => {
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
      // Handle repeated signals too, because the terminal and npm both deliver one Ctrl-C.
      process.on(signal, () => {
        stop.asked = true;
        resolve();
      });
    }
  });
  const startedMs = Date.now();
  say(`starting ${places.length} members …`);
  const members = places.map((place): Member => ({ place, process: launch(place, places, flags) }));
  for (const member of members) void supervise(member, places, flags, stop);
  try {
    await Promise.race([asked, Promise.all(members.map(untilReady))]);
  } catch (error) {
    stop.asked = true;
    say(messageOf(error));
    await Promise.all(members.map((member) => member.process.stop(STOP_MS)));
    return 1;
  }
  if (!stop.asked) {
    say(`ready after ${((Date.now() - startedMs) / 1000).toFixed(1)} s`);
    process.stdout.write(introduction(members, flags));
    await asked;
  }
  say('stopping …');
  await Promise.all(members.map((member) => member.process.stop(STOP_MS)));
  say('stopped; the data stays');
  return 0;
}

function launch(place: MemberPlace, all: readonly MemberPlace[], { words }: ServerFlags): MemberProcess {
  return new MemberProcess(
    { ...place, initialCluster: initialCluster(all), state: 'new' },
    // Ctrl-C reaches only this script, which then stops the members.
    { command: command(), flags: words, logFile: place.logFile, detached: true },
  );
}

async function untilReady(member: Member): Promise<void> {
  const { name, clientUrl } = member.place;
  const isReady = (): Promise<boolean> =>
    fetch(`${clientUrl}/readyz`, { signal: AbortSignal.timeout(1000) }).then(
      ({ ok }) => ok,
      () => false,
    );
  await member.process.untilReady(isReady, READY_MS, READY_POLL_MS).catch((error: unknown) => {
    throw new Error(`${name} ${messageOf(error)}`);
  });
}

/** Restarts the member whenever it exits, until the cluster stops. */
async function supervise(
  member: Member,
  all: readonly MemberPlace[],
  flags: ServerFlags,
  stop: { readonly asked: boolean },
): Promise<void> {
  const { name, logFile } = member.place;
  for (;;) {
    await member.process.exited;
    if (stop.asked) return;
    const { exitCode, signalCode } = member.process.child;
    const how = signalCode === null ? `code ${exitCode}` : `by ${signalCode}`;
    say(`${name} ended (${how}); starting it again in ${RESTART_MS / 1000} s. Its log: ${shown(logFile)}`);
    await sleep(RESTART_MS, undefined, { ref: false });
    // An exit during the first start stops the cluster.
    if (stop.asked) return;
    member.process = launch(member.place, all, flags);
    await untilReady(member).then(
      () => say(`${name} is back, process ${member.process.pid}`),
      () => {},
    );
  }
}

function introduction(members: readonly Member[], { hasDashboard }: ServerFlags): string {
  const endpoints = members.map(({ place }) => `127.0.0.1:${place.clientPort}`);
  const lines = members.map(
    ({ place, process: { pid } }) =>
      `  ${place.name}  clients 127.0.0.1:${place.clientPort}  peers 127.0.0.1:${place.peerPort}  process ${pid}  log ${shown(place.logFile)}`,
  );
  const tool = etcdctl();
  const etcdctlAll = `${tool ?? 'etcdctl'} --endpoints=${endpoints.join(',')}`;
  return [
    '',
    ...lines,
    '',
    ...(hasDashboard ? [`Dashboard: http://${endpoints[0]}/ui/`, ''] : []),
    'Try (in another terminal):',
    '',
    `  ${etcdctlAll} endpoint status -w table`,
    `  ${etcdctlAll} put greeting hello`,
    `  ${tool ?? 'etcdctl'} --endpoints=${endpoints.at(-1)} get greeting`,
    '',
    ...(tool === undefined ? [NO_ETCDCTL, ''] : []),
    'Kill one process (kill -9): the others go on, and it is started again after 5 s. Ctrl-C stops all.',
    '',
  ].join('\n');
}

function command(): string[] {
  const words = commandWords(process.env['QUORATE_COMMAND']);
  return words.length > 0 ? words : [process.execPath, join(ROOT, 'src/entry/main.ts')];
}

async function portsAreFree(places: readonly MemberPlace[]): Promise<void> {
  for (const port of places.flatMap(({ clientPort, peerPort }) => [clientPort, peerPort])) {
    if (await canListen(port)) continue;
    throw new Error(`port ${port} is in use: stop what listens there, or choose others with --base-port`);
  }
}

function canListen(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const probe = createServer();
    probe.once('error', () => resolve(false));
    probe.listen(port, '127.0.0.1', () => probe.close(() => resolve(true)));
  });
}

function shown(path: string): string {
  const short = relative(process.cwd(), path);
  return short.startsWith('..') ? path : short;
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/** Progress goes to stderr, and the lines to paste go to stdout. */
function say(text: string): void {
  process.stderr.write(`quorate: ${text}\n`);
}
